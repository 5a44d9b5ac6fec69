package seal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
)

// A block of a File is its salt, its bytes and its tag. It fills one page, so that a full disk or a
// killed process leaves the old block or the new one.
const (
	sealedBlock = 4096
	plainBlock  = sealedBlock - Overhead
)

// File is a local file with content that is on its way into a database. Each write seals its blocks
// under a new salt, bound to the file's name and their place. The caller keeps the exact size, and reads
// only what it has written. Reads may be concurrent with each other.
type File struct {
	disk   *os.File
	cipher *Cipher
	name   string
}

// NewFile returns the File in an open one. With a nil cipher its bytes are plain.
func NewFile(disk *os.File, cipher *Cipher, name string) *File { return &File{disk, cipher, name} }

// Sync makes the writes durable.
func (f *File) Sync() error { return f.disk.Sync() }

// Close closes the file.
func (f *File) Close() error { return f.disk.Close() }

// Extent returns the size in bytes, which a cipher rounds up to whole blocks.
func (f *File) Extent() (int64, error) {
	info, err := f.disk.Stat()
	if err != nil {
		return 0, err
	}
	if f.cipher == nil {
		return info.Size(), nil
	}
	return info.Size() / sealedBlock * plainBlock, nil
}

// Truncate frees the space after a size in bytes.
func (f *File) Truncate(size int64) error {
	if f.cipher != nil {
		size = blocksFor(size) * sealedBlock
	}
	return f.disk.Truncate(size)
}

func blocksFor(size int64) int64 { return (size + plainBlock - 1) / plainBlock }

func (f *File) context(block int64) []byte {
	return binary.BigEndian.AppendUint64([]byte(f.name), uint64(block))
}

// ReadAt implements io.ReaderAt. It returns ErrOpen for a block that was changed, or never written.
func (f *File) ReadAt(p []byte, offset int64) (n int, err error) {
	if f.cipher == nil {
		return f.disk.ReadAt(p, offset)
	}
	number, skip := offset/plainBlock, offset%plainBlock
	sealed := make([]byte, blocksFor(skip+int64(len(p)))*sealedBlock)
	read, err := f.disk.ReadAt(sealed, number*sealedBlock)
	var s *Seal
	for rest := sealed[:read]; len(rest) >= sealedBlock; rest = rest[sealedBlock:] {
		if s == nil || !bytes.HasPrefix(rest, s.Salt()) {
			s = f.cipher.At(rest[:SaltSize])
		}
		plain, err := f.open(s, rest[:sealedBlock], number)
		if err != nil {
			return n, err
		}
		n += copy(p[n:], plain[skip:])
		skip = 0
		number++
	}
	return n, err
}

// open decrypts a block in place.
func (f *File) open(s *Seal, block []byte, number int64) ([]byte, error) {
	plain, err := s.Open(block[SaltSize:SaltSize], block[SaltSize:], uint32(number), f.context(number))
	if err != nil {
		return nil, fmt.Errorf("block %d of %s: %w", number, f.disk.Name(), err)
	}
	return plain, nil
}

// WriteAt implements io.WriterAt.
func (f *File) WriteAt(p []byte, offset int64) (int, error) {
	if f.cipher == nil || len(p) == 0 {
		return f.disk.WriteAt(p, offset)
	}
	first, skip := offset/plainBlock, int(offset%plainBlock)
	sealed := make([]byte, blocksFor(int64(skip+len(p)))*sealedBlock)
	s := f.cipher.New()
	rest, from := p, skip
	for number := first; len(rest) > 0; number++ {
		block := sealed[(number-first)*sealedBlock:][:sealedBlock]
		if from > 0 || len(rest) < plainBlock {
			if err := f.load(block, number); err != nil {
				return 0, err
			}
		}
		plain := block[SaltSize:][:plainBlock]
		rest = rest[copy(plain[from:], rest):]
		from = 0
		copy(block, s.Salt())
		s.Seal(plain[:0], plain, uint32(number), f.context(number))
	}
	written, err := f.disk.WriteAt(sealed, first*sealedBlock)
	return min(max(written/sealedBlock*plainBlock-skip, 0), len(p)), err
}

// load reads and decrypts a block of which a write replaces only a part. One that is not there stays zeros.
func (f *File) load(block []byte, number int64) error {
	_, err := f.disk.ReadAt(block, number*sealedBlock)
	if err == io.EOF {
		clear(block)
		return nil
	}
	if err == nil && [SaltSize]byte(block) != [SaltSize]byte{} {
		_, err = f.open(f.cipher.At(block[:SaltSize]), block, number)
	}
	return err
}

// Package spool holds bytes that may be too many for memory.
//
// What does not stay in memory goes to a temporary file without a name, encrypted with a key that
// only this process has, so nothing readable ever lies on the disk.
package spool

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/base/system"
)

const (
	// BlockSize is how many bytes go to the file at a time.
	BlockSize = sealedSize - 16
	// sealedSize is that of a block in the file, with its tag. Go allocates just so much for it.
	sealedSize = 32 << 10
	// memoryBlocks is how many blocks stay in memory.
	memoryBlocks = 128
)

// Spool is bytes that are appended and read back. Reads may be concurrent with each other, but not
// with Write or Close. A Spool that is not closed gives up its file when it is collected.
//
// The zero value is empty. It keeps its first 4 MiB in memory, and also what its file cannot take.
type Spool struct {
	dir string // see In

	blocks [][]byte // the full ones; nil for one that is in the file
	tail   []byte
	file   *os.File
	cipher cipher.AEAD
	noFile error         // why it could not be made
	freed  map[int]int64 // how many bytes of some blocks were given to Free

	mu     sync.Mutex // guards these during reads
	cached []byte     // the block that was last read from the file, or empty
	number int        // its number
}

// In returns an empty Spool for a caller that may have thousands. It keeps less than one block in
// memory. Its file is in a directory, or else in the temporary one.
func In(dir string) *Spool { return &Spool{dir: dir} }

// inMemory returns how many of the first blocks stay in memory.
func (s *Spool) inMemory() int {
	if s.dir != "" {
		return 0
	}
	return memoryBlocks
}

// Bytes returns all that was written, if that is less than a block. It is valid until the next Write.
func (s *Spool) Bytes() (all []byte, ok bool) { return s.tail, len(s.blocks) == 0 }

// Reader returns a reader of all that was written so far.
func (s *Spool) Reader() *io.SectionReader { return io.NewSectionReader(s, 0, s.Size()) }

// Size returns how many bytes were written.
func (s *Spool) Size() int64 { return int64(len(s.blocks))*BlockSize + int64(len(s.tail)) }

// Write implements io.Writer. Only a Spool made by [In] fails, when its file does. What it had
// can still be read then.
func (s *Spool) Write(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		part := p[n:min(len(p), n+BlockSize-len(s.tail))]
		if len(s.tail)+len(part) > BlockSize/4 && cap(s.tail) < sealedSize {
			s.tail = append(make([]byte, 0, sealedSize), s.tail...)
		}
		s.tail = append(s.tail, part...)
		n += len(part)
		if len(s.tail) == BlockSize {
			err = s.endBlock()
		}
	}
	return n, err
}

// endBlock makes the full tail a block.
func (s *Spool) endBlock() (err error) {
	stays := len(s.blocks) < s.inMemory()
	if !stays {
		err = s.spill()
	}
	var kept []byte
	if stays || err != nil {
		kept = bytes.Clone(s.tail)
	}
	s.blocks = append(s.blocks, kept)
	s.tail = s.tail[:0]
	if err == nil || s.dir == "" {
		return nil
	}
	return fmt.Errorf("keep bytes in a temporary file: %w", err)
}

// spill writes the tail to the file. It encrypts in place, and undoes that if the write fails.
func (s *Spool) spill() error {
	if s.file == nil && s.noFile == nil {
		s.noFile = s.create()
	}
	if s.noFile != nil {
		return s.noFile
	}
	number := len(s.blocks)
	sealed := s.cipher.Seal(s.tail[:0], nonce(number), s.tail, nil)
	_, err := s.file.WriteAt(sealed, s.offset(number))
	if err != nil {
		_, _ = s.cipher.Open(sealed[:0], nonce(number), sealed, nil) // it was just sealed
	}
	return err
}

func (s *Spool) create() error {
	var key [32]byte
	_, _ = rand.Read(key[:]) // it never fails
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return err
	}
	if s.cipher, err = cipher.NewGCM(block); err != nil {
		return err
	}
	file, err := system.CreateNameless(s.dir, ".stardust-spool-")
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) {
		file, err = system.CreateNameless("", ".stardust-spool-")
	}
	if err != nil {
		return err
	}
	s.file = file
	return nil
}

// nonce returns that of a block. Each block is written once, and each Spool has its own key.
func nonce(number int) []byte {
	return binary.LittleEndian.AppendUint64(make([]byte, 4, 12), uint64(number))
}

func (s *Spool) offset(number int) int64 {
	return int64(number-s.inMemory()) * sealedSize
}

// ReadAt implements io.ReaderAt.
func (s *Spool) ReadAt(p []byte, offset int64) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n < len(p) {
		at := offset + int64(n)
		if at >= s.Size() {
			return n, io.EOF
		}
		block, err := s.block(int(at / BlockSize))
		if err != nil {
			return n, fmt.Errorf("read a temporary file in %s: %w", filepath.Dir(s.file.Name()), err)
		}
		n += copy(p[n:], block[at%BlockSize:])
	}
	return n, nil
}

func (s *Spool) block(number int) (_ []byte, err error) {
	switch {
	case number == len(s.blocks):
		return s.tail, nil
	case s.blocks[number] != nil:
		return s.blocks[number], nil
	case number == s.number && len(s.cached) > 0:
		return s.cached, nil
	}
	s.cached = slices.Grow(s.cached[:0], sealedSize)
	sealed := s.cached[:sealedSize]
	if _, err := s.file.ReadAt(sealed, s.offset(number)); err != nil {
		return nil, err
	}
	s.cached, err = s.cipher.Open(s.cached, nonce(number), sealed, nil)
	if err != nil {
		return nil, err
	}
	s.number = number
	return s.cached, nil
}

// Free says that a range will not be read again. The file gives back the space of each block that is
// free as a whole, where it can have holes. It may not be called concurrently with anything.
func (s *Spool) Free(offset, size int64) {
	if s.freed == nil {
		s.freed = make(map[int]int64)
	}
	for end := offset + size; offset < end; {
		number := int(offset / BlockSize)
		part := min(end, int64(number+1)*BlockSize) - offset
		offset += part
		s.freed[number] += part
		if s.freed[number] < BlockSize {
			continue
		}
		delete(s.freed, number)
		if s.blocks[number] == nil {
			_, _ = system.Punch(s.file, s.offset(number), sealedSize) // or else the space stays until Close
		}
	}
}

// Close gives up the file. The Spool must not be used afterward.
func (s *Spool) Close() {
	if s.file != nil {
		_ = s.file.Close() // its content is no longer needed
	}
}

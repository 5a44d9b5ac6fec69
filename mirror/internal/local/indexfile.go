package local

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"iter"

	"github.com/stardustdb/stardust/mirror/vfs"
)

// The startup index is a file that saves a starting mirror from reading every .meta file. It is only a hint: a
// record is valid only while the two files of its copy have the recorded sizes and modification times. So a stale
// index neither hides nor invents a copy.
//
// The file is a magic number followed by blocks. A block has the length of its payload and the payload's CRC32C,
// each in four bytes little-endian, and then the payload, which is a sequence of records.
const (
	indexMagic           = "SDMIRIX1"
	indexBlockSize       = 256 << 10 // a block is written once it has this many bytes
	maxIndexBlockSize    = 64 << 20  // a longer block is rejected as damaged
	indexBlockHeaderSize = 8
)

// WriteIndex writes the given entries to a temporary file, and renames that file to replace the directory's startup
// index.
func WriteIndex(d *Dir, all []PathEntry) (err error) {
	temp := d.Join(indexTempName)
	var w vfs.Writer
	err = d.Files.OpenWithRetry(context.Background(), func() (err error) {
		w, err = d.FS.Create(temp)
		return err
	})
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = w.Close()
			err = errors.Join(err, d.FS.Remove(temp))
		}
	}()
	if _, err := w.WriteAt([]byte(indexMagic), 0); err != nil {
		return err
	}
	at := int64(len(indexMagic))
	block := make([]byte, indexBlockHeaderSize, indexBlockSize+4096)
	flush := func() error {
		payload := block[indexBlockHeaderSize:]
		if len(payload) == 0 {
			return nil
		}
		binary.LittleEndian.PutUint32(block[0:], uint32(len(payload)))
		binary.LittleEndian.PutUint32(block[4:], crc32.Checksum(payload, Castagnoli()))
		_, err := w.WriteAt(block, at)
		at += int64(len(block))
		block = block[:indexBlockHeaderSize]
		return err
	}
	for _, x := range all {
		block = appendRecord(block, x.Path, x.Entry)
		if len(block) >= indexBlockSize {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	if err := flush(); err != nil {
		return err
	}
	if _, err := w.Finish(); err != nil {
		return err
	}
	return d.FS.Rename(temp, d.Join(indexName))
}

// readIndex yields the records of a startup index. At the first damaged block or record, it yields an error and
// stops.
func readIndex(r io.ReaderAt) iter.Seq2[PathEntry, error] {
	return func(yield func(PathEntry, error) bool) {
		magic := make([]byte, len(indexMagic))
		if _, err := r.ReadAt(magic, 0); err != nil && !errors.Is(err, io.EOF) {
			yield(PathEntry{}, err)
			return
		}
		if string(magic) != indexMagic {
			yield(PathEntry{}, errors.New("not a startup index of this version"))
			return
		}
		var buffer []byte
		var records recordReader
		for at := int64(len(indexMagic)); ; {
			payload, err := readIndexBlock(r, at, &buffer)
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				yield(PathEntry{}, err)
				return
			}
			at += indexBlockHeaderSize + int64(len(payload))
			for len(payload) > 0 {
				var x PathEntry
				x.Path, x.Entry, payload, err = records.record(payload)
				if !yield(x, err) || err != nil {
					return
				}
			}
		}
	}
}

// readIndexBlock reads the index block at the given file offset into buffer, and returns its verified payload. It
// returns io.EOF at the end of the file.
func readIndexBlock(r io.ReaderAt, at int64, buffer *[]byte) ([]byte, error) {
	var head [indexBlockHeaderSize]byte
	if n, err := r.ReadAt(head[:], at); n < len(head) {
		if n == 0 && errors.Is(err, io.EOF) {
			return nil, io.EOF
		}
		return nil, errors.New("a block is truncated")
	}
	length := int64(binary.LittleEndian.Uint32(head[0:]))
	if length == 0 || length > maxIndexBlockSize {
		return nil, errors.New("a block has an impossible length")
	}
	payload, err := readGrowing(r, at+indexBlockHeaderSize, length, (*buffer)[:0])
	*buffer = payload
	if err != nil {
		return nil, errors.New("a block is truncated")
	}
	if crc32.Checksum(payload, Castagnoli()) != binary.LittleEndian.Uint32(head[4:]) {
		return nil, errors.New("a block is damaged")
	}
	return payload, nil
}

// readGrowing reads length bytes of r from the offset at, and appends them to data. It allocates in steps, so a
// corrupt length cannot cause a huge allocation.
func readGrowing(r io.ReaderAt, at, length int64, data []byte) ([]byte, error) {
	for have := int64(0); have < length; {
		n := min(length-have, 1<<20)
		start := len(data)
		data = append(data, make([]byte, n)...)
		got, err := r.ReadAt(data[start:], at+have)
		if int64(got) < n {
			return data[:start+got], errors.Join(io.ErrUnexpectedEOF, err)
		}
		have += n
	}
	return data, nil
}

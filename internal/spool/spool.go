// Package spool holds bytes that may be too many for memory.
//
// The first few megabytes stay in memory. The rest goes to a temporary file without a name,
// encrypted with a key that only this process has, so nothing readable ever lies on the disk. If
// that file cannot be made or written, the bytes stay in memory.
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
	"os"
	"sync"
)

const (
	blockSize = 64 << 10
	// memoryBlocks is how many blocks stay in memory.
	memoryBlocks = 64
)

// Spool is bytes that are appended and read back. The zero value is empty. Reads may be
// concurrent with each other, but not with Write or Close. A Spool that is not closed gives up
// its file when it is collected.
type Spool struct {
	blocks [][]byte // the full ones; nil for one that is in the file
	tail   []byte

	file   *os.File
	cipher cipher.AEAD
	noFile bool   // it could not be made
	sealed []byte // a buffer for one block

	mu     sync.Mutex // guards sealed and these during reads
	cached []byte     // the block that was last read from the file
	number int        // its number
}

// Size returns how many bytes were written.
func (s *Spool) Size() int64 { return int64(len(s.blocks))*blockSize + int64(len(s.tail)) }

// Write implements io.Writer. It never fails.
func (s *Spool) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), blockSize-len(s.tail))
		s.tail = append(s.tail, rest[:n]...)
		rest = rest[n:]
		if len(s.tail) < blockSize {
			break
		}
		var kept []byte
		if len(s.blocks) < memoryBlocks || !s.spill(len(s.blocks), s.tail) {
			kept = bytes.Clone(s.tail)
		}
		s.blocks = append(s.blocks, kept)
		s.tail = s.tail[:0]
	}
	return len(p), nil
}

// spill writes a block to the file, and reports whether that worked.
func (s *Spool) spill(number int, block []byte) bool {
	if s.file == nil && !s.noFile {
		s.noFile = s.create() != nil
	}
	if s.noFile {
		return false
	}
	s.sealed = s.cipher.Seal(s.sealed[:0], nonce(number), block, nil)
	_, err := s.file.WriteAt(s.sealed, s.offset(number))
	return err == nil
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
	file, err := os.CreateTemp("", "stardust-spool-")
	if err != nil {
		return err
	}
	if err := os.Remove(file.Name()); err != nil {
		return errors.Join(err, file.Close())
	}
	s.file = file
	return nil
}

// nonce returns that of a block. Each block is written once, and each Spool has its own key.
func nonce(number int) []byte {
	return binary.LittleEndian.AppendUint64(make([]byte, 4, 12), uint64(number))
}

func (s *Spool) offset(number int) int64 {
	return int64(number-memoryBlocks) * int64(blockSize+s.cipher.Overhead())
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
		block, err := s.block(int(at / blockSize))
		if err != nil {
			return n, fmt.Errorf("read a temporary file in %s: %w", os.TempDir(), err)
		}
		n += copy(p[n:], block[at%blockSize:])
	}
	return n, nil
}

func (s *Spool) block(number int) (_ []byte, err error) {
	switch {
	case number == len(s.blocks):
		return s.tail, nil
	case s.blocks[number] != nil:
		return s.blocks[number], nil
	case number == s.number:
		return s.cached, nil
	}
	s.number = 0 // which is never in the file
	if _, err := s.file.ReadAt(s.sealed, s.offset(number)); err != nil {
		return nil, err
	}
	if s.cached, err = s.cipher.Open(s.cached[:0], nonce(number), s.sealed, nil); err != nil {
		return nil, err
	}
	s.number = number
	return s.cached, nil
}

// Close gives up the file. The Spool must not be used afterward.
func (s *Spool) Close() {
	if s.file != nil {
		_ = s.file.Close() // its content is no longer needed
	}
}

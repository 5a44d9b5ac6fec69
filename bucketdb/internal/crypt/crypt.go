// Package crypt encrypts the objects of a store, each bound to its name. It knows neither
// what they hold nor where the key comes from. The format is in docs/design/formats-bucket.md.
package crypt

import (
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/objectstore"
)

// Store reads and writes encrypted objects. It may be used concurrently.
type Store struct {
	store  objectstore.Store
	cipher *seal.Cipher
}

// New returns a Store whose objects lie in store.
func New(store objectstore.Store, cipher *seal.Cipher) *Store { return &Store{store, cipher} }

func (s *Store) failed(op string, path objectstore.Path, err error) error {
	return &objectstore.Error{Op: op, Store: s.store.String(), Path: string(path), Err: err}
}

// An object is encrypted in blocks, so that a range of it can be read. Each block
// carries the object's salt, so a range read needs no extra request.
const (
	BlockSize  = 64 << 10 // plaintext bytes; the last block may be shorter
	sealedSize = BlockSize + seal.Overhead
)

// storedSize returns the encrypted size of an object of the given size. An empty one
// has a block, too.
func storedSize(size int64) int64 { return size + blocks(size, BlockSize)*seal.Overhead }

// PlainSize returns the size in bytes of what an object of the stored size decrypts to. It
// is negative for a size that no encrypted object can have.
func PlainSize(stored int64) int64 {
	if last := stored % sealedSize; stored <= 0 || last > 0 && last < seal.Overhead {
		return -1
	}
	return stored - blocks(stored, sealedSize)*seal.Overhead
}

func blocks(size, each int64) int64 { return max(1, (size+each-1)/each) }

// blockContext returns the data that a block is bound to besides its number: the name
// of the object, and whether the object ends there.
func blockContext(path objectstore.Path, last bool) []byte {
	if last {
		return []byte("\x01" + path)
	}
	return []byte("\x00" + path)
}

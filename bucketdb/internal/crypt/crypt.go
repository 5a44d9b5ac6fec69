// Package crypt encrypts the objects of a store, and binds each object to its path. It knows neither what the
// objects hold nor where the key comes from. The format is in docs/design/formats-bucket.md.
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

// New returns a Store that encrypts objects with cipher and keeps them in store.
func New(store objectstore.Store, cipher *seal.Cipher) *Store { return &Store{store, cipher} }

func (s *Store) wrapError(op string, path objectstore.Path, err error) error {
	return &objectstore.Error{Op: op, Store: s.store.String(), Path: string(path), Err: err}
}

// An object is encrypted in blocks, so that a range of it can be read. Each block
// carries the object's salt, so a range read needs no extra request.
const (
	BlockSize          = 64 << 10 // plaintext bytes; the last block may be shorter
	encryptedBlockSize = BlockSize + seal.Overhead
)

// storedSize returns the encrypted size of an object with size plaintext bytes. Even an empty object has one block.
func storedSize(size int64) int64 { return size + blockCount(size, BlockSize)*seal.Overhead }

// PlainSize returns the plaintext size in bytes of an encrypted object of stored bytes. The result is negative for
// a size that no encrypted object can have.
func PlainSize(stored int64) int64 {
	if last := stored % encryptedBlockSize; stored <= 0 || last > 0 && last < seal.Overhead {
		return -1
	}
	return stored - blockCount(stored, encryptedBlockSize)*seal.Overhead
}

// blockCount returns how many blocks of each bytes hold size bytes. The result is at least one.
func blockCount(size, each int64) int64 { return max(1, (size+each-1)/each) }

// blockContext returns the additional authenticated data of a block: whether it is the last block, and the object's
// path.
func blockContext(path objectstore.Path, last bool) []byte {
	if last {
		return []byte("\x01" + path)
	}
	return []byte("\x00" + path)
}

package crypt

import (
	"bytes"
	"context"
	"io"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// maxExactRange is the range size in bytes below which an exact read is used. For longer ranges, rounding to whole
// blocks adds at most half.
const maxExactRange = 4 * BlockSize

// exactReader reads byte ranges without the rest of their blocks. It caches each object's salt for one context of
// WithExactReads.
type exactReader struct {
	mu    sync.Mutex
	salts map[objectstore.Path]*objectSalt
}

// objectSalt caches the cipher state that is derived from one object's salt.
type objectSalt struct {
	mu   sync.Mutex
	seal *seal.Seal // nil until the salt has been read
}

type exactReaderKey struct{}

// WithExactReads returns a context in which [Store.Get] reads short ranges without the rest of their blocks, and
// therefore without authenticating them. It is only for a caller that verifies each chunk against its digest before
// using it. Each object costs one more request, for its salt.
func WithExactReads(ctx context.Context) context.Context {
	return context.WithValue(ctx, exactReaderKey{}, &exactReader{salts: make(map[objectstore.Path]*objectSalt)})
}

func (e *exactReader) saltOf(path objectstore.Path) *objectSalt {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.salts[path] == nil {
		e.salts[path] = new(objectSalt)
	}
	return e.salts[path]
}

// sealOf returns the cipher state of the object at path. It reads the object's salt on first use.
func (e *exactReader) sealOf(ctx context.Context, s *Store, path objectstore.Path) (*seal.Seal, error) {
	salt := e.saltOf(path)
	salt.mu.Lock()
	defer salt.mu.Unlock()
	if salt.seal == nil {
		_, data, err := s.readStored(ctx, path, 0, seal.SaltSize)
		if err != nil {
			return nil, err
		}
		salt.seal = s.cipher.At(data)
	}
	return salt.seal, nil
}

// get reads and decrypts the plaintext range from start to end, without authenticating it.
func (e *exactReader) get(ctx context.Context, s *Store, path objectstore.Path, start, end int64) (*objectstore.GetResult, error) {
	object, err := e.sealOf(ctx, s, path)
	if err != nil {
		return nil, err
	}
	result, stored, err := s.readStored(ctx, path, storedOffset(start), storedOffset(end-1)+1)
	if err != nil {
		return nil, err
	}
	plain := make([]byte, end-start)
	for at := start; at < end; {
		part := plain[at-start:][:min(end-at, BlockSize-at%BlockSize)]
		object.DecryptFrom(part, stored[storedOffset(at)-storedOffset(start):], uint32(at/BlockSize), int(at%BlockSize))
		at += int64(len(part))
	}
	result.Meta.Size = PlainSize(result.Meta.Size)
	result.Start, result.End = start, end
	result.Body = io.NopCloser(bytes.NewReader(plain))
	return result, nil
}

// storedOffset converts an offset in the plaintext to the offset in the encrypted object.
func storedOffset(at int64) int64 {
	return at/BlockSize*encryptedBlockSize + seal.SaltSize + at%BlockSize
}

// readStored returns a range of an object's encrypted bytes. It returns a damage error if the object ends before
// the range does.
func (s *Store) readStored(ctx context.Context, path objectstore.Path, start, end int64) (*objectstore.GetResult, []byte, error) {
	result, err := s.store.Get(ctx, path, &objectstore.GetOptions{Range: objectstore.Bounded(start, end)})
	if err != nil {
		return nil, nil, err
	}
	defer result.Body.Close()
	if result.Meta.Size < end {
		return nil, nil, s.authenticationError(path)
	}
	data := make([]byte, end-start)
	if _, err := io.ReadFull(result.Body, data); err != nil {
		return nil, nil, s.wrapError(storeop.Get, path, err)
	}
	return result, data, nil
}

package crypt

import (
	"bytes"
	"context"
	"io"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/objectstore"
)

// exactBelow is the size in bytes from which whole blocks add at most half to a range.
const exactBelow = 4 * BlockSize

// exact has the salts that one context of Exactly has read.
type exact struct {
	mu    sync.Mutex
	salts map[objectstore.Path]*objectSalt
}

type objectSalt struct {
	mu   sync.Mutex
	seal *seal.Seal // nil until it was read
}

type exactKey struct{}

// Exactly returns a context in which [Store.Get] reads short ranges without the rest of their blocks, and so
// without authenticating them. It is only for a caller that compares each chunk with its digest before anybody
// sees it. It takes one more request for the salt of each object.
func Exactly(ctx context.Context) context.Context {
	return context.WithValue(ctx, exactKey{}, &exact{salts: make(map[objectstore.Path]*objectSalt)})
}

func (e *exact) saltOf(path objectstore.Path) *objectSalt {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.salts[path] == nil {
		e.salts[path] = new(objectSalt)
	}
	return e.salts[path]
}

func (e *exact) sealOf(ctx context.Context, s *Store, path objectstore.Path) (*seal.Seal, error) {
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

func (e *exact) get(ctx context.Context, s *Store, path objectstore.Path, start, end int64) (*objectstore.GetResult, error) {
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

// storedOffset returns where a plain byte lies in its encrypted object.
func storedOffset(at int64) int64 { return at/BlockSize*sealedSize + seal.SaltSize + at%BlockSize }

// readStored returns a range of an object as it is stored. An object that ends before that is damaged.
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
		return nil, nil, s.failed(objectstore.OpGet, path, err)
	}
	return result, data, nil
}

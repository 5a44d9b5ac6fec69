package crypt

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/objectstore"
)

// Put is objectstore.Store.Put of the body's encryption. A body that cannot be read twice
// is held in memory.
func (s *Store) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if err := body.Validate(); err != nil {
		return nil, s.failed(objectstore.OpPut, path, err)
	}
	if !body.Replayable() {
		data, err := body.ReadAll()
		if err != nil {
			return nil, s.failed(objectstore.OpPut, path, err)
		}
		body = objectstore.Bytes(data)
	}
	sealed := &encrypter{body: body.Open().(io.ReaderAt), size: body.Size(), seal: s.cipher.New(), path: path, number: -1}
	return s.store.Put(ctx, path, objectstore.ReaderAt(sealed, storedSize(body.Size())), options)
}

// encrypter encrypts a body as it is read, always to the same bytes: drivers read a
// body more than once, for its checksum and when a request is repeated. The body must
// not change meanwhile: one nonce would then have encrypted two messages.
type encrypter struct {
	body io.ReaderAt
	size int64
	seal *seal.Seal
	path objectstore.Path

	mu     sync.Mutex
	number int64 // of the block that is held
	plain  []byte
	block  []byte
}

// ReadAt implements io.ReaderAt.
func (b *encrypter) ReadAt(p []byte, off int64) (n int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for n < len(p) {
		at := off + int64(n)
		if at >= storedSize(b.size) {
			return n, io.EOF
		}
		if err := b.hold(at / sealedSize); err != nil {
			return n, err
		}
		n += copy(p[n:], b.block[at%sealedSize:])
	}
	return n, nil
}

// hold encrypts a block, if it isn't the one that is held.
func (b *encrypter) hold(number int64) error {
	if number == b.number {
		return nil
	}
	if b.plain == nil {
		size := min(b.size, BlockSize)
		b.plain, b.block = make([]byte, size), make([]byte, 0, size+seal.Overhead)
	}
	b.number = -1
	start := number * BlockSize
	plain := b.plain[:min(BlockSize, b.size-start)]
	if n, err := b.body.ReadAt(plain, start); n < len(plain) {
		return fmt.Errorf("read the data to encrypt: %w", err)
	}
	last := number == blocks(b.size, BlockSize)-1
	b.block = b.seal.Seal(append(b.block[:0], b.seal.Salt()...), plain, uint32(number), blockContext(b.path, last))
	b.number = number
	return nil
}

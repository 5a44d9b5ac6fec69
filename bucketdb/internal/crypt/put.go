package crypt

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// Put encrypts the body and stores it, like objectstore.Store.Put. A body that cannot be read twice is buffered in
// memory.
func (s *Store) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if err := body.Validate(); err != nil {
		return nil, s.wrapError(storeop.Put, path, err)
	}
	if !body.Replayable() {
		data, err := body.ReadAll()
		if err != nil {
			return nil, s.wrapError(storeop.Put, path, err)
		}
		body = objectstore.Bytes(data)
	}
	sealed := &encrypter{body: body.Open().(io.ReaderAt), size: body.Size(), seal: s.cipher.New(), path: path, cachedBlock: -1}
	return s.store.Put(ctx, path, objectstore.ReaderAt(sealed, storedSize(body.Size())), options)
}

// encrypter encrypts a body as it is read, and always yields the same bytes. Drivers read a body more than once:
// for its checksum, and when they retry a request. The body must not change meanwhile, or one nonce would encrypt
// two different messages.
type encrypter struct {
	body io.ReaderAt
	size int64
	seal *seal.Seal
	path objectstore.Path

	mu          sync.Mutex
	cachedBlock int64 // index of the encrypted block in the block field, or -1
	plain       []byte
	block       []byte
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
		if err := b.encryptBlock(at / encryptedBlockSize); err != nil {
			return n, err
		}
		n += copy(p[n:], b.block[at%encryptedBlockSize:])
	}
	return n, nil
}

// encryptBlock encrypts the block with that index into b.block, unless it is already there.
func (b *encrypter) encryptBlock(number int64) error {
	if number == b.cachedBlock {
		return nil
	}
	if b.plain == nil {
		size := min(b.size, BlockSize)
		b.plain, b.block = make([]byte, size), make([]byte, 0, size+seal.Overhead)
	}
	b.cachedBlock = -1
	start := number * BlockSize
	plain := b.plain[:min(BlockSize, b.size-start)]
	if n, err := b.body.ReadAt(plain, start); n < len(plain) {
		return fmt.Errorf("read the data to encrypt: %w", err)
	}
	last := number == blockCount(b.size, BlockSize)-1
	b.block = b.seal.Seal(append(b.block[:0], b.seal.Salt()...), plain, uint32(number), blockContext(b.path, last))
	b.cachedBlock = number
	return nil
}

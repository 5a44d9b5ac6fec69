package crypt

import (
	"context"
	"errors"
	"io"
	"math"

	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// Get reads and decrypts an object, like objectstore.Store.Get. A range needs both a start and an end, or Get
// returns objectstore.ErrUnsupported.
//
// The body yields only authenticated blocks. Bytes that Put did not write at that path cause damage.Err, from Get
// or from the body. In a context from [damage.Tolerate], the body yields all blocks, so that a flipped bit corrupts
// only that bit. [WithExactReads] also skips authentication, for short ranges.
func (s *Store) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	var o objectstore.GetOptions
	if options != nil {
		o = *options
	}
	asked := o.Range
	if asked != nil {
		start, end, err := asked.Resolve(math.MaxInt64)
		if err == nil && end == math.MaxInt64 {
			err = objectstore.ErrUnsupported // an open-ended range cannot be mapped to blocks without the object's size
		}
		if err != nil {
			return nil, s.wrapError(storeop.Get, path, err)
		}
		reader, ok := ctx.Value(exactReaderKey{}).(*exactReader)
		if ok && end-start < maxExactRange {
			return reader.get(ctx, s, path, start, end)
		}
		o.Range = objectstore.Bounded(start/BlockSize*encryptedBlockSize, blockCount(end, BlockSize)*encryptedBlockSize)
	}
	result, err := s.store.Get(ctx, path, &o)
	if err != nil {
		return nil, err
	}
	if err := s.decryptResult(result, path, asked, damage.IsTolerated(ctx)); err != nil {
		return nil, errors.Join(s.wrapError(storeop.Get, path, err), closeBody(result))
	}
	return result, nil
}

func closeBody(r *objectstore.GetResult) error {
	if r.Body == nil {
		return nil
	}
	return r.Body.Close()
}

// decryptResult converts r, the response with whole encrypted blocks, into a response with the plaintext of the
// requested range.
func (s *Store) decryptResult(r *objectstore.GetResult, path objectstore.Path, asked *objectstore.Range, tolerant bool) error {
	stored := r.Meta.Size
	if r.Meta.Size = PlainSize(stored); r.Meta.Size < 0 {
		return s.authenticationError(path)
	}
	if r.Body == nil {
		return nil
	}
	first := r.Start / encryptedBlockSize
	start, end, err := asked.Resolve(r.Meta.Size)
	if err != nil {
		return err
	}
	r.Body = &decrypter{
		Closer: r.Body, sealed: r.Body, store: s, path: path, skipsAuthentication: tolerant,
		next: uint32(first), last: uint32(blockCount(stored, encryptedBlockSize) - 1), size: stored,
		skip: int(start - first*BlockSize), remaining: end - start,
	}
	r.Start, r.End = start, end
	return nil
}

func (s *Store) authenticationError(path objectstore.Path) error {
	return damage.ObjectErrorf("%q in %s failed authentication", path, s.store)
}

// decrypter is a response body that decrypts one block at a time as it is read.
type decrypter struct {
	io.Closer
	sealed              io.Reader
	store               *Store
	path                objectstore.Path
	seal                *seal.Seal // the object's cipher state; nil before the first block
	skipsAuthentication bool       // set in a context from damage.Tolerate

	next, last uint32 // indexes of the next block to read and of the object's last block
	size       int64  // encrypted size of the whole object, in bytes
	skip       int    // leading bytes of the next block that precede the requested range
	remaining  int64  // requested bytes not yet read

	buffer []byte // holds one block
	unread []byte // the decrypted bytes in buffer that Read has not returned yet
}

// Read implements io.Reader.
func (b *decrypter) Read(p []byte) (int, error) {
	if b.remaining == 0 {
		return 0, io.EOF
	}
	for len(b.unread) == 0 {
		if err := b.readNextBlock(); err != nil {
			return 0, err
		}
	}
	n := copy(p, b.unread[:min(int64(len(b.unread)), b.remaining)])
	b.unread, b.remaining = b.unread[n:], b.remaining-int64(n)
	return n, nil
}

func (b *decrypter) readNextBlock() error {
	if b.next > b.last {
		return b.store.wrapError(storeop.Get, b.path, io.ErrUnexpectedEOF)
	}
	size := encryptedBlockSize
	if b.next == b.last {
		size = int(b.size - int64(b.last)*encryptedBlockSize)
	}
	if b.buffer == nil {
		b.buffer = make([]byte, size)
	}
	block := b.buffer[:size]
	if _, err := io.ReadFull(b.sealed, block); err != nil {
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return b.store.wrapError(storeop.Get, b.path, err)
	}
	data, err := b.decryptBlock(block[:seal.SaltSize], block[seal.SaltSize:])
	if err != nil {
		return err
	}
	b.unread, b.skip = data[min(b.skip, len(data)):], 0
	b.next++
	return nil
}

// decryptBlock decrypts the next block in place.
func (b *decrypter) decryptBlock(salt, message []byte) ([]byte, error) {
	if b.skipsAuthentication {
		data := message[:seal.SaltSize+len(message)-seal.Overhead]
		b.store.cipher.At(salt).Decrypt(data, message, b.next)
		return data, nil
	}
	if b.seal == nil {
		b.seal = b.store.cipher.At(salt)
	}
	data, err := b.seal.Open(message[:0], message, b.next, blockContext(b.path, b.next == b.last))
	if err != nil || string(salt) != string(b.seal.Salt()) {
		return nil, b.store.authenticationError(b.path)
	}
	return data, nil
}

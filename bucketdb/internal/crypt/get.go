package crypt

import (
	"context"
	"errors"
	"io"
	"math"

	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/objectstore"
)

// Get is objectstore.Store.Get of the plain bytes. A range needs both a start and an end,
// or it is objectstore.ErrUnsupported. Bytes that Put did not write at that path are
// damage.Err, from Get or from the body, which yields only authenticated blocks. After
// [damage.Tolerate] it yields all blocks, so that a flipped bit costs only that bit. See also [Exactly].
func (s *Store) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	var o objectstore.GetOptions
	if options != nil {
		o = *options
	}
	asked := o.Range
	if asked != nil {
		start, end, err := asked.Resolve(math.MaxInt64)
		if err == nil && end == math.MaxInt64 {
			err = objectstore.ErrUnsupported // where it begins or ends depends on the size
		}
		if err != nil {
			return nil, s.failed(objectstore.OpGet, path, err)
		}
		reader, ok := ctx.Value(exactKey{}).(*exact)
		if ok && end-start < exactBelow {
			return reader.get(ctx, s, path, start, end)
		}
		o.Range = objectstore.Bounded(start/BlockSize*sealedSize, blocks(end, BlockSize)*sealedSize)
	}
	result, err := s.store.Get(ctx, path, &o)
	if err != nil {
		return nil, err
	}
	if err := s.open(result, path, asked, damage.Tolerated(ctx)); err != nil {
		return nil, errors.Join(s.failed(objectstore.OpGet, path, err), closeBody(result))
	}
	return result, nil
}

func closeBody(r *objectstore.GetResult) error {
	if r.Body == nil {
		return nil
	}
	return r.Body.Close()
}

// open converts the result of a request for whole blocks into the result for the
// requested range.
func (s *Store) open(r *objectstore.GetResult, path objectstore.Path, asked *objectstore.Range, tolerant bool) error {
	stored := r.Meta.Size
	if r.Meta.Size = PlainSize(stored); r.Meta.Size < 0 {
		return s.authenticationError(path)
	}
	if r.Body == nil {
		return nil
	}
	first := r.Start / sealedSize
	start, end, err := asked.Resolve(r.Meta.Size)
	if err != nil {
		return err
	}
	r.Body = &decrypter{
		Closer: r.Body, sealed: r.Body, store: s, path: path, tolerant: tolerant,
		next: uint32(first), last: uint32(blocks(stored, sealedSize) - 1), size: stored,
		skip: int(start - first*BlockSize), left: end - start,
	}
	r.Start, r.End = start, end
	return nil
}

func (s *Store) authenticationError(path objectstore.Path) error {
	return damage.Objectf("%q in %s failed authentication", path, s.store)
}

// decrypter decrypts blocks as they come.
type decrypter struct {
	io.Closer
	sealed   io.Reader
	store    *Store
	path     objectstore.Path
	seal     *seal.Seal // of the object; nil before the first block
	tolerant bool       // blocks are not authenticated

	next, last uint32 // numbers of blocks
	size       int64  // of the whole object, encrypted
	skip       int    // bytes of the next block that were not asked for
	left       int64  // requested bytes not yet read

	buffer []byte // of a block
	ready  []byte // what is left of it
}

// Read implements io.Reader.
func (b *decrypter) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	for len(b.ready) == 0 {
		if err := b.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(p, b.ready[:min(int64(len(b.ready)), b.left)])
	b.ready, b.left = b.ready[n:], b.left-int64(n)
	return n, nil
}

func (b *decrypter) fill() error {
	if b.next > b.last {
		return b.store.failed(objectstore.OpGet, b.path, io.ErrUnexpectedEOF)
	}
	size := sealedSize
	if b.next == b.last {
		size = int(b.size - int64(b.last)*sealedSize)
	}
	if b.buffer == nil {
		b.buffer = make([]byte, size)
	}
	block := b.buffer[:size]
	if _, err := io.ReadFull(b.sealed, block); err != nil {
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return b.store.failed(objectstore.OpGet, b.path, err)
	}
	data, err := b.open(block[:seal.SaltSize], block[seal.SaltSize:])
	if err != nil {
		return err
	}
	b.ready, b.skip = data[min(b.skip, len(data)):], 0
	b.next++
	return nil
}

// open decrypts the next block in place.
func (b *decrypter) open(salt, message []byte) ([]byte, error) {
	if b.tolerant {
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

package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"strings"
	"sync"

	"github.com/stardustdb/stardust/internal/seal"
	"github.com/stardustdb/stardust/objectstore"
)

// An object is encrypted in blocks, so that a range of it can be read. Each block
// carries the object's salt, so a range read needs no extra request.
const (
	blockSize  = 64 << 10 // plaintext bytes; the last block may be shorter
	sealedSize = blockSize + seal.Overhead
)

// storedSize returns the encrypted size of an object of the given size. An empty one
// has a block, too.
func storedSize(size int64) int64 { return size + blocks(size, blockSize)*seal.Overhead }

// plainSize is the reverse of storedSize. It is negative for a size that no encrypted
// object can have.
func plainSize(stored int64) int64 {
	if last := stored % sealedSize; stored <= 0 || last > 0 && last < seal.Overhead {
		return -1
	}
	return stored - blocks(stored, sealedSize)*seal.Overhead
}

func blocks(size, each int64) int64 { return max(1, (size+each-1)/each) }

// inTheOpen reports whether an object is stored unencrypted, as key slots and objects
// that only probe the store are.
func inTheOpen(path objectstore.Path) bool {
	return strings.HasPrefix(string(path), keyPrefix) || strings.HasPrefix(string(path), probePrefix)
}

// blockContext returns the data that a block is bound to besides its number: the name
// of the object, and whether the object ends there.
func blockContext(path objectstore.Path, last bool) []byte {
	if last {
		return []byte("\x01" + path)
	}
	return []byte("\x00" + path)
}

// Get implements objectstore.Store. It supports only ranges with both a start and an
// end.
func (s *EncryptedStore) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	switch {
	case path == genesisPath:
		return s.getGenesis(ctx)
	case inTheOpen(path):
		return s.store.Get(ctx, path, options)
	}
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
		o.Range = objectstore.Bounded(start/blockSize*sealedSize, blocks(end, blockSize)*sealedSize)
	}
	result, err := s.store.Get(ctx, path, &o)
	if err != nil {
		return nil, err
	}
	if err := s.open(result, path, asked); err != nil {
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
func (s *EncryptedStore) open(r *objectstore.GetResult, path objectstore.Path, asked *objectstore.Range) error {
	stored := r.Meta.Size
	if r.Meta.Size = plainSize(stored); r.Meta.Size < 0 {
		return s.notWhatWasWritten(path)
	}
	if r.Body == nil {
		return nil
	}
	first := r.Start / sealedSize
	start, end, err := asked.Resolve(r.Meta.Size)
	if err != nil {
		return err
	}
	r.Body = &openedBody{
		Closer: r.Body, sealed: r.Body, store: s, path: path,
		next: uint32(first), last: uint32(blocks(stored, sealedSize) - 1), size: stored,
		skip: int(start - first*blockSize), left: end - start,
	}
	r.Start, r.End = start, end
	return nil
}

func (s *EncryptedStore) failed(op string, path objectstore.Path, err error) error {
	return &objectstore.Error{Op: op, Store: s.String(), Path: string(path), Err: err}
}

func (s *EncryptedStore) notWhatWasWritten(path objectstore.Path) error {
	return damaged("%q in %s failed authentication", path, s)
}

// openedBody decrypts blocks as they come.
type openedBody struct {
	io.Closer
	sealed io.Reader
	store  *EncryptedStore
	path   objectstore.Path
	seal   *seal.Seal // of the object; nil before the first block

	next, last uint32 // numbers of blocks
	size       int64  // of the whole object, encrypted
	skip       int    // bytes of the next block that were not asked for
	left       int64  // requested bytes not yet read

	buffer []byte // of a block
	ready  []byte // what is left of it
}

// Read implements io.Reader.
func (b *openedBody) Read(p []byte) (int, error) {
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

func (b *openedBody) fill() error {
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
	salt, message := block[:seal.SaltSize], block[seal.SaltSize:]
	if b.seal == nil {
		b.seal = b.store.objects.At(salt)
	}
	data, err := b.seal.Open(message[:0], message, b.next, blockContext(b.path, b.next == b.last))
	if err != nil || string(salt) != string(b.seal.Salt()) {
		return b.store.notWhatWasWritten(b.path)
	}
	b.ready, b.skip = data[min(b.skip, len(data)):], 0
	b.next++
	return nil
}

// Put implements objectstore.Store.
func (s *EncryptedStore) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	switch {
	case path == genesisPath:
		return s.putGenesis(ctx, options)
	case inTheOpen(path):
		return s.store.Put(ctx, path, body, options)
	}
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
	sealed := &sealedBody{body: body.Open().(io.ReaderAt), size: body.Size(), seal: s.objects.New(), path: path, number: -1}
	return s.store.Put(ctx, path, objectstore.ReaderAt(sealed, storedSize(body.Size())), options)
}

// sealedBody encrypts a body as it is read, always to the same bytes: drivers read a
// body more than once, for its checksum and when a request is repeated. The body must
// not change meanwhile: one nonce would then have encrypted two messages.
type sealedBody struct {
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
func (b *sealedBody) ReadAt(p []byte, off int64) (n int, err error) {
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
func (b *sealedBody) hold(number int64) error {
	if number == b.number {
		return nil
	}
	if b.plain == nil {
		size := min(b.size, blockSize)
		b.plain, b.block = make([]byte, size), make([]byte, 0, size+seal.Overhead)
	}
	b.number = -1
	start := number * blockSize
	plain := b.plain[:min(blockSize, b.size-start)]
	if n, err := b.body.ReadAt(plain, start); n < len(plain) {
		return fmt.Errorf("read the data to encrypt: %w", err)
	}
	last := number == blocks(b.size, blockSize)-1
	b.block = b.seal.Seal(append(b.block[:0], b.seal.Salt()...), plain, uint32(number), blockContext(b.path, last))
	b.number = number
	return nil
}

// Delete implements objectstore.Store.
func (s *EncryptedStore) Delete(ctx context.Context, path objectstore.Path) error {
	return s.store.Delete(ctx, path)
}

// List implements objectstore.Store.
func (s *EncryptedStore) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		for meta, err := range s.store.List(ctx, options) {
			if err == nil && meta.Path != genesisPath && !inTheOpen(meta.Path) {
				meta.Size = plainSize(meta.Size)
			}
			if !yield(meta, err) {
				return
			}
		}
	}
}

// An encrypted store does not support operations that a database does not need.

// PutMultipart implements objectstore.Store. It returns ErrUnsupported.
func (s *EncryptedStore) PutMultipart(_ context.Context, path objectstore.Path, _ *objectstore.MultipartOptions) (objectstore.Upload, error) {
	return nil, s.failed(objectstore.OpCreateMultipart, path, objectstore.ErrUnsupported)
}

// ListWithDelimiter implements objectstore.Store. It returns ErrUnsupported.
func (s *EncryptedStore) ListWithDelimiter(context.Context, *objectstore.ListOptions) (*objectstore.ListResult, error) {
	return nil, s.failed(objectstore.OpListWithDelimiter, "", objectstore.ErrUnsupported)
}

// Copy implements objectstore.Store. It returns ErrUnsupported.
func (s *EncryptedStore) Copy(_ context.Context, from, _ objectstore.Path, _ *objectstore.CopyOptions) error {
	return s.failed(objectstore.OpCopy, from, objectstore.ErrUnsupported)
}

// Rename implements objectstore.Store. It returns ErrUnsupported.
func (s *EncryptedStore) Rename(_ context.Context, from, _ objectstore.Path, _ *objectstore.CopyOptions) error {
	return s.failed(objectstore.OpRename, from, objectstore.ErrUnsupported)
}

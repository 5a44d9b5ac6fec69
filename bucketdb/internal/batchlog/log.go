package batchlog

import (
	"context"
	"errors"
	"io"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// Log is the sequence of batches of one database in a bucket. Its methods may be called concurrently.
type Log struct {
	// BundleSizes are the possible numbers of batches in a bundle, ascending. A bundle ends
	// at a multiple of its size. They may be changed before the log is first used.
	BundleSizes []int64
	// ShortBundleSize is the number of batches in the bundles of [Log.WriteShortBundle], or zero for none.
	ShortBundleSize int64

	store     objectstore.Store
	identity  bucketformat.Identity
	onProblem func(error)
	trim      trimCache
}

// New returns the log of the database with that identity. It makes no request. problem is called, perhaps
// concurrently, for each unusable bundle whose batches are read singly instead.
func New(store objectstore.Store, identity bucketformat.Identity, problem func(error)) *Log {
	return &Log{BundleSizes: []int64{1024, 16384}, ShortBundleSize: 32, store: store, identity: identity, onProblem: problem}
}

// SetStore replaces the log's store by another way to the same objects. It must not be called concurrently with other
// methods.
func (l *Log) SetStore(store objectstore.Store) { l.store = store }

// Batch is a decoded batch together with its stored object.
type Batch struct {
	*bucketformat.Batch
	Data []byte        // the bytes of the whole object
	Sum  digest.Digest // the batch's digest, which the next batch stores as Previous
	ETag string        // the object's ETag, or empty if unknown
	// Expired is the batch's tombstone, if only that is left. The embedded batch then has only Number and After
	// set.
	Expired *bucketformat.Tombstone
	// IsTrimmed is true if the batch's tombstone was deleted too. Expired is then a copy of the last tombstone
	// before the trim.
	IsTrimmed bool
	// IsHeaderOnly is true if the batch lacks its rows, packs and moves; see [Batch.Header].
	IsHeaderOnly bool
}

// NewBatch pairs the decoded batch b with data, the bytes of its object.
func NewBatch(b *bucketformat.Batch, data []byte) *Batch {
	return &Batch{Batch: b, Data: data, Sum: bucketformat.BatchDigest(data)}
}

// Header returns a copy of the batch with only what a writer or a reader needs to continue after it.
func (b *Batch) Header() *Batch {
	h := b.NextEmpty()
	h.Identity, h.Number, h.Previous, h.Before = b.Identity, b.Number, b.Previous, b.Before
	h.Writer, h.Nonce, h.Time = b.Writer, b.Nonce, b.Time
	return &Batch{Batch: h, Sum: b.Sum, ETag: b.ETag, IsHeaderOnly: true}
}

// AsTombstone returns the batch's tombstone: the stored one if the batch has expired, and otherwise a computed one.
func (b *Batch) AsTombstone() *bucketformat.Tombstone {
	if b.Expired != nil {
		return b.Expired
	}
	return b.Tombstone(b.Sum)
}

// Get reads batch n or its tombstone. It returns objectstore.ErrNotFound if the object is missing, and damage.Err
// if the object is not batch n of this database.
func (l *Log) Get(ctx context.Context, n int64) (*Batch, error) { return l.get(ctx, n, false) }

// errTooLargeToPrefetch is returned when a read-ahead finds a batch of more than maxPrefetchSize bytes.
var errTooLargeToPrefetch = errors.New("the batch is too large to read ahead")

// get implements Get. With prefetch, it returns errTooLargeToPrefetch instead of reading a large batch.
func (l *Log) get(ctx context.Context, n int64, prefetch bool) (*Batch, error) {
	data, etag, err := l.readObject(ctx, Path(n), prefetch)
	if err != nil {
		return nil, err
	}
	got, err := l.decode(n, data)
	if err == nil {
		got.ETag = etag
	}
	return got, err
}

// ConfirmStillStored returns damage.Err unless the log still has batch b or its tombstone, or the trim covers its
// number. That usually takes one HEAD request.
func (l *Log) ConfirmStillStored(ctx context.Context, b *Batch) error {
	if b.ETag != "" {
		meta, err := objectstore.Head(ctx, l.store, Path(b.Number))
		if err == nil && meta.ETag == b.ETag {
			return nil
		}
	}
	there, err := l.GetRequired(ctx, b.Number)
	if err == nil && !there.IsTrimmed && there.Sum != b.Sum {
		return damage.ObjectErrorf("%q is not the batch that this file has", Path(b.Number))
	}
	return err
}

// GetRequired is like Get, but returns damage.Err if the batch is missing. For a number in the trim it returns a
// placeholder with IsTrimmed set, whatever object is stored under that number.
func (l *Log) GetRequired(ctx context.Context, n int64) (*Batch, error) {
	if l.CachedTrim().Covers(n) {
		return l.syntheticTombstone(ctx, n)
	}
	got, err := l.getRequired(ctx, n, nil)
	switch {
	case IsExpired(err):
		return l.syntheticTombstone(ctx, n)
	case err != nil || got.Expired != nil:
		return got, err
	}
	stray, err := l.IsTrimmed(ctx, n, got)
	if stray {
		return l.syntheticTombstone(ctx, n)
	}
	return got, err
}

// getRequired reads a batch that must exist. It returns an ExpiredError if the batch is missing because of the
// trim. It delays reading a large batch until urgent is closed, unless urgent is nil.
func (l *Log) getRequired(ctx context.Context, n int64, urgent <-chan struct{}) (*Batch, error) {
	got, err := l.get(ctx, n, isPrefetch(urgent))
	if errors.Is(err, errTooLargeToPrefetch) {
		select {
		case <-urgent:
		case <-ctx.Done():
		}
		got, err = l.Get(ctx, n)
	}
	if err == nil {
		return got, nil
	}
	err = l.IgnoreIfTrimmed(ctx, n, err)
	if err == nil {
		return nil, &ExpiredError{n}
	}
	if errors.Is(err, objectstore.ErrNotFound) {
		err = damage.ObjectErrorf("%q in %s is missing: somebody deleted it", Path(n), l.store)
	}
	return nil, err
}

// decode decodes a batch or a tombstone, and checks that it is batch n of this database.
func (l *Log) decode(n int64, data []byte) (*Batch, error) {
	if bucketformat.IsTombstone(data) {
		return l.decodeTombstone(n, data)
	}
	got, err := bucketformat.Decode(data)
	switch {
	case err != nil:
		return nil, DecodeError(l.store, Path(n), err)
	case got.Identity != l.identity:
		return nil, damage.ObjectErrorf("%q in %s belongs to the database %s, not to %s", Path(n), l.store, got.Identity, l.identity)
	case got.Number != n:
		return nil, damage.ObjectErrorf("%q in %s is batch %d under another name", Path(n), l.store, got.Number)
	}
	return NewBatch(got, data), nil
}

// read returns the bytes of a batch or a bundle. An object that is larger than any batch is damage.Err.
func (l *Log) read(ctx context.Context, path objectstore.Path) ([]byte, error) {
	data, _, err := l.readObject(ctx, path, false)
	return data, err
}

func (l *Log) readObject(ctx context.Context, path objectstore.Path, prefetch bool) (data []byte, etag string, err error) {
	result, err := l.store.Get(ctx, path, nil)
	if err != nil {
		return nil, "", err
	}
	defer result.Body.Close()
	if prefetch && result.Meta.Size > maxPrefetchSize {
		return nil, "", errTooLargeToPrefetch
	}
	if result.Meta.Size > bucketformat.MaxBatchSize {
		return nil, "", damage.ObjectErrorf("%q in %s has %d bytes, more than a batch can have", path, l.store, result.Meta.Size)
	}
	data = make([]byte, result.Meta.Size)
	if _, err := io.ReadFull(result.Body, data); err != nil {
		return nil, "", &objectstore.Error{Op: storeop.Get, Store: l.store.String(), Path: string(path), Err: err}
	}
	return data, result.Meta.ETag, nil
}

// isPrefetch reports whether a read is still only a read-ahead: urgent is neither nil nor closed.
func isPrefetch(urgent <-chan struct{}) bool {
	select {
	case <-urgent:
		return false
	default:
		return urgent != nil
	}
}

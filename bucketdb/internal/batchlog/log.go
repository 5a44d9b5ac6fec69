package batchlog

import (
	"context"
	"errors"
	"io"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// Log is the log of one database. Its methods may be called concurrently.
type Log struct {
	// BundleSizes are the possible numbers of batches in a bundle, ascending. A bundle ends
	// at a multiple of its size. They may be changed before the log is first used.
	BundleSizes []int64

	store    objectstore.Store
	identity bucketformat.Identity
	problem  func(error)
	trim     trimming
}

// New returns the log of the database with an identity. It makes no request. problem is
// called, perhaps concurrently, for each bundle in whose place the log is read.
func New(store objectstore.Store, identity bucketformat.Identity, problem func(error)) *Log {
	return &Log{BundleSizes: []int64{1024, 16384}, store: store, identity: identity, problem: problem}
}

// Batch is a batch as the log holds it.
type Batch struct {
	*bucketformat.Batch
	Data []byte        // the whole object
	Sum  digest.Digest // what the next batch has as Previous
	ETag string        // of its object; empty if that is unknown
	// Expired is set if only a tombstone is left. The batch then has its Number and After.
	Expired *bucketformat.Tombstone
	// Trimmed says that the tombstone is gone too. Expired then repeats the last one before the trim.
	Trimmed bool
}

// NewBatch returns the Batch of b, whose object is data.
func NewBatch(b *bucketformat.Batch, data []byte) *Batch {
	return &Batch{Batch: b, Data: data, Sum: bucketformat.Sum(data)}
}

// Summary returns what a tombstone keeps of the batch.
func (b *Batch) Summary() *bucketformat.Tombstone {
	if b.Expired != nil {
		return b.Expired
	}
	return b.Tombstone(b.Sum)
}

// Get reads a batch or its tombstone. A missing one is objectstore.ErrNotFound; one that is not
// batch n of this database is damage.Err.
func (l *Log) Get(ctx context.Context, n int64) (*Batch, error) { return l.get(ctx, n, false) }

// errLarge refuses a batch of more than largeBatch bytes to a reader that is ahead.
var errLarge = errors.New("the batch is too large to read ahead")

func (l *Log) get(ctx context.Context, n int64, ahead bool) (*Batch, error) {
	data, etag, err := l.readObject(ctx, Path(n), ahead)
	if err != nil {
		return nil, err
	}
	got, err := l.decode(n, data)
	if err == nil {
		got.ETag = etag
	}
	return got, err
}

// Confirm returns damage.Err unless the log still has a batch, or its tombstone, or has trimmed it.
// That usually takes one HEAD.
func (l *Log) Confirm(ctx context.Context, b *Batch) error {
	if b.ETag != "" {
		meta, err := objectstore.Head(ctx, l.store, Path(b.Number))
		if err == nil && meta.ETag == b.ETag {
			return nil
		}
	}
	there, err := l.MustGet(ctx, b.Number)
	if err == nil && !there.Trimmed && there.Sum != b.Sum {
		return damage.Objectf("%q is not the batch that this file has", Path(b.Number))
	}
	return err
}

// MustGet is Get for a batch that must exist. A missing one is damage.Err. For a number in the trim it
// returns a batch that is Trimmed, whatever lies there.
func (l *Log) MustGet(ctx context.Context, n int64) (*Batch, error) {
	if l.SeenTrim().Covers(n) {
		return l.standIn(ctx, n)
	}
	got, err := l.mustGet(ctx, n, nil)
	switch {
	case IsExpired(err):
		return l.standIn(ctx, n)
	case err != nil || got.Expired != nil:
		return got, err
	}
	stray, err := l.IsTrimmed(ctx, n, got)
	if stray {
		return l.standIn(ctx, n)
	}
	return got, err
}

// mustGet returns an ExpiredError for a batch that is missing because of the trim. A large one waits
// until near is closed, unless that is nil.
func (l *Log) mustGet(ctx context.Context, n int64, near <-chan struct{}) (*Batch, error) {
	got, err := l.get(ctx, n, mustWait(near))
	if errors.Is(err, errLarge) {
		select {
		case <-near:
		case <-ctx.Done():
		}
		got, err = l.Get(ctx, n)
	}
	if err == nil {
		return got, nil
	}
	err = l.UnlessTrimmed(ctx, n, err)
	if err == nil {
		return nil, &ExpiredError{n}
	}
	if errors.Is(err, objectstore.ErrNotFound) {
		err = damage.Objectf("%q in %s is missing: somebody deleted it", Path(n), l.store)
	}
	return nil, err
}

func (l *Log) decode(n int64, data []byte) (*Batch, error) {
	if bucketformat.IsTombstone(data) {
		return l.decodeTombstone(n, data)
	}
	got, err := bucketformat.Decode(data)
	switch {
	case err != nil:
		return nil, DecodeError(l.store, Path(n), err)
	case got.Identity != l.identity:
		return nil, damage.Objectf("%q in %s belongs to the database %s, not to %s", Path(n), l.store, got.Identity, l.identity)
	case got.Number != n:
		return nil, damage.Objectf("%q in %s is batch %d under another name", Path(n), l.store, got.Number)
	}
	return NewBatch(got, data), nil
}

// read returns a log object, whose size must be valid for a batch.
func (l *Log) read(ctx context.Context, path objectstore.Path) ([]byte, error) {
	data, _, err := l.readObject(ctx, path, false)
	return data, err
}

func (l *Log) readObject(ctx context.Context, path objectstore.Path, ahead bool) (data []byte, etag string, err error) {
	result, err := l.store.Get(ctx, path, nil)
	if err != nil {
		return nil, "", err
	}
	defer result.Body.Close()
	if ahead && result.Meta.Size > largeBatch {
		return nil, "", errLarge
	}
	if result.Meta.Size > bucketformat.MaxSize {
		return nil, "", damage.Objectf("%q in %s has %d bytes, more than a batch can have", path, l.store, result.Meta.Size)
	}
	data = make([]byte, result.Meta.Size)
	if _, err := io.ReadFull(result.Body, data); err != nil {
		return nil, "", &objectstore.Error{Op: objectstore.OpGet, Store: l.store.String(), Path: string(path), Err: err}
	}
	return data, result.Meta.ETag, nil
}

func mustWait(near <-chan struct{}) bool {
	select {
	case <-near:
		return false
	default:
		return near != nil
	}
}

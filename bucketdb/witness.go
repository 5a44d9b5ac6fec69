package bucketdb

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// mark identifies a batch.
type mark struct {
	number int64
	sum    digest.Digest
}

// witness watches that the log still has what a live database builds on. A create-only write
// does not notice that the batch before it is gone, as when somebody restores the bucket from an
// older copy (decision 0072).
type witness struct {
	latest atomic.Pointer[mark]  // the last batch that the file has
	lost   atomic.Pointer[error] // why writes are refused, or nil

	// Only the poll uses these.
	watched *mark
	etag    string // that its object had when it was last compared
}

// look checks the batch that was the latest at the last look, and that none is missing since.
func (w *witness) look(ctx context.Context, b *bucket.Bucket) (err error) {
	latest, after := w.latest.Load(), int64(0)
	if w.watched != nil {
		after, err = w.watched.number, w.compare(ctx, b)
	}
	if err == nil && latest != nil {
		err = b.Log.CheckBetween(ctx, after, latest.number)
	}
	if err != nil {
		return w.noteLoss(b, err)
	}
	w.lost.Store(nil)
	if latest != w.watched {
		w.watched, w.etag = latest, ""
	}
	return nil
}

func (w *witness) compare(ctx context.Context, b *bucket.Bucket) error {
	meta, err := objectstore.Head(ctx, b.Store, batchlog.Path(w.watched.number))
	if err != nil || w.etag != "" && meta.ETag == w.etag {
		return err
	}
	if err := b.Log.Confirm(ctx, w.watched.number, w.watched.sum); err != nil {
		return err
	}
	w.etag = meta.ETag
	return nil
}

// noteLoss refuses writes from now on if an error says that a batch is gone. It returns what to tell.
func (w *witness) noteLoss(b *bucket.Bucket, err error) error {
	if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, ErrDamaged) {
		err = damage.Errorf("%s was emptied, or restored from an older copy: %s", b.Store, err.Error())
		w.lost.Store(&err)
	}
	return err
}

// confirm checks, just before a write, that the log has the batch that it builds on. last may be nil.
func (w *witness) confirm(ctx context.Context, b *bucket.Bucket, last *batchlog.Batch) error {
	for attempt := 0; last != nil; attempt++ {
		err := b.Log.Confirm(ctx, last.Number, last.Sum)
		if !objectstore.IsTransient(err) || !b.Again(ctx, attempt) {
			return w.noteLoss(b, err)
		}
	}
	return nil
}

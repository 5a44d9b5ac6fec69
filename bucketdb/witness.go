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
	if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, ErrDamaged) {
		err = damage.Errorf("%s was emptied, or restored from an older copy: %s", b.Store, err.Error())
		w.lost.Store(&err)
	}
	if err != nil {
		return err
	}
	if w.lost.Store(nil); latest != w.watched {
		w.watched, w.etag = latest, ""
	}
	return nil
}

func (w *witness) compare(ctx context.Context, b *bucket.Bucket) error {
	meta, err := objectstore.Head(ctx, b.Store, batchlog.Path(w.watched.number))
	if err != nil || w.etag != "" && meta.ETag == w.etag {
		return err
	}
	l, err := b.Log.Get(ctx, w.watched.number)
	if err != nil {
		return err
	}
	if l.Sum != w.watched.sum {
		return damage.Errorf("%q is not the batch that this file has", batchlog.Path(l.Number))
	}
	w.etag = meta.ETag
	return nil
}

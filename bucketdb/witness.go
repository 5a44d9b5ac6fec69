package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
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

	checked time.Time // when a write last checked; only the queue's goroutine uses it

	// Only the poll uses these.
	watched *mark
	etag    string // that its object had when it was last compared
}

// look checks the batch that was the latest at the last look, and that none is missing since.
func (w *witness) look(ctx context.Context, b *bucket.Bucket) (err error) {
	lost := w.lost.Load()
	latest, after := w.latest.Load(), int64(0)
	if w.watched != nil {
		after, err = w.watched.number, w.compare(ctx, b)
	}
	if err == nil && latest != nil {
		err = b.Log.CheckBetween(ctx, after, latest.number)
	}
	if err == nil && latest != nil && lost != nil {
		err = b.Log.Confirm(ctx, latest.number, latest.sum)
	}
	if err != nil {
		return w.noteLoss(b, err)
	}
	w.lost.CompareAndSwap(lost, nil) // unless a write has just found more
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

// busyWithin is the time between two batches below which a writer counts as busy.
const busyWithin = time.Second

// append writes a batch, and succeeds only if the log still has the one before it. It checks that first,
// so that a refusal leaves nothing behind. A busy writer checks beside the write, which saves a round trip.
func (w *witness) append(ctx context.Context, log *bucket.Writer, next *batch.Batch, now time.Time) error {
	if log.Last == nil {
		return log.Append(ctx, next)
	}
	last := mark{log.Last.Number, log.Last.Sum}
	busy := now.Sub(w.checked) < busyWithin
	w.checked = now
	if !busy {
		if err := w.confirm(ctx, log.Bucket, last); err != nil {
			return err
		}
		return log.Append(ctx, next)
	}
	confirmed := make(chan error)
	go func() { confirmed <- w.confirm(ctx, log.Bucket, last) }()
	err := log.Append(ctx, next)
	doubt := <-confirmed
	if err == nil && doubt != nil {
		return fmt.Errorf("%w: %w", ErrUnknown, doubt)
	}
	return err
}

func (w *witness) confirm(ctx context.Context, b *bucket.Bucket, m mark) error {
	for attempt := 0; ; attempt++ {
		err := b.Log.Confirm(ctx, m.number, m.sum)
		if !objectstore.IsTransient(err) || !b.Again(ctx, attempt) {
			return w.noteLoss(b, err)
		}
	}
}

package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/bucketformat"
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
	// gapless is the batch up to which the poll has seen no gap.
	gapless atomic.Int64

	// Only the poll uses these.
	watched *mark
	etag    string // that its object had when it was last compared
}

// look checks the batch that was the latest at the last look, and that none is missing since.
func (w *witness) look(ctx context.Context, b *bucket.Bucket) (err error) {
	lost, latest, after := w.lost.Load(), w.latest.Load(), int64(0)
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
	if latest != nil {
		w.gapless.Store(latest.number)
	}
	if latest != w.watched {
		w.watched, w.etag = latest, ""
	}
	return nil
}

func (w *witness) compare(ctx context.Context, b *bucket.Bucket) error {
	meta, err := objectstore.Head(ctx, b.Store, batchlog.Path(w.watched.number))
	if err != nil || w.etag != "" && meta.ETag == w.etag {
		return b.Log.UnlessTrimmed(ctx, w.watched.number, err)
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

// confirm checks that the log has the batch that a write builds on, which may be nil. The bucket may have gone back
// just before that one was written, so it also checks the batch before, unless the poll has done that.
func (w *witness) confirm(ctx context.Context, b *bucket.Bucket, last *batchlog.Batch) error {
	if last == nil {
		return nil
	}
	persist := func(check func() error) error {
		for attempt := 0; ; attempt++ {
			err := check()
			if !objectstore.IsTransient(err) || !b.Again(ctx, attempt) {
				return err
			}
		}
	}
	var before errgroup.Group
	if last.Number > max(1, w.gapless.Load()) {
		before.Go(func() error {
			return persist(func() error {
				_, err := objectstore.Head(ctx, b.Store, batchlog.Path(last.Number-1))
				return b.Log.UnlessTrimmed(ctx, last.Number-1, err)
			})
		})
	}
	errLast := persist(func() error { return b.Log.Confirm(ctx, last.Number, last.Sum) })
	// Either may show a loss, whichever fails first.
	errBefore := w.noteLoss(b, before.Wait())
	return cmp.Or(w.noteLoss(b, errLast), errBefore)
}

// doubtError says that a batch was written, and the one before it could not be confirmed.
type doubtError struct {
	batch *batchlog.Batch
	cause error
}

func (e *doubtError) Error() string { return e.cause.Error() }
func (e *doubtError) Unwrap() error { return e.cause }

// append writes a batch, and succeeds only if the log has the one before it.
//
// It asks first, so that a refusal leaves nothing behind. With beside it asks during the write, which saves
// a round trip. The batch may then lie behind a gap. The caller must keep it in the file, since only a file
// with all batches can mend the log; it is in the *doubtError.
func (w *witness) append(ctx context.Context, log *bucket.Writer, next *bucketformat.Batch, beside bool) error {
	last := log.Last
	if !beside {
		if err := w.confirm(ctx, log.Bucket, last); err != nil {
			return err
		}
		return log.Append(ctx, next)
	}
	confirmed := make(chan error, 1)
	go func() { confirmed <- w.confirm(ctx, log.Bucket, last) }()
	err := log.Append(ctx, next)
	doubt := <-confirmed
	switch {
	case err == nil && doubt != nil:
		return &doubtError{log.Last, doubt}
	case errors.Is(err, bucket.ErrTaken):
		return cmp.Or(doubt, err)
	}
	return err
}

package batchlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
)

// RetryFunc waits before a request that failed is sent again, and reports whether to send
// it. Attempts count from zero.
type RetryFunc func(ctx context.Context, attempt int) bool

// Append writes a batch, sets its ETag, and reports whether the log has it. False without an error means
// that another batch has its number. The store may have written the batch whatever it
// answered, so unless it reported success, Append reads the batch back. After ErrUnknown
// the batch may be in the log; after any other error it never will be. again may be nil.
//
// Rule 1: the PUT is create-only, so the store decides who was first.
func (l *Log) Append(ctx context.Context, b *Batch, again RetryFunc) (bool, error) {
	n, data := b.Number, b.Data
	late := false // one that was sent may still arrive
	for attempt := 0; ; attempt++ {
		result, err := l.store.Put(ctx, Path(n), objectstore.Bytes(data), &objectstore.PutOptions{Mode: objectstore.Create})
		if err == nil {
			b.ETag = result.ETag
			return true, nil
		}
		late = late || objectstore.MayTakeEffect(err) || errors.Is(err, retry.ErrAmbiguous)
		there, other := l.readBack(ctx, n)
		switch {
		case other == nil:
			return l.same(n, there, data)
		case refused(err) && !late:
			return false, err
		case errors.Is(other, objectstore.ErrNotFound) && !late && !objectstore.IsTransient(err):
			return false, err
		case (objectstore.IsTransient(err) || objectstore.IsTransient(other)) && again != nil && again(ctx, attempt):
			continue // the same bytes: whichever of the two arrives first is ours
		case objectstore.IsTransient(err) && !late: // no attempt was ever sent
			return false, err
		}
		return false, fmt.Errorf("%w (%q in %s): %w", ErrUnknown, Path(n), l.store, errors.Join(err, other))
	}
}

// same reports whether the object of batch n is, or was, the one that was sent.
func (l *Log) same(n int64, there, sent []byte) (bool, error) {
	if !bucketformat.IsTombstone(there) {
		return bytes.Equal(there, sent), nil
	}
	expired, err := l.decodeTombstone(n, there)
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return expired.Sum == bucketformat.Sum(sent), nil
}

// refused reports whether a store turned a write away for a reason that may keep it from
// answering reads as well.
func refused(err error) bool {
	return errors.Is(err, objectstore.ErrUnauthenticated) || errors.Is(err, objectstore.ErrPermissionDenied) ||
		errors.Is(err, objectstore.ErrNoBucket) || errors.Is(err, objectstore.ErrNoSpace)
}

// readBack reads a batch back to learn the outcome of a write, even if the caller has
// stopped waiting.
func (l *Log) readBack(ctx context.Context, n int64) ([]byte, error) {
	timer := silence.WithLimit(context.WithoutCancel(ctx), 30*time.Second)
	defer timer.Stop()
	return l.read(timer, Path(n))
}

package batchlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/objectstore"
)

// RetryFunc waits before a failed request is retried, and reports whether to retry it. Attempts count from zero.
type RetryFunc func(ctx context.Context, attempt int) bool

// ErrOutcomeKnown is the cause with which a caller of [Log.Append] cancels its context once it has learned elsewhere
// which batch the log has. Append then reads nothing back.
var ErrOutcomeKnown = errors.New("another request has found the batch")

// Append writes a batch, sets its ETag, and reports whether the log now has this batch. False without an error
// means that another batch has taken its number.
//
// The store may have written the batch even if it reported a failure, so Append then reads the batch back. After
// ErrUnknown the batch may be in the log; after any other error it never will be. shouldRetry may be nil.
//
// Rule 1: the PUT is create-only, so the store decides who was first.
func (l *Log) Append(ctx context.Context, b *Batch, shouldRetry RetryFunc) (bool, error) {
	n, data := b.Number, b.Data
	mayStillArrive := false // an earlier PUT may still take effect
	// Some stores answer the loser of a race with "slow down". Repeating that PUT is hopeless.
	options := &objectstore.PutOptions{Mode: objectstore.Create, Extensions: objectstore.WithExtension(objectstore.Extensions{}, retry.UnlessExists{})}
	for attempt := 0; ; attempt++ {
		result, err := l.store.Put(ctx, Path(n), objectstore.Bytes(data), options)
		if err == nil {
			b.ETag = result.ETag
			return true, nil
		}
		mayStillArrive = mayStillArrive || objectstore.MayTakeEffect(err) || errors.Is(err, retry.ErrAmbiguous)
		there, readErr := l.readBack(ctx, n)
		switch {
		case readErr == nil:
			return l.isSentBatch(n, there, data)
		case isAccessRefusal(err) && !mayStillArrive:
			return false, err
		case errors.Is(readErr, objectstore.ErrNotFound) && !mayStillArrive && !objectstore.IsTransient(err):
			return false, err
		case (objectstore.IsTransient(err) || objectstore.IsTransient(readErr)) && shouldRetry != nil && shouldRetry(ctx, attempt):
			continue // the retry sends the same bytes, so the batch is ours whichever PUT arrives first
		case objectstore.IsTransient(err) && !mayStillArrive: // no PUT ever reached the store
			return false, err
		}
		return false, fmt.Errorf("%w (%q in %s): %w", ErrUnknown, Path(n), l.store, errors.Join(err, readErr))
	}
}

// isSentBatch reports whether the stored object of batch n is the batch that was sent, or that batch's tombstone.
func (l *Log) isSentBatch(n int64, stored, sent []byte) (bool, error) {
	if !bucketformat.IsTombstone(stored) {
		return bytes.Equal(stored, sent), nil
	}
	expired, err := l.decodeTombstone(n, stored)
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return expired.Sum == bucketformat.BatchDigest(sent), nil
}

// isAccessRefusal reports whether a store rejected a write for a reason that may make reads fail as well.
func isAccessRefusal(err error) bool {
	return errors.Is(err, objectstore.ErrUnauthenticated) || errors.Is(err, objectstore.ErrPermissionDenied) ||
		errors.Is(err, objectstore.ErrNoBucket) || errors.Is(err, objectstore.ErrNoSpace)
}

// readBack reads batch n to learn the outcome of a write. It does so even if ctx is canceled, unless the cause is
// ErrOutcomeKnown.
func (l *Log) readBack(ctx context.Context, n int64) ([]byte, error) {
	timer := silence.WithLimit(context.WithoutCancel(ctx), 30*time.Second)
	defer timer.Stop()
	stopIfKnown := func() {
		if errors.Is(context.Cause(ctx), ErrOutcomeKnown) {
			timer.Stop()
		}
	}
	stopIfKnown()
	defer context.AfterFunc(ctx, stopIfKnown)()
	return l.read(timer, Path(n))
}

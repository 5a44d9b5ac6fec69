package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
)

const (
	// confirmedFor is how long after a rollback check an append needs no other.
	confirmedFor = 100 * time.Millisecond
	// carefulAppends is how many of its first appends a process checks beforehand. So a short command leaves
	// nothing in a bucket that has gone back.
	carefulAppends = 3
)

// liveLog implements lease.Log for a live database. It reads through the follower, and checks each append for a rollback.
type liveLog struct {
	live      *live
	appends   atomic.Int64              // that were tried
	catchUps  atomic.Int64              // that have succeeded
	confirmed atomic.Pointer[time.Time] // when the last of those ended; nil once an append has used it
}

func (g *liveLog) Read(ctx context.Context, window int) error {
	return g.live.follow(ctx, func(ctx context.Context) error {
		_, err := g.live.follower.read(ctx, window)
		return err
	})
}

// CatchUp also makes the rollback check of the append that follows.
func (g *liveLog) CatchUp(ctx context.Context) error {
	l := g.live
	err := l.follow(ctx, func(ctx context.Context) (err error) {
		unconfirmed := l.rollback.confirmDuring(ctx, l.follower.last.Load(), func() { err = l.follower.catchUp(ctx) })
		return cmp.Or(unconfirmed, err)
	})
	if err == nil {
		g.catchUps.Add(1)
		g.confirmed.Store(new(time.Now())) //nolint:forbidigo // how long ago, whatever the time is
	}
	return err
}

func (g *liveLog) Append(ctx context.Context, to *bucket.Writer, b *bucketformat.Batch) error {
	limited := g.live.withTimeout(ctx)
	defer limited.Stop()
	return g.append(limited, to, b, true)
}

// unconfirmedError says that a batch was written, but may lie behind a gap in the log.
type unconfirmedError struct{ error }

func (e unconfirmedError) Unwrap() error { return e.error }

// append writes a batch, and succeeds only if the log still has the one before it.
//
// It checks that first, so that a refusal leaves nothing behind. On a busy log, that round trip would lose it
// every race. So with mayHurry it then checks during the PUT, and may return an unconfirmedError.
func (g *liveLog) append(ctx context.Context, to *bucket.Writer, b *bucketformat.Batch, mayHurry bool) (err error) {
	l := g.live
	if err := l.rollback.refusal(); err != nil {
		return err
	}
	put := func() {
		err = to.Append(ctx, b)
		if err == nil {
			l.follower.advance(to.Last)
			l.wrote.Store(true)
		}
	}
	confirmed := g.confirmed.Swap(nil)
	hurries := g.appends.Add(1) > carefulAppends && mayHurry && l.lease.IsActive()
	var unconfirmed error
	switch {
	case confirmed != nil && time.Since(*confirmed) < confirmedFor:
		put()
	case hurries:
		unconfirmed = l.rollback.confirmDuring(ctx, to.Last, put)
	default:
		err = l.rollback.confirm(ctx, to.Last)
		if err == nil {
			put()
		}
	}
	if err == nil && unconfirmed != nil {
		return unconfirmedError{unconfirmed}
	}
	if errors.Is(err, bucket.ErrTaken) {
		return cmp.Or(unconfirmed, err)
	}
	return err
}

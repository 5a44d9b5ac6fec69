package bucketdb

import (
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/silence"
)

// A group of writes that takes longer than a turn, such as a forget or a large upload, would lose
// every race against a busy writer. So it first writes a claim: an empty batch, which is quick
// enough to win, and asks the others to wait for its next one. As with turns, only timing depends
// on that.

const (
	// lossesBeforeClaim is how many races a slow group loses before it writes a claim.
	lossesBeforeClaim = 2
	// claimTries is how many races a claim may lose. It then waits for the group's next loss.
	claimTries = 16
	// maxClaims is how many claims a group tries before it fails.
	maxClaims = 5
)

// race is how the present group of writes has fared against other writers.
type race struct {
	lost   int           // attempts
	claims int           // that it has tried
	began  time.Time     // its last attempt
	took   time.Duration // the last that was lost

	restarts batchlog.Restarts
	packs    sparePacks
}

// errStarved fails a group whose claims others do not wait for.
var errStarved = errors.New("other writers came first every time, although they were asked to wait; " +
	"try again while they are idle, and upgrade those of an earlier release")

// settle takes note of how an attempt to follow batch n has ended, and returns its error.
func (r *race) settle(n int64, err error) error {
	if !errors.Is(err, bucket.ErrTaken) {
		*r = race{}
		return err
	}
	if r.claims == maxClaims {
		*r = race{}
		return errStarved
	}
	if !r.restarts.Allow(n) {
		err = r.restarts.GaveUp(err)
		*r = race{}
		return err
	}
	r.lost++
	r.took = time.Since(r.began)
	return err
}

// claim writes a claim for a time. If that fails, the group goes on without.
func (l *live) claim(apply commit.ApplyFunc, wait time.Duration) {
	for range claimTries {
		ctx := silence.WithLimit(context.Background(), l.options.Timeout)
		b := l.writer.Next()
		b.Claim(wait)
		err := l.appendEmpty(ctx, b)
		ctx.Stop()
		if !errors.Is(err, bucket.ErrTaken) || l.Follow(apply) != nil {
			return
		}
		l.awaitTurn(apply)
	}
}

func (l *live) appendEmpty(ctx context.Context, b *bucketformat.Batch) error {
	if lost := l.witness.lost.Load(); lost != nil {
		return *lost
	}
	err := l.writer.Append(ctx, b)
	if err == nil {
		l.reached(l.writer.Last)
		l.wrote.Store(true)
	}
	return err
}

// holdsClaim reports whether the last batch is a claim of this writer.
func (l *live) holdsClaim() bool {
	last := l.writer.Last
	return last != nil && last.Writer == l.writer.ID && last.Claimed() > 0
}

// honorClaims waits while the last batch is another writer's claim, for at most Timeout each.
func (l *live) honorClaims(apply commit.ApplyFunc) {
	for {
		last := l.writer.Last
		if last == nil || last.Claimed() == 0 || l.holdsClaim() || last.Number == l.honored {
			return
		}
		l.honored = last.Number
		wait := min(last.Claimed(), l.options.Timeout)
		ctx, cancel := context.WithTimeout(context.Background(), wait)
		l.watch(ctx, apply, wait/50)
		cancel()
	}
}

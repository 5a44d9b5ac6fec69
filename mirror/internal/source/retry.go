package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// Retrier repeats the mirror's own remote calls after transient errors. The retry
// decorator can't: it sits above the mirror.
type Retrier struct {
	Clock   local.Waiter
	Backoff objectstore.Backoff
	Random  func() float64
	Max     objectstore.Retries
	Shrink  func(n int) int // gives up idle open files
	Retried func(err error) // called before every retry
}

// AtMost returns a retrier that makes no more than n retries.
func (r *Retrier) AtMost(n int) *Retrier {
	bounded := *r
	if bounded.Max.Allow(n) {
		bounded.Max = objectstore.Retries(n)
	}
	return &bounded
}

// Wait waits before retry number *n of a call that failed with err, and counts it. It
// returns the error to report instead when there is to be none.
func (r *Retrier) Wait(ctx context.Context, n *int, err error) error {
	delay, err := r.Delay(ctx, n, err)
	if err != nil {
		return err
	}
	return r.Clock.Sleep(ctx, delay)
}

// Delay is Wait for a caller that sleeps by itself.
func (r *Retrier) Delay(ctx context.Context, n *int, err error) (time.Duration, error) {
	if ended := ctx.Err(); ended != nil {
		return 0, ended
	}
	tooMany := local.IsTooManyFiles(err)
	renewable := errors.Is(err, objectstore.ErrUnauthenticated) && *n < credentialRetries && r.Max.Allow(*n)
	if !tooMany && !renewable && !objectstore.IsTransient(err) || objectstore.IsNonRetryable(err) {
		return 0, err
	}
	if !r.Max.Allow(*n) {
		return 0, objectstore.NonRetryable(fmt.Errorf("gave up after %d retries: %w", *n, err))
	}
	if tooMany {
		// The remote's connections need descriptors that idle files hold.
		r.Shrink(fileShare)
	}
	delay := max(r.Backoff.Delay(*n, r.Random()), objectstore.RetryAfter(err), time.Millisecond)
	*n++
	r.Retried(err)
	return delay, nil
}

// fileShare is how many idle files are closed when the remote runs out of descriptors.
const fileShare = 8

// credentialRetries is how often a call with refused credentials is repeated: a token may have
// expired on the way, and the next call has a new one. Wrong ones must still be reported.
const credentialRetries = 2

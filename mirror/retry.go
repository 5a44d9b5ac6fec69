package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// retrier repeats the mirror's own remote calls after transient errors. The retry
// decorator can't: it sits above the mirror.
type retrier struct {
	clock   Clock
	backoff objectstore.Backoff
	random  func() float64
	max     objectstore.Retries
	shrink  func(n int) int // gives up idle open files
	retried func(err error) // called before every retry
}

// atMost returns a retrier that makes no more than n retries.
func (r *retrier) atMost(n int) *retrier {
	bounded := *r
	if bounded.max.Allow(n) {
		bounded.max = objectstore.Retries(n)
	}
	return &bounded
}

// wait waits before retry number *n of a call that failed with err, and counts it. It
// returns the error to report instead when there is to be none.
func (r *retrier) wait(ctx context.Context, n *int, err error) error {
	delay, err := r.delay(ctx, n, err)
	if err != nil {
		return err
	}
	return r.clock.Sleep(ctx, delay)
}

// delay is wait for a caller that sleeps by itself.
func (r *retrier) delay(ctx context.Context, n *int, err error) (time.Duration, error) {
	if ended := ctx.Err(); ended != nil {
		return 0, ended
	}
	tooMany := local.IsTooManyFiles(err)
	renewable := errors.Is(err, objectstore.ErrUnauthenticated) && *n < credentialRetries && r.max.Allow(*n)
	if !tooMany && !renewable && !objectstore.IsTransient(err) || objectstore.IsNonRetryable(err) {
		return 0, err
	}
	if !r.max.Allow(*n) {
		return 0, objectstore.NonRetryable(fmt.Errorf("gave up after %d retries: %w", *n, err))
	}
	if tooMany {
		// The remote's connections need descriptors that idle files hold.
		r.shrink(fileShare)
	}
	delay := max(r.backoff.Delay(*n, r.random()), objectstore.RetryAfter(err), time.Millisecond)
	*n++
	r.retried(err)
	return delay, nil
}

// fileShare is how many idle files are closed when the remote runs out of descriptors.
const fileShare = 8

// credentialRetries is how often a call with refused credentials is repeated: a token may have
// expired on the way, and the next call has a new one. Wrong ones must still be reported.
const credentialRetries = 2

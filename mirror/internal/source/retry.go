package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// Retrier retries the mirror's own remote calls after transient errors. The retrying store of package retry cannot
// do this, because it wraps the mirror and never sees those calls.
type Retrier struct {
	Clock          local.Clock
	Backoff        objectstore.Backoff
	Random         func() float64
	MaxRetries     objectstore.Retries
	CloseIdleFiles func(n int) int // closes up to n idle files, to free descriptors
	OnRetry        func(err error) // called before every retry
}

// WithMaxRetries returns a copy of r that makes at most n retries. It keeps a lower limit of r.
func (r *Retrier) WithMaxRetries(n int) *Retrier {
	bounded := *r
	if bounded.MaxRetries.Allow(n) {
		bounded.MaxRetries = objectstore.Retries(n)
	}
	return &bounded
}

// Wait sleeps before retry number *n of a call that failed with err, and increments *n. If the call must not be
// retried, Wait returns the error to report.
func (r *Retrier) Wait(ctx context.Context, n *int, err error) error {
	delay, err := r.Delay(ctx, n, err)
	if err != nil {
		return err
	}
	return r.Clock.Sleep(ctx, delay)
}

// Delay is like Wait, but returns the backoff duration instead of sleeping.
func (r *Retrier) Delay(ctx context.Context, n *int, err error) (time.Duration, error) {
	if ended := ctx.Err(); ended != nil {
		return 0, ended
	}
	tooMany := local.IsTooManyFiles(err)
	renewable := errors.Is(err, objectstore.ErrUnauthenticated) && *n < maxCredentialRetries && r.MaxRetries.Allow(*n)
	if !tooMany && !renewable && !objectstore.IsTransient(err) || objectstore.IsNonRetryable(err) {
		return 0, err
	}
	if !r.MaxRetries.Allow(*n) {
		return 0, objectstore.NonRetryable(fmt.Errorf("gave up after %d retries: %w", *n, err))
	}
	if tooMany {
		// Close idle local files, so that connections to the remote can use their descriptors.
		r.CloseIdleFiles(idleFilesToClose)
	}
	delay := max(r.Backoff.Delay(*n, r.Random()), objectstore.RetryAfter(err), time.Millisecond)
	*n++
	r.OnRetry(err)
	return delay, nil
}

// idleFilesToClose is how many idle files are closed when a remote call fails for lack of file descriptors.
const idleFilesToClose = 8

// maxCredentialRetries is how often a call is retried after the remote has rejected its credentials. A token may
// have expired in transit, and the retry uses a fresh token. The limit is low, since wrong credentials must still
// be reported.
const maxCredentialRetries = 2

package wire

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// Credentials are renewed renewalLead before they end, or after half of their time if that is
// later. Two attempts are at least renewalPause apart.
const renewalLead, renewalPause = 5 * time.Minute, time.Second

// Lease keeps credentials that may end. It renews them ahead of that, and when a server refuses
// them. Its methods may be called concurrently.
type Lease[T any] struct {
	fetch func(context.Context) (T, time.Time, error)
	// untried says that the credentials replace refused ones, and that no server has accepted them yet.
	untried atomic.Bool

	turn  chan struct{} // a lock for the rest, for which one can stop waiting
	value T
	has   bool
	ends  time.Time // zero means never
	due   time.Time // of the next renewal, if they end
}

// NewLease returns a Lease whose credentials come from fetch, with their end or the zero time.
func NewLease[T any](fetch func(context.Context) (T, time.Time, error)) *Lease[T] {
	return &Lease[T]{fetch: fetch, turn: make(chan struct{}, 1)}
}

// Get returns the credentials. If they cannot be renewed, the old ones serve until a server refuses them.
func (l *Lease[T]) Get(ctx context.Context) (value T, err error) {
	if err := l.lock(ctx); err != nil {
		return value, err
	}
	defer l.unlock()
	if !l.has || !l.ends.IsZero() && time.Until(l.due) <= 0 {
		err = l.renew(ctx)
	}
	if l.has {
		return l.value, nil
	}
	return value, err
}

// Accepted notes that a server has taken the credentials.
func (l *Lease[T]) Accepted() { l.untried.Store(false) }

// Refused returns the error of a request whose credentials, which wasSent recognizes, a server has
// refused. That is transient if there are new ones, unless it has just refused their predecessors too.
func (l *Lease[T]) Refused(ctx context.Context, wasSent func(T) bool, refusal error) error {
	if err := l.lock(ctx); err != nil {
		return err
	}
	defer l.unlock()
	if wasSent(l.value) {
		if err := l.renew(ctx); err != nil {
			return err
		}
		if wasSent(l.value) || l.untried.Swap(true) {
			return refusal
		}
	}
	return objectstore.Transient(refusal, 0)
}

func (l *Lease[T]) renew(ctx context.Context) error {
	value, ends, err := l.fetch(ctx)
	if err == nil {
		l.value, l.ends, l.has = value, ends, true
	}
	left := time.Until(l.ends)
	// Without its monotonic part, the time also passes while the machine sleeps.
	l.due = time.Now().Round(0).Add(max(left-renewalLead, left/2, renewalPause)) //nolint:forbidigo // credentials end by the real clock
	return err
}

func (l *Lease[T]) lock(ctx context.Context) error {
	select {
	case l.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *Lease[T]) unlock() { <-l.turn }

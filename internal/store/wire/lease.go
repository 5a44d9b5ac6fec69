package wire

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// Credentials are renewed renewalLead before they end, or after half of their time if that is
// later. Two attempts are at least renewalPause apart.
const renewalLead, renewalPause = 5 * time.Minute, time.Second

// renewalTimeout ends a renewal, since stores are not closed. It leaves a person the time to sign in.
const renewalTimeout = 15 * time.Minute

// Lease keeps credentials that may end. It renews them in the background ahead of that, and when a
// server refuses them. Its methods may be called concurrently.
type Lease[T any] struct {
	fetch func(context.Context) (T, time.Time, error)
	// untried says that the credentials replace refused ones, and that no server has accepted them yet.
	untried atomic.Bool

	mu      sync.Mutex
	value   T
	has     bool
	ends    time.Time // zero means never
	due     time.Time // of the next renewal, if they end
	running *renewal  // may be nil
}

// renewal is one call of fetch.
type renewal struct {
	done    chan struct{} // closed when err is set
	err     error
	refused bool // a refusal waits for it
}

// NewLease returns a Lease whose credentials come from fetch, with their end or the zero time.
func NewLease[T any](fetch func(context.Context) (T, time.Time, error)) *Lease[T] {
	return &Lease[T]{fetch: fetch}
}

// Get returns the credentials, and waits only if it has no valid ones. If they cannot be renewed, the
// old ones serve until a server refuses them.
func (l *Lease[T]) Get(ctx context.Context) (T, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isBefore := func(t time.Time) bool { return l.ends.IsZero() || time.Until(t) > 0 }
	if l.has && isBefore(l.due) {
		return l.value, nil
	}
	r := l.renew(ctx)
	if l.has && isBefore(l.ends) {
		return l.value, nil
	}
	if err := l.await(ctx, r); !l.has {
		return l.value, err
	}
	return l.value, nil
}

// Accepted notes that a server has taken the credentials.
func (l *Lease[T]) Accepted() { l.untried.Store(false) }

// Refused returns the error of a request whose credentials, which wasSent recognizes, a server has
// refused. That is transient if there are new ones, unless it has just refused their predecessors too.
func (l *Lease[T]) Refused(ctx context.Context, wasSent func(T) bool, refusal error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if wasSent(l.value) {
		r := l.renew(ctx)
		first := !r.refused
		r.refused = true
		if err := l.await(ctx, r); err != nil {
			return err
		}
		if wasSent(l.value) {
			return refusal
		}
		if first && l.untried.Swap(true) {
			return refusal
		}
	}
	return objectstore.Transient(refusal, 0)
}

// renew returns the renewal that runs, or begins one, which outlasts ctx. l.mu is held.
func (l *Lease[T]) renew(ctx context.Context) *renewal {
	if l.running != nil {
		return l.running
	}
	r := &renewal{done: make(chan struct{})}
	l.running = r
	go func() {
		defer close(r.done)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renewalTimeout)
		defer cancel()
		value, ends, err := l.fetch(ctx)
		l.mu.Lock()
		defer l.mu.Unlock()
		// Without their monotonic parts, the times also pass while the machine sleeps.
		if err == nil {
			l.value, l.ends, l.has = value, ends.Round(0), true
		}
		left := time.Until(l.ends)
		l.due = time.Now().Round(0).Add(max(left-renewalLead, left/2, renewalPause)) //nolint:forbidigo // credentials end by the real clock
		l.running, r.err = nil, err
	}()
	return r
}

// await returns the error of a renewal, or of ctx. It unlocks l.mu meanwhile.
func (l *Lease[T]) await(ctx context.Context, r *renewal) error {
	l.mu.Unlock()
	defer l.mu.Lock()
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

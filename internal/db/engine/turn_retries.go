package engine

import (
	"context"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
)

// retryRest is for how long a guest gets no unasked turn, after it has left one unused.
const retryRest = 10 * commit.Patience

// oldRetries takes turns on behalf of a guest of release c762c764. That asks for none, and so would lose every
// race against batches that do. After a conflict, its holder waits for a turn before it answers. The guest's next
// write is that turn's commit. It may be used concurrently.
type oldRetries struct {
	mu      sync.Mutex
	turn    *commit.Turn // or nil
	asked   int64        // loans.asked at the guest's last conflict
	resumes time.Time    // the end of a retryRest
	stopped bool
}

// prepare takes a turn for the guest's next try, if other batches have asked for any since its last conflict.
func (r *oldRetries) prepare(ctx context.Context, e *Engine) {
	r.mu.Lock()
	before := r.asked
	r.asked = e.loans.asked.Load()
	needed := r.asked != before && !r.stopped && e.options.Now().After(r.resumes)
	r.mu.Unlock()
	if !needed {
		return
	}
	t, err := e.ownTurn(commit.Unattended(ctx), commit.TurnOptions{Patience: commit.Patience})
	if err != nil {
		return // the guest tries without one
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.turn = t
	if r.stopped {
		t.End()
	}
}

// take returns the turn that prepare has taken, or nil.
func (r *oldRetries) take(now time.Time) *commit.Turn {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.turn
	r.turn = nil
	if t != nil && t.IsOver() { // others have waited in vain: the program may not try again at all
		r.resumes = now.Add(retryRest)
	}
	return t
}

// stop is called when the guest has left, or has shown that it asks for its own turns.
func (r *oldRetries) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	if r.turn != nil {
		r.turn.End()
	}
}

package commit

import (
	"context"
	"errors"
	"slices"
)

// With an upstream, a group cannot run until other machines let it. That may take seconds, in which the
// queue must still apply what they write. So its writes go on a waitlist:
//
//  1. Another goroutine calls [Upstream.Begin]. The queue goes on with local work, and adds new writes to the list.
//  2. When Begin returns, all writes on the list run as one group.
//  3. If another machine came first, they return to the list. Their callers may give up there.

// waitlist belongs to the queue's goroutine.
type waitlist struct {
	writes []*request
	// early is how many of them were there when Begin was called. begun gets its result, and is nil between two calls.
	early  int
	begun  chan begunAttempt
	cancel context.CancelFunc
	// attempt is the one that the present group runs in, or nil.
	attempt Attempt
	// deferred has the writes that arrived during a recovery.
	deferred []*request
}

type begunAttempt struct {
	Attempt
	err error
}

// divert puts the writes that need the upstream on the waitlist, and returns the other requests.
func (q *Queue) divert(group []*request) []*request {
	if !q.HasUpstream() {
		return group
	}
	return slices.DeleteFunc(group, func(r *request) bool {
		waits := r.alone == nil && !r.Local
		if waits {
			q.waitlist.writes = append(q.waitlist.writes, r)
		}
		return waits
	})
}

// retry returns writes to the waitlist if their error says that they must wait, and reports whether it did.
func (q *Queue) retry(group []*request, err error) bool {
	if !errors.Is(err, ErrUpstreamAhead) {
		return false
	}
	for _, r := range group {
		r.decided.Store(false)
		if r.ctx.Err() != nil {
			q.refuses(r) // its caller has canceled during the attempt, and still waits for an answer
			continue
		}
		q.waitlist.writes = append(q.waitlist.writes, r)
	}
	return true
}

// beginAttempt calls Begin if a write waits, unless that is under way.
func (q *Queue) beginAttempt() {
	w := &q.waitlist
	if w.begun != nil {
		return
	}
	w.writes = slices.DeleteFunc(w.writes, func(r *request) bool { return r.decided.Load() })
	if len(w.writes) == 0 {
		return
	}
	latest := w.writes[len(w.writes)-1]
	ctx, cancel := context.WithCancel(withArrival(context.Background(), now().Add(-Waited(latest.ctx))))
	upstream, begun := q.upstream.Load(), make(chan begunAttempt, 1)
	w.early, w.begun, w.cancel = len(w.writes), begun, cancel
	go func() {
		attempt, err := (*upstream).Begin(ctx)
		begun <- begunAttempt{attempt, err}
	}()
}

// runAttempt commits the waitlist, or fails the writes for which Begin has failed.
func (q *Queue) runAttempt(begun begunAttempt) {
	w := &q.waitlist
	w.cancel()
	w.begun = nil
	if begun.err != nil {
		q.failAll(w.writes[:w.early], &UpstreamError{Err: begun.err})
		w.writes = w.writes[w.early:]
		return
	}
	count := min(len(w.writes), maxUpstreamGroup)
	group, rest := w.writes[:count], w.writes[count:]
	for i, r := range group {
		r.early = i < w.early
	}
	w.writes, w.attempt = nil, begun.Attempt
	q.commitGroup(group)
	begun.End()
	deferred := w.deferred
	w.writes, w.attempt, w.deferred = append(w.writes, rest...), nil, nil
	q.commitGroup(q.divert(deferred))
}

// recoverGroup calls [Attempt.Recover], and meanwhile commits what that fetches.
func (q *Queue) recoverGroup() error {
	w := &q.waitlist
	recovered := make(chan error, 1)
	go func() { recovered <- w.attempt.Recover() }()
	for {
		select {
		case err := <-recovered:
			return err
		case r := <-q.requests:
			r.always = r.always || r.alone != nil // the group came before any hold
			w.deferred = append(w.deferred, q.runAlone([]*request{r})...)
		}
	}
}

// closeWaitlist fails the writes that still wait.
func (q *Queue) closeWaitlist() {
	w := &q.waitlist
	q.failAll(w.writes, ErrClosed)
	if w.begun == nil {
		return
	}
	w.cancel()
	begun := <-w.begun
	if begun.err == nil {
		begun.End()
	}
}

func (q *Queue) failAll(group []*request, err error) {
	for _, r := range group {
		if !q.refuses(r) {
			r.fail(err)
		}
	}
}

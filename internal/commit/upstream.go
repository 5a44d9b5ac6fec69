package commit

import (
	"cmp"
	"context"
	"errors"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/status"
)

// ApplyFunc commits one plan of what others wrote upstream, in a transaction of its own.
// The plan's chunks must have been added to the heap. It is valid only during the call
// that received it.
type ApplyFunc func(plan func(*Plan) error) error

// Upstream is a remote authority for commits: a group of writes takes effect when the
// upstream has it. Its methods are called on the queue's goroutine, one at a time.
type Upstream interface {
	// Append makes a group's writes durable upstream. It is called inside the group's
	// transaction, before the local commit; before is the tables' position prior to the
	// group. ErrUpstreamAhead means that the upstream has commits that the tables lack,
	// and stored none of the group. After any other error the group may have been
	// stored. If the group wrote nothing, possibly just because of the local state,
	// Append only checks whether the upstream is ahead.
	Append(tx *catalog.Tx, before catalog.Position) error
	// Follow fetches the upstream commits that the tables lack. It commits them with apply.
	Follow(apply ApplyFunc) error
	// Turn waits until a group may be written, so that other writers to the upstream
	// have their turns, too, and more writes can share a group. apply is as in Follow.
	// Turn affects only timing, not correctness.
	Turn(apply ApplyFunc)
	// Reserve is called when a [Turn] begins. It follows, and asks other writers to wait for the
	// turn's commit. Its error is that of a write which was not appended.
	Reserve(apply ApplyFunc) error
	// Release is called when a Turn has ended, and lets those writers go on.
	Release()
	// NotTaken returns the error for writes that were not appended because other
	// writers got there first and Follow failed.
	NotTaken(err error) error
	// NotHere returns the error for writes that were appended, but could neither be
	// committed locally nor fetched by Follow.
	NotHere(err error) error
}

// ErrUpstreamAhead is the error of an Append when others wrote first.
var ErrUpstreamAhead = errors.New("the upstream has commits that are not here")

// UpstreamError is the error of a group that an upstream has not taken, or may have
// taken.
type UpstreamError struct {
	Err error
	// Taken says that the upstream has the group.
	Taken bool
}

// Of returns the error for one write of the group. If the write's plan refused it, the
// refusal stands as long as the upstream has the state that the plan saw.
func (e *UpstreamError) Of(refused error) error {
	if e.Taken && refused != nil {
		return refused
	}
	return e
}

// Error implements error.
func (e *UpstreamError) Error() string { return e.Err.Error() }

// Unwrap returns the upstream's error.
func (e *UpstreamError) Unwrap() error { return e.Err }

// Attach makes commits go to an upstream from now on. The tables must be in sync with
// it. Nil ends that.
func (q *Queue) Attach(ctx context.Context, u Upstream) error {
	return q.alone(ctx, func() error {
		q.upstream = u
		q.attached.Store(u != nil)
		return nil
	})
}

// Follow fetches the upstream's new commits. It returns ErrHeld while writes are held.
func (q *Queue) Follow(ctx context.Context) error { return q.alone(ctx, q.follow) }

// Reserve lets a turn begin on the upstream's latest state, if there is an upstream. A plan that found nothing to
// do in an older one would pass for a write.
func (q *Queue) Reserve(ctx context.Context) error {
	if !q.HasUpstream() && !q.catalog.IsLive() {
		return nil
	}
	return q.alone(ctx, func() error {
		if q.upstream == nil {
			return NoHolder()
		}
		return q.upstream.Reserve(q.applyOthers)
	})
}

// release calls the upstream's Release soon, if there is an upstream, and room in the queue.
func (q *Queue) release() {
	if !q.HasUpstream() {
		return
	}
	r := &request{ctx: context.Background(), finished: make(chan struct{}), alone: func() error {
		if q.upstream != nil {
			q.upstream.Release()
		}
		return nil
	}}
	select {
	case q.requests <- r:
	default:
	}
}

// NoHolder returns the error of a write to a live file that cannot reach the bucket through its holder.
func NoHolder() error {
	return &status.Error{
		Status: status.Unavailable, Code: status.CodeNoHolder,
		Message: "nothing was written: only stardust replicate --live can write to this file, and that does not run or has not reached its bucket",
	}
}

// plan runs a write's plan. Without an upstream, a live file takes only what concerns no other machine.
func (q *Queue) plan(p *Plan, w *Write) error {
	if q.upstream != nil || w.Pulled || !q.catalog.IsLive() {
		return p.run(w)
	}
	if !w.Local {
		return NoHolder()
	}
	before, err := p.tx.Position()
	if err != nil {
		return err
	}
	if err := p.run(w); err != nil {
		return err
	}
	after, err := p.tx.Position()
	if err == nil && (after != before || len(p.facts) > 0) {
		return NoHolder()
	}
	return err
}

// Aside commits a change that is local to this file, such as a chunk's offset. It is in
// no transaction, and the upstream has no part in it. If chunks is set, appended chunks
// become durable first. It returns ErrHeld while writes are held.
func (q *Queue) Aside(ctx context.Context, chunks bool, write func(*catalog.Tx) error) error {
	return q.alone(ctx, func() error {
		if chunks {
			if err := q.syncChunks(); err != nil {
				return err
			}
		}
		return q.catalog.Write(context.Background(), write)
	})
}

// alone runs a function on the queue's goroutine, outside of any transaction.
func (q *Queue) alone(ctx context.Context, do func() error) error {
	_, err := q.commit(&request{ctx: ctx, alone: do})
	return err
}

// runAlone runs the requests that belong outside transactions, and returns the writes.
func (q *Queue) runAlone(group []*request) []*request {
	writes := group[:0]
	for _, r := range group {
		if r.alone == nil {
			writes = append(writes, r)
			continue
		}
		if q.refuses(r) {
			continue
		}
		if err := r.alone(); err != nil {
			r.fail(err)
		} else {
			finish([]*request{r})
		}
	}
	return writes
}

func (q *Queue) follow() error {
	if q.upstream == nil {
		return nil
	}
	return q.upstream.Follow(q.applyOthers)
}

// applyOthers commits a plan of what others wrote.
func (q *Queue) applyOthers(plan func(*Plan) error) error {
	if err := q.syncChunks(); err != nil {
		return err
	}
	next := q.next
	err := q.catalog.Write(context.Background(), func(tx *catalog.Tx) error {
		p := &Plan{tx: tx, next: next}
		err := plan(p)
		next = p.next
		return err
	})
	if err == nil {
		q.next = next
	}
	return err
}

// turn waits for the turn of a group that begins with a request.
func (q *Queue) turn(first *request) {
	if q.upstream != nil && first.alone == nil && !first.Local {
		q.upstream.Turn(q.applyOthers)
	}
}

// apply writes a group, to the upstream when there is one.
func (q *Queue) apply(group []*request) error {
	write := func() (bool, error) {
		if err := q.writeAhead(); err != nil {
			return false, err
		}
		return q.write(group)
	}
	return WithRetry(q.upstream, write, q.applyOthers)
}

// HasUpstream reports whether commits go to an upstream.
func (q *Queue) HasUpstream() bool { return q.attached.Load() }

// aheadWrite is a write that nobody waits for.
type aheadWrite struct {
	Write
	done func(error)
}

// Ahead has a write committed before the next group, or before the present one runs again. done is
// called with its outcome. Only a plan, or a function given to Tx.OnCommit, may call it.
func (q *Queue) Ahead(w Write, done func(error)) { q.ahead = append(q.ahead, aheadWrite{w, done}) }

// writeAhead commits those writes, each alone. It fails only if the upstream is ahead.
func (q *Queue) writeAhead() error {
	for len(q.ahead) > 0 {
		next := q.ahead[0]
		r := &request{Write: next.Write, ctx: context.Background()}
		_, err := q.write([]*request{r})
		if errors.Is(err, ErrUpstreamAhead) {
			return err
		}
		q.ahead = q.ahead[1:]
		next.done(cmp.Or(err, r.err))
	}
	return nil
}

// WithRetry commits a group through an upstream. write runs the group in one
// transaction and reports whether the upstream has it, even if the local commit failed.
// apply is used when other writers got there first, after which the group runs again, and
// when only the upstream has the group.
func WithRetry(u Upstream, write func() (appended bool, err error), apply ApplyFunc) error {
	for {
		appended, err := write()
		switch {
		case err == nil:
			return nil
		case errors.Is(err, ErrUpstreamAhead):
			if err := u.Follow(apply); err != nil {
				return &UpstreamError{Err: u.NotTaken(err)}
			}
			u.Turn(apply)
		case appended:
			if err := u.Follow(apply); err != nil {
				return &UpstreamError{Err: u.NotHere(err), Taken: true}
			}
			return nil
		default:
			return err
		}
	}
}

// appendUpstream hands what a transaction wrote to the upstream. When it wrote nothing,
// the upstream is still consulted if a write was judged against the local state, which
// others may have changed.
func (q *Queue) appendUpstream(tx *catalog.Tx, before catalog.Position, judged bool) (appended bool, err error) {
	after, err := tx.Position()
	if err != nil || after == before && !judged {
		return false, err
	}
	if err := q.upstream.Append(tx, before); err != nil {
		return false, &UpstreamError{Err: err}
	}
	return after != before, nil
}

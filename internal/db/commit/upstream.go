package commit

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Upstream is a remote authority for commits: a group of writes takes effect when the upstream has it.
// It commits what others write by [Queue.ApplyOthers]. Its methods may be called concurrently.
type Upstream interface {
	// Begin waits until a group should be tried. It is not called again before that attempt has ended.
	Begin(ctx context.Context) (Attempt, error)
	// Reserve is called when a [Turn] begins. It catches up, and has other writers wait until the turn's commit
	// or release, but only while wanted returns true. release does not block.
	Reserve(ctx context.Context, wanted func() bool) (release func(), err error)
	// CatchUp returns once the tables have every commit that the upstream had when it was called.
	CatchUp(ctx context.Context) error
	// IsReachable reports whether its last attempt at that has succeeded.
	IsReachable() bool
}

type arrivalKey struct{}

func withArrival(ctx context.Context, at time.Time) context.Context {
	return context.WithValue(ctx, arrivalKey{}, at)
}

// Waited returns how long ago the call came for which an [Upstream] works, including its time in the line.
// For a group, that is its latest write. It is zero for any other context.
func Waited(ctx context.Context) time.Duration {
	at, known := ctx.Value(arrivalKey{}).(time.Time)
	if !known {
		return 0
	}
	return now().Sub(at)
}

// Attempt is the time in which nothing but the queue's present group changes the tables.
type Attempt interface {
	// Append makes a group durable upstream, from inside its transaction. If the group wrote nothing, it
	// only checks that the tables were current. ErrUpstreamAhead means that none of the group was stored.
	// appended says that all of it was, even with an error.
	Append(tx *catalog.Tx, group Group) (appended bool, err error)
	// Recover brings a group that was appended, but not committed here, into the tables. It returns the error of its writes.
	Recover() error
	End()
}

// Group describes the writes of one transaction.
type Group struct {
	Before, After catalog.Position
	// Early says that all of them were waiting when Begin was called.
	Early bool
	// TurnGoesOn says that they lie within a turn, and are not its commit.
	TurnGoesOn bool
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

// Attach makes commits go to an upstream from now on. The tables must be in sync with it. It is called at most once.
func (q *Queue) Attach(ctx context.Context, u Upstream) error {
	return q.alone(ctx, func() error {
		q.upstream.Store(&u)
		return nil
	})
}

// HasUpstream reports whether commits go to an upstream.
func (q *Queue) HasUpstream() bool { return q.upstream.Load() != nil }

// CatchUp is that of the upstream. It returns NoHolder if there is none, and ErrHeld if commits have to wait for a hold.
func (q *Queue) CatchUp(ctx context.Context) error {
	if !q.HasUpstream() {
		return NoHolder()
	}
	return (*q.upstream.Load()).CatchUp(withArrival(ctx, now()))
}

// IsReachable is that of the upstream, or false if there is none.
func (q *Queue) IsReachable() bool { return q.HasUpstream() && (*q.upstream.Load()).IsReachable() }

// Reserve lets a turn begin on the upstream's latest state, and extends it to other machines, if there is an upstream.
func (q *Queue) Reserve(ctx context.Context, t *Turn) error {
	if !q.HasUpstream() && q.catalog.IsLive() {
		return NoHolder()
	}
	if !q.HasUpstream() {
		return nil
	}
	q.line.mu.Lock()
	reserved := q.line.turn == t && q.unreserve != nil // its owner has only connected again
	q.line.mu.Unlock()
	if reserved {
		return nil
	}
	// Waiters on other machines cannot end a turn. So the reservation lapses once a waiter here could end it.
	patienceEnds := sync.OnceValue(func() time.Time { return now().Add(t.options.Patience) })
	release, err := (*q.upstream.Load()).Reserve(withArrival(ctx, t.arrived), func() bool {
		if t.isExclusive() {
			return !t.isAbandoned()
		}
		return now().Before(patienceEnds())
	})
	patienceEnds() // starts that clock
	if err != nil {
		return err
	}
	q.line.mu.Lock()
	defer q.line.mu.Unlock()
	if q.line.turn == t {
		q.unreserve = release
	} else {
		release()
	}
	return nil
}

// release undoes Reserve. The line's lock is held.
func (q *Queue) release() {
	if q.unreserve != nil {
		q.unreserve()
		q.unreserve = nil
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
	if q.HasUpstream() || w.Pulled || !q.catalog.IsLive() {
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

// AsideFreeing is Aside for a change that frees space; see [Write.Frees].
func (q *Queue) AsideFreeing(ctx context.Context, write func(*catalog.Tx) error) error {
	return q.alone(ctx, func() error {
		return q.WithReserve(func() error { return q.catalog.Write(context.Background(), write) })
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

// ApplyOthers commits a plan of what others wrote upstream, whose chunks are in the heap. It returns ErrHeld while writes are held.
func (q *Queue) ApplyOthers(ctx context.Context, chunks bool, plan func(*Plan) error) error {
	return q.Aside(ctx, chunks, func(tx *catalog.Tx) error {
		p := &Plan{tx: tx, next: q.next}
		tx.OnCommit(func() { q.next = p.next })
		return plan(p)
	})
}

// apply writes a group, after the writes that go ahead of it.
func (q *Queue) apply(group []*request) error {
	if err := q.writeAhead(); err != nil {
		return err
	}
	return q.writeOrRecover(group)
}

// writeOrRecover writes a group. If only the upstream has taken it, it is fetched from there.
func (q *Queue) writeOrRecover(group []*request) error {
	appended, err := q.write(group)
	if err == nil || !appended {
		return err
	}
	if err := q.recoverGroup(); err != nil {
		return &UpstreamError{Err: err, Taken: true}
	}
	return nil
}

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
		err := q.writeOrRecover([]*request{r})
		if errors.Is(err, ErrUpstreamAhead) {
			return err
		}
		q.ahead = q.ahead[1:]
		next.done(cmp.Or(err, r.err))
	}
	return nil
}

// appendUpstream hands what a transaction wrote to the upstream. When it wrote nothing,
// the upstream is still consulted if a write was judged against the local state, which
// others may have changed.
func (q *Queue) appendUpstream(tx *catalog.Tx, writes []*request, before catalog.Position, judged bool) (appended bool, err error) {
	after, err := tx.Position()
	concernsOthers := after != before || judged
	if err != nil || !concernsOthers {
		return false, err
	}
	if q.waitlist.attempt == nil { // a local write has turned out to add rows
		return false, ErrUpstreamAhead
	}
	q.line.mu.Lock()
	group := Group{Before: before, After: after, Early: true, TurnGoesOn: q.line.turn != nil}
	q.line.mu.Unlock()
	for _, r := range writes {
		group.Early = group.Early && r.early
		group.TurnGoesOn = group.TurnGoesOn && r.Local
	}
	appended, err = q.waitlist.attempt.Append(tx, group)
	if err != nil {
		err = &UpstreamError{Err: err}
	}
	return appended, err
}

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

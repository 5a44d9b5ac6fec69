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

// Upstream is a remote authority for commits: a group of writes takes effect when the upstream has stored it. An
// Upstream applies the commits of other machines locally through [Queue.ApplyRemoteCommits]. Its methods may be called
// concurrently.
type Upstream interface {
	// Begin waits until this machine should try to commit a group. It is not called again before the returned
	// Attempt has ended.
	Begin(ctx context.Context) (Attempt, error)
	// Reserve is called when a [Turn] begins. It catches up with the upstream, and makes other machines wait until
	// the turn commits or release is called, but only while wanted returns true. release does not block.
	Reserve(ctx context.Context, wanted func() bool) (release func(), err error)
	// CatchUp returns once the tables have every commit that the upstream had when CatchUp was called.
	CatchUp(ctx context.Context) error
	// IsReachable reports whether the last attempt to catch up with the upstream succeeded.
	IsReachable() bool
	// RemoteID identifies the upstream among the file's bookmarks.
	RemoteID() uint64
}

// arrivalKey is the context key for the time at which a call began to wait; see TimeWaited.
type arrivalKey struct{}

func withArrival(ctx context.Context, at time.Time) context.Context {
	return context.WithValue(ctx, arrivalKey{}, at)
}

// TimeWaited returns how long the call that an [Upstream] is serving has been waiting, including its wait for turns.
// For a group of writes, it measures the most recent write. It returns zero for a context that the queue did not
// pass to an Upstream.
func TimeWaited(ctx context.Context) time.Duration {
	at, known := ctx.Value(arrivalKey{}).(time.Time)
	if !known {
		return 0
	}
	return now().Sub(at)
}

// Attempt is one try to commit a group of writes to an Upstream. Until End is called, nothing but that group
// changes the tables.
type Attempt interface {
	// Append makes a group durable upstream, from inside the group's SQLite transaction. If the group wrote
	// nothing, Append only checks that the tables were up to date. ErrUpstreamAhead means that none of the group
	// was stored. appended is true if all of the group was stored, even if there is an error.
	Append(tx *catalog.Tx, group Group) (appended bool, err error)
	// Recover fetches a group that the upstream has stored, but whose local commit failed, and applies it to the
	// tables. Its result becomes the error of the group's writes.
	Recover() error
	End()
}

// Group describes the writes that share one SQLite transaction.
type Group struct {
	Before, After catalog.Position
	// WaitedBeforeBegin is true if all the group's writes were already waiting when [Upstream.Begin] was called.
	WaitedBeforeBegin bool
	// TurnContinues is true if the writes happen during a turn but are not the turn's commit, so the turn continues
	// afterwards.
	TurnContinues bool
}

// ErrUpstreamAhead is returned by [Attempt.Append] if another machine has committed first.
var ErrUpstreamAhead = errors.New("the upstream has commits that are not here")

// UpstreamError is the error of a group of writes whose commit through the upstream failed. The upstream may have
// stored the group nevertheless.
type UpstreamError struct {
	Err error
	// IsStored is true if the upstream is known to have stored the group.
	IsStored bool
}

// ForWrite returns the error for one write of the group. refused is that write's own refusal, or nil. The refusal is
// returned only if the upstream has stored the group, because only then has the upstream the state that the write's
// plan saw. Otherwise ForWrite returns e.
func (e *UpstreamError) ForWrite(refused error) error {
	if e.IsStored && refused != nil {
		return refused
	}
	return e
}

// Error implements error.
func (e *UpstreamError) Error() string { return e.Err.Error() }

// Unwrap returns the upstream's error.
func (e *UpstreamError) Unwrap() error { return e.Err }

// Attach sends all later commits to the upstream u. The tables must be in sync with u. Attach must be called at
// most once.
func (q *Queue) Attach(ctx context.Context, u Upstream) error {
	defer q.tellWatchers(ctx, &Write{IsPulledFromBucket: true})()
	return q.runStandalone(ctx, func() error {
		q.upstream.Store(&u)
		return nil
	})
}

// HasUpstream reports whether commits go to an upstream.
func (q *Queue) HasUpstream() bool { return q.upstream.Load() != nil }

// CatchUp calls [Upstream.CatchUp]. It returns the error of NoHolderError if there is no upstream, and ErrHeld if new
// commits cannot be applied because writes are on hold.
func (q *Queue) CatchUp(ctx context.Context) error {
	if !q.HasUpstream() {
		return NoHolderError()
	}
	return (*q.upstream.Load()).CatchUp(withArrival(ctx, now()))
}

// IsReachable reports whether the queue has an upstream and the last attempt to catch up with it succeeded.
func (q *Queue) IsReachable() bool { return q.HasUpstream() && (*q.upstream.Load()).IsReachable() }

// IsUpstream reports whether commits go to the remote with this id.
func (q *Queue) IsUpstream(remote uint64) bool {
	return q.HasUpstream() && (*q.upstream.Load()).RemoteID() == remote
}

// ReserveUpstream catches up with the upstream, and extends the turn t to other machines. Without an upstream it does
// nothing, except that it fails for a live file.
func (q *Queue) ReserveUpstream(ctx context.Context, t *Turn) error {
	if !q.HasUpstream() && q.catalog.IsLiveReplica() {
		return NoHolderError()
	}
	if !q.HasUpstream() {
		return nil
	}
	q.line.mu.Lock()
	reserved := q.line.turn == t && q.releaseUpstream != nil // the turn is already reserved, and its owner has merely reconnected
	q.line.mu.Unlock()
	if reserved {
		return nil
	}
	// Waiters on other machines cannot end a turn. So the reservation lapses as soon as a local waiter could end
	// the turn.
	patienceEnds := sync.OnceValue(func() time.Time { return now().Add(t.options.RevokeAfter) })
	release, err := (*q.upstream.Load()).Reserve(withArrival(ctx, t.arrived), func() bool {
		if t.isExclusive() {
			return !t.isAbandoned()
		}
		return now().Before(patienceEnds())
	})
	patienceEnds() // the first call starts the patience period
	if err != nil {
		return err
	}
	q.line.mu.Lock()
	defer q.line.mu.Unlock()
	if q.line.turn == t {
		q.releaseUpstream = release
	} else {
		release()
	}
	return nil
}

// releaseReservation releases the upstream reservation that ReserveUpstream made, if any. line.mu is held.
func (q *Queue) releaseReservation() {
	if q.releaseUpstream != nil {
		q.releaseUpstream()
		q.releaseUpstream = nil
	}
}

// NoHolderError returns the error for a write to a live file when no holder is connected to the bucket.
func NoHolderError() error {
	return &status.Error{
		Status: status.Unavailable, Code: status.CodeNoHolder,
		Message: "nothing was written: only stardust replicate --live can write to this file, and that does not run or has not reached its bucket",
	}
}

// planWrite runs a write's Plan function. A live file without an upstream accepts only pulled rows, and local
// writes that add no rows or facts.
func (q *Queue) planWrite(p *Plan, w *Write) error {
	if q.HasUpstream() || w.IsPulledFromBucket || !q.catalog.IsLiveReplica() {
		return p.run(w)
	}
	if !w.Local {
		return NoHolderError()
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
		return NoHolderError()
	}
	return err
}

// WriteLocal commits a change that is local to this file, such as a chunk's offset. The change is not recorded in the
// transaction log, and bypasses the upstream. If chunks is set, appended chunks are made durable first. It returns
// ErrHeld while writes are on hold.
func (q *Queue) WriteLocal(ctx context.Context, chunks bool, write func(*catalog.Tx) error) error {
	return q.runStandalone(ctx, func() error {
		if chunks {
			if err := q.syncChunks(); err != nil {
				return err
			}
		}
		return q.catalog.Write(ctx, write)
	})
}

// WriteLocalFreeing commits a change that is local to this file and frees space. On a full disk, the change may use the
// reserved space; see [Write.FreesSpace].
func (q *Queue) WriteLocalFreeing(ctx context.Context, write func(*catalog.Tx) error) error {
	return q.runStandalone(ctx, func() error {
		return q.WithDiskReserve(func() error { return q.catalog.Write(ctx, write) })
	})
}

// runStandalone runs do on the queue's goroutine, outside any SQLite transaction, and returns its error.
func (q *Queue) runStandalone(ctx context.Context, do func() error) error {
	_, err := q.commit(&request{ctx: ctx, standalone: do})
	return err
}

// runStandaloneRequests runs the requests in group that have a standalone function, and returns the remaining
// requests.
func (q *Queue) runStandaloneRequests(group []*request) []*request {
	writes := group[:0]
	for _, r := range group {
		if r.standalone == nil {
			writes = append(writes, r)
			continue
		}
		if q.claimOrReject(r) {
			continue
		}
		if err := r.standalone(); err != nil {
			r.fail(err)
		} else {
			finish([]*request{r})
		}
	}
	return writes
}

// ApplyRemoteCommits commits a plan that applies what other machines wrote to the upstream. Their chunks must already have
// been appended to the file. It returns ErrHeld while writes are on hold.
func (q *Queue) ApplyRemoteCommits(ctx context.Context, chunks bool, plan func(*Plan) error) error {
	return q.WriteLocal(ctx, chunks, func(tx *catalog.Tx) error {
		p := &Plan{tx: tx, nextID: q.nextID}
		tx.OnCommit(func() { q.nextID = p.nextID })
		return plan(p)
	})
}

// apply commits the pending priority writes, and then the group.
func (q *Queue) apply(group []*request) error {
	if err := q.commitPriorityWrites(); err != nil {
		return err
	}
	return q.writeOrRecover(group)
}

// writeOrRecover writes a group. If the upstream has stored the group but the local commit failed, it fetches the
// group back from the upstream.
func (q *Queue) writeOrRecover(group []*request) error {
	appended, err := q.write(group)
	if errors.Is(err, catalog.ErrIndexDamaged) && !appended { // the catalog now does without that index
		appended, err = q.write(group)
	}
	if err == nil || !appended {
		return err
	}
	if err := q.recoverGroup(); err != nil {
		return &UpstreamError{Err: err, IsStored: true}
	}
	return nil
}

// priorityWrite is a write that is committed before the next group. No caller waits for it: done receives its
// outcome.
type priorityWrite struct {
	Write
	done func(error)
}

// CommitBeforeNextGroup schedules w to be committed before the next group, or before the current group runs again. done is called
// with w's outcome. Only a plan, or a function given to Tx.OnCommit, may call it.
func (q *Queue) CommitBeforeNextGroup(w Write, done func(error)) {
	q.priorityWrites = append(q.priorityWrites, priorityWrite{w, done})
}

// commitPriorityWrites commits each pending priority write in its own transaction. It fails only with
// ErrUpstreamAhead.
func (q *Queue) commitPriorityWrites() error {
	for len(q.priorityWrites) > 0 {
		next := q.priorityWrites[0]
		r := &request{Write: next.Write, ctx: context.Background()}
		err := q.writeOrRecover([]*request{r})
		if errors.Is(err, ErrUpstreamAhead) {
			return err
		}
		q.priorityWrites = q.priorityWrites[1:]
		next.done(cmp.Or(err, r.err))
	}
	return nil
}

// appendUpstream sends what a transaction wrote to the upstream. If the transaction wrote nothing, the upstream is
// consulted only if needsFreshState is set. That flag means that a write was refused or had no effect because of
// the local state, which other machines may have changed.
func (q *Queue) appendUpstream(tx *catalog.Tx, writes []*request, before catalog.Position, needsFreshState bool) (appended bool, err error) {
	after, err := tx.Position()
	concernsOthers := after != before || needsFreshState
	if err != nil || !concernsOthers {
		return false, err
	}
	if q.waitlist.attempt == nil { // a local write has added rows after all, so it must wait for an attempt
		return false, ErrUpstreamAhead
	}
	q.line.mu.Lock()
	group := Group{Before: before, After: after, WaitedBeforeBegin: true, TurnContinues: q.line.turn != nil}
	q.line.mu.Unlock()
	for _, r := range writes {
		group.WaitedBeforeBegin = group.WaitedBeforeBegin && r.waitedBeforeBegin
		group.TurnContinues = group.TurnContinues && r.Local
	}
	appended, err = q.waitlist.attempt.Append(tx, group)
	if err != nil {
		err = &UpstreamError{Err: err}
	}
	return appended, err
}

// With an upstream, a group cannot run until other machines allow it. That may take seconds, during which the queue
// must still apply the other machines' commits. So the group's writes wait on a waitlist:
//
//  1. Another goroutine calls [Upstream.Begin]. The queue continues with local work, and adds new writes to the
//     waitlist.
//  2. When Begin returns, all writes on the waitlist run as one group.
//  3. If another machine committed first, the writes return to the waitlist. Their callers may give up while they
//     wait.

// waitlist holds the writes that wait for the upstream. Only the queue's goroutine uses it.
type waitlist struct {
	writes []*request
	// waitedBeforeBeginCount is how many of the writes were already waiting when Upstream.Begin was called. beginDone
	// receives Begin's result, and is nil while no call is in progress.
	waitedBeforeBeginCount int
	beginDone              chan beginResult
	cancel                 context.CancelFunc
	// attempt is the Attempt in which the current group runs, or nil.
	attempt Attempt
	// deferred holds the writes that arrived while recoverGroup was running.
	deferred []*request
}

// beginResult holds the results of Upstream.Begin.
type beginResult struct {
	Attempt
	err error
}

// divertToWaitlist puts the writes that need the upstream on the waitlist, and returns the other requests.
func (q *Queue) divertToWaitlist(group []*request) []*request {
	if !q.HasUpstream() {
		return group
	}
	return slices.DeleteFunc(group, func(r *request) bool {
		waits := r.standalone == nil && !r.Local
		if waits {
			q.waitlist.writes = append(q.waitlist.writes, r)
		}
		return waits
	})
}

// requeueIfBehind returns the group's writes to the waitlist if err is ErrUpstreamAhead, and reports whether it
// did.
func (q *Queue) requeueIfBehind(group []*request, err error) bool {
	if !errors.Is(err, ErrUpstreamAhead) {
		return false
	}
	for _, r := range group {
		r.state.CompareAndSwap(requestClaimed, requestWaiting)
		if r.ctx.Err() != nil {
			q.reject(r) // the caller canceled during the attempt, and may still wait for an answer
			continue
		}
		q.waitlist.writes = append(q.waitlist.writes, r)
	}
	return true
}

// beginAttempt calls Upstream.Begin in a new goroutine, if a write is waiting and no such call is in progress.
func (q *Queue) beginAttempt() {
	w := &q.waitlist
	if w.beginDone != nil {
		return
	}
	w.writes = slices.DeleteFunc(w.writes, (*request).isAbandoned)
	if len(w.writes) == 0 {
		return
	}
	latest := w.writes[len(w.writes)-1]
	ctx, cancel := context.WithCancel(withArrival(context.Background(), now().Add(-TimeWaited(latest.ctx))))
	upstream, begun := q.upstream.Load(), make(chan beginResult, 1)
	w.waitedBeforeBeginCount, w.beginDone, w.cancel = len(w.writes), begun, cancel
	go func() {
		attempt, err := (*upstream).Begin(ctx)
		begun <- beginResult{attempt, err}
	}()
}

// runAttempt commits the writes on the waitlist. If Upstream.Begin failed, it instead fails the writes that were
// waiting when Begin was called.
func (q *Queue) runAttempt(begun beginResult) {
	w := &q.waitlist
	w.cancel()
	w.beginDone = nil
	if begun.err != nil {
		q.failAll(w.writes[:w.waitedBeforeBeginCount], &UpstreamError{Err: begun.err})
		w.writes = w.writes[w.waitedBeforeBeginCount:]
		return
	}
	count := min(len(w.writes), maxUpstreamGroupSize)
	group, rest := w.writes[:count], w.writes[count:]
	for i, r := range group {
		r.waitedBeforeBegin = i < w.waitedBeforeBeginCount
	}
	w.writes, w.attempt = nil, begun.Attempt
	q.commitGroup(group)
	begun.End()
	deferred := w.deferred
	w.writes, w.attempt, w.deferred = append(w.writes, rest...), nil, nil
	q.commitGroup(q.divertToWaitlist(deferred))
}

// recoverGroup calls [Attempt.Recover]. Meanwhile it serves the queue, so that Recover can commit what it fetches.
func (q *Queue) recoverGroup() error {
	w := &q.waitlist
	recovered := make(chan error, 1)
	go func() { recovered <- w.attempt.Recover() }()
	for {
		select {
		case err := <-recovered:
			return err
		case r := <-q.requests:
			r.ignoresHold = r.ignoresHold || r.standalone != nil // the recovered group precedes any hold, so a hold must not block it
			w.deferred = append(w.deferred, q.runStandaloneRequests([]*request{r})...)
		}
	}
}

// closeWaitlist fails the writes on the waitlist with ErrClosed, and cancels a call of Upstream.Begin that is in
// progress.
func (q *Queue) closeWaitlist() {
	w := &q.waitlist
	q.failAll(w.writes, ErrClosed)
	if w.beginDone == nil {
		return
	}
	w.cancel()
	begun := <-w.beginDone
	if begun.err == nil {
		begun.End()
	}
}

// failAll fails each request in group with err, unless claimOrReject has already ended the request.
func (q *Queue) failAll(group []*request, err error) {
	for _, r := range group {
		if !q.claimOrReject(r) {
			r.fail(err)
		}
	}
}

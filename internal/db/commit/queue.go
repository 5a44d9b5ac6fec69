package commit

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// The maximum number of writes that share one durable commit. An upstream has higher
// latency, so more writes queue up for it.
const (
	maxGroupSize         = 512
	maxUpstreamGroupSize = 4096
)

// Queue runs the writes of a database one after the other. Writes that wait at the same time share one durable
// commit, yet each sees the effects of those before it, and one that is refused changes nothing. The queue's
// goroutine commits such groups. A lone write commits on its caller's goroutine, which saves two switches of
// threads. All methods may be called concurrently.
type Queue struct {
	catalog    *catalog.Catalog
	syncChunks func() error
	now        func() time.Time

	// WithDiskReserve, if not nil, runs a write that frees space. If the disk is full, it makes reserved space
	// available and runs the write again. Set it before the first write.
	WithDiskReserve func(write func() error) error
	// EnterFence, if not nil, is called before a group of writes, and leave after its commit. If check is not nil, it is called
	// for a group that adds a revision or a payload, and may refuse that. isNewWork is false if the group only pulls or
	// forgets, or if an upstream takes it.
	EnterFence func() (check func(isNewWork bool) error, leave func())
	// OnLongTurn, if not nil, is called when a transaction's turn ends that has lasted several seconds. Set it before
	// the first write.
	OnLongTurn func(ownerPID int, lasted time.Duration)

	line     waitingLine
	watchers watchers
	requests chan *request
	stop     chan struct{}
	done     chan struct{}
	// committer holds a token while a goroutine commits: the queue's own, or the caller of a lone write.
	committer chan struct{}
	// wasLastGroupShared is true if the last group had several writes. The next write is then unlikely to stay alone,
	// and goes through the queue to share a flush.
	wasLastGroupShared atomic.Bool

	mu          sync.Mutex
	activeHolds int

	// upstream, if set, is the remote authority that must accept each commit.
	upstream atomic.Pointer[Upstream]
	waitlist waitlist
	// releaseUpstream, if not nil, releases the upstream's reservation for the active turn. line.mu guards it.
	releaseUpstream func()
	// priorityWrites holds the writes to commit before the next group. Only the committer uses it.
	priorityWrites []priorityWrite
	// holder commits the writes of a guest's queue. It is nil in the holder's own queue.
	holder Holder
	// Predecessor, if not nil, is the guest queue that this queue replaced when the process became the holder. Runs
	// that began on that queue continue on this queue. Set it before the first write.
	Predecessor *Queue

	// nextID is the next free id in the sequence that entities and transactions share. Only the committer uses it.
	nextID int64
}

// Write is one unit of work for the Queue: a function that plans changes, and flags that describe it.
type Write struct {
	// Plan collects the write's facts, or returns a refusal. It may run more than once, when a group fails and its
	// writes are retried one by one. Only the last run counts. It may write to the Plan's Tx, but a refusal after
	// such a write makes the whole group run again.
	Plan func(*Plan) error
	// PublishesChunks is true if Plan publishes chunks, which must be durable before the write commits.
	PublishesChunks bool
	// RecordBytes is the total size of the new chunks' records, or zero if the size is unknown.
	RecordBytes int64
	// IsImport is true for a commit of an import. It flushes its records even if they are few, and carries no copies.
	IsImport bool
	// Local is true if no other writer's changes can conflict with the write, as when it only moves bytes within
	// the file. A local write does not wait for turns. It bypasses the upstream if it adds no rows.
	Local bool
	// FreesSpace is true if the write helps to free disk space, as a removal does. On a full disk, such a write may use
	// the reserved space; see [Queue.WithDiskReserve].
	FreesSpace bool
	// IsPulledFromBucket is true if the rows that Plan adds were pulled from the bucket. A live file accepts such rows
	// even without an upstream.
	IsPulledFromBucket bool

	// touched, if not nil, collects what the write changes, for the queue's watchers.
	touched *Touched
}

// request is a queued write, together with its outcome.
type request struct {
	Write
	ctx context.Context //nolint:containedctx // the caller waits for this very write
	// ignoresHold lets the request run even while [Queue.Hold] suspends writes.
	ignoresHold bool
	// standalone, if not nil, runs instead of Plan, outside any SQLite transaction.
	standalone func() error
	// run is the Run that the write belongs to, or nil. finishesRun is true if the write is the run's last.
	run         *Run
	finishesRun bool
	// waitFlushed blocks until the write's chunks are durable. It is nil if there is nothing to wait for.
	waitFlushed func() error

	// waitedBeforeBegin is true if the write was already waiting when Upstream.Begin was called; see
	// [Group.WaitedBeforeBegin].
	waitedBeforeBegin bool

	// state leaves requestWaiting by whoever comes first: the queue when it starts the write, or the caller when it
	// gives up waiting.
	state atomic.Int32

	revision int64
	err      error
	finished chan struct{}
}

// The states of a request.
const (
	requestWaiting   = iota
	requestClaimed   // the caller waits for the outcome, whatever its context says
	requestAbandoned // the caller has returned, so the queue must neither run the write nor set its outcome
)

// claim makes the caller wait for the outcome. It reports false if the caller has already given up. It may be called
// again.
func (r *request) claim() bool {
	r.state.CompareAndSwap(requestWaiting, requestClaimed)
	return !r.isAbandoned()
}

func (r *request) isAbandoned() bool { return r.state.Load() == requestAbandoned }

// Start starts a queue that writes to c. Nothing else may write to c. syncChunks makes appended chunks durable, and
// runs before the commit of writes that publish chunks. now supplies the commit times. last is the greatest id of
// any entity or transaction. The caller must call Close.
func Start(c *catalog.Catalog, syncChunks func() error, now func() time.Time, last int64) *Queue {
	q := newQueue(c)
	q.syncChunks, q.now, q.nextID = syncChunks, now, last+1
	go q.run()
	return q
}

func newQueue(c *catalog.Catalog) *Queue {
	q := &Queue{catalog: c, requests: make(chan *request, maxGroupSize), stop: make(chan struct{}), done: make(chan struct{})}
	q.committer = make(chan struct{}, 1)
	q.line.stop, q.line.turnBegun = q.stop, make(chan struct{})
	return q
}

// Close finishes the queued writes and stops the queue. Later writes fail with ErrClosed. Close must be called only
// once.
func (q *Queue) Close() {
	close(q.stop)
	<-q.done
	q.line.mu.Lock()
	defer q.line.mu.Unlock()
	q.releaseReservation()
}

// Commit queues a write and waits until it is durable or refused. It returns the transaction's id, or zero if there
// was nothing to write. If ctx ends before the write has the catalog's write connection, Commit returns ctx's error,
// and nothing is written. From then on, Commit waits for the outcome regardless of ctx. A write that is not local
// first waits for any turns that are ahead of it.
func (q *Queue) Commit(ctx context.Context, w Write) (int64, error) {
	defer q.tellWatchers(ctx, &w)()
	if w.Local {
		return q.commitAdmitted(ctx, w)
	}
	admittedIn, isAdmitted := ctx.Value(admittedKey{}).(*Turn)
	if isAdmitted && admittedIn.queue == q {
		defer admittedIn.End()
		return q.commitAdmitted(ctx, w)
	}
	t := q.FindTurn(TurnOf(ctx))
	if t != nil {
		revision, err := t.Commit(ctx, w)
		if !errors.Is(err, ErrTurnEnded) {
			return revision, err
		}
	}
	if err := CheckSelfDeadlock(ctx); err != nil {
		return 0, err
	}
	if q.HasUpstream() {
		ctx = withArrival(ctx, now())
	}
	if err := q.line.enter(ctx); err != nil {
		return 0, err
	}
	defer q.line.leave()
	return q.commitAdmitted(ctx, w)
}

// commitAdmitted commits a write that does not have to wait for a turn, and updates the write's Run, if any.
func (q *Queue) commitAdmitted(ctx context.Context, w Write) (int64, error) {
	r := &request{Write: w, ctx: ctx, run: q.RunOf(ctx)}
	if r.run != nil {
		defer r.run.finishWrite(r)
	}
	revision, err := q.commit(r)
	if err == nil {
		TellTrackers(ctx, revision)
	}
	return revision, err
}

// commit has a request committed, and waits for its outcome.
func (q *Queue) commit(r *request) (int64, error) {
	r.finished = make(chan struct{})
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	select {
	case <-q.stop:
		return 0, ErrClosed
	default:
	}
	needsNoTurn := r.Local || TurnOf(r.ctx) != 0
	// Bypass the queue, where an earlier write may be waiting for this caller's turn to end.
	if q.holder != nil && needsNoTurn && r.run == nil {
		q.proposeAll([]*request{r})
		return r.revision, r.err
	}
	if q.commitIfAlone(r) {
		return r.revision, r.err
	}
	select {
	case q.requests <- r:
	case <-q.stop:
		return 0, ErrClosed
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	}
	select {
	case <-r.finished:
	case <-q.done:
	case <-r.ctx.Done():
		if r.state.CompareAndSwap(requestWaiting, requestAbandoned) {
			return 0, errCanceledWhileWaiting(r.ctx)
		}
	}
	// The write has started, so its outcome does not depend on ctx, and the caller must learn the outcome. The wait
	// is short: a commit takes milliseconds.
	select {
	case <-r.finished:
	case <-q.done:
		select {
		case <-r.finished:
		default:
			return 0, ErrClosed
		}
	}
	if r.err != nil && r.err == r.ctx.Err() { // only the bare error, of a wait that ended just as its turn came
		return 0, errCanceledWhileWaiting(r.ctx)
	}
	return r.revision, r.err
}

// IsIdle reports whether an admitted write would now commit at once, in this process, and alone.
func (q *Queue) IsIdle() bool {
	commitsHere := q.holder == nil && !q.HasUpstream() && !q.catalog.IsLiveReplica()
	isBusy := len(q.committer) > 0 || len(q.requests) > 0 || q.catalog.IsWriterBusy()
	return commitsHere && !isBusy && !q.wasLastGroupShared.Load()
}

// commitIfAlone commits r on the caller's goroutine if no other write is in progress, and reports whether it did.
func (q *Queue) commitIfAlone(r *request) bool {
	if r.standalone != nil || r.Local || q.holder != nil || q.wasLastGroupShared.Load() || !q.line.hasOneWrite() {
		return false
	}
	select {
	case q.committer <- struct{}{}:
		defer func() { <-q.committer }()
	default:
		return false
	}
	// Only the queue's goroutine serves the waitlist and the earlier writes.
	if q.HasUpstream() || len(q.requests) > 0 || len(q.priorityWrites) > 0 {
		return false
	}
	q.commitGroup([]*request{r})
	return true
}

// run is the queue's goroutine. It commits groups of requests until the queue is closed.
func (q *Queue) run() {
	defer close(q.done)
	for {
		select {
		case r := <-q.requests:
			// Callers whose write was just committed may submit another right away; let
			// them share the flush.
			runtime.Gosched()
			q.committer <- struct{}{}
			group := q.fillGroup(r)
			q.wasLastGroupShared.Store(len(group) > 1)
			q.commitGroup(q.divertToWaitlist(group))
		case begun := <-q.waitlist.beginDone:
			q.committer <- struct{}{}
			q.commitGroup(q.divertToWaitlist(q.fillGroup()))
			q.runAttempt(begun)
		case <-q.stop:
			q.committer <- struct{}{} // never returned, so no lone write begins after Close
			q.drain()
			q.closeWaitlist()
			return
		}
		q.beginAttempt()
		<-q.committer
	}
}

// fillGroup appends queued requests to group without blocking, up to maxGroupSize in total.
func (q *Queue) fillGroup(group ...*request) []*request {
	for len(group) < maxGroupSize {
		select {
		case r := <-q.requests:
			group = append(group, r)
		default:
			return group
		}
	}
	return group
}

// drain commits the writes that were queued before Close was called.
func (q *Queue) drain() {
	for {
		select {
		case r := <-q.requests:
			q.commitGroup(q.fillGroup(r))
		default:
			return
		}
	}
}

// ErrClosed is returned for a write that arrives after the queue was closed.
var ErrClosed = errors.New("the database is closed")

// ErrHeld is returned for a write while [Queue.Hold] suspends writes.
var ErrHeld = errors.New("writes to the database are on hold; try again when they are released")

// commitGroup commits a group of writes durably, and reports each write's outcome to its caller.
func (q *Queue) commitGroup(group []*request) {
	if q.holder != nil {
		q.proposeAll(group)
		return
	}
	pending := slices.DeleteFunc(q.runStandaloneRequests(group), q.reject)
	if len(pending) == 0 {
		return
	}
	wait := q.beginFlush(pending)
	defer wait()
	err := q.apply(pending)
	if err == nil {
		finish(pending)
		return
	}
	if q.requeueIfBehind(pending, err) {
		return
	}
	if upstream, ok := errors.AsType[*UpstreamError](err); ok {
		for _, r := range pending {
			r.fail(upstream.ForWrite(r.err))
		}
		return
	}
	if len(pending) == 1 && !(pending[0].FreesSpace && errors.Is(err, catalog.ErrFull)) {
		pending[0].fail(err)
		return
	}
	// Some write in the group cannot be applied. Retry the writes one by one, so that each succeeds or fails for
	// its own reasons.
	for i, r := range pending {
		err := q.applyAlone(r)
		if q.requeueIfBehind(pending[i:], err) {
			return
		}
		if err != nil {
			r.fail(err)
			continue
		}
		finish([]*request{r})
	}
}

// applyAlone commits one write in its own transaction. A write that frees space may use the reserved space.
func (q *Queue) applyAlone(r *request) error {
	apply := func() error { return q.apply([]*request{r}) }
	if r.FreesSpace && q.WithDiskReserve != nil {
		return q.WithDiskReserve(apply)
	}
	return apply()
}

// claimOrReject claims a request that is about to run. It reports true if the request must not run; see reject.
func (q *Queue) claimOrReject(r *request) bool { return q.reject(r) || !r.claim() }

// reject reports true if a request must not run, because its caller has given up or writes are on hold. A caller that
// still waits then gets the error.
func (q *Queue) reject(r *request) bool {
	switch err := r.ctx.Err(); {
	case !r.ignoresHold && q.IsOnHold():
		r.fail(ErrHeld)
	case err != nil:
		r.fail(err)
	default:
		return false
	}
	return true
}

// beginFlush starts to flush the chunks that a group publishes, in the background. The flush overlaps with the
// preparation of the rows, and the group's commit waits for it.
func (q *Queue) beginFlush(group []*request) (wait func()) {
	if q.usesFastCommit(group) {
		return func() {}
	}
	flushed, needed := sync.OnceValue(q.syncChunks), false
	for _, r := range group {
		if r.PublishesChunks {
			r.waitFlushed, needed = flushed, true
		}
	}
	if !needed {
		return func() {}
	}
	wait = func() { _ = flushed() } // awaitFlush reports the error
	go wait()
	runtime.Gosched() // let the flush start first, since the disk takes longer
	return wait
}

// maxFastCommitBytes bounds the size of the chunk records that a fast commit copies into the tables. Beyond this
// size, writing the records twice costs more than a flush on a fast disk.
const maxFastCommitBytes = 16 << 10

// usesFastCommit reports whether a group's commit stores copies of its chunk records instead of flushing them. It
// is always false with an upstream, because the records must be durable before the upstream gets the commit.
func (q *Queue) usesFastCommit(group []*request) bool {
	var bytes int64
	for _, r := range group {
		if r.IsImport {
			return false
		}
		if r.PublishesChunks {
			bytes += cmp.Or(r.RecordBytes, maxFastCommitBytes)
		}
	}
	return bytes < maxFastCommitBytes && !q.HasUpstream()
}

// awaitFlush returns nil once the chunks that a group publishes are durable.
func awaitFlush(group []*request) error {
	for _, r := range group {
		if r.waitFlushed != nil {
			return r.waitFlushed() // all writes of the group share one flush
		}
	}
	return nil
}

// write runs a group in one SQLite transaction. It stores each refusal in its request. If it returns an error,
// nothing of the group was written locally. appended reports whether the upstream has the group nevertheless.
func (q *Queue) write(group []*request) (appended bool, err error) {
	next := q.nextID
	var check func(isNewWork bool) error
	if q.EnterFence != nil {
		var leave func()
		check, leave = q.EnterFence()
		defer leave()
	}
	err = q.catalog.Write(connectionContext(group), func(tx *catalog.Tx) (err error) {
		// Upkeep can keep the connection for seconds, so callers may give up until now.
		group := slices.DeleteFunc(slices.Clone(group), func(r *request) bool { return !r.claim() })
		if len(group) == 0 {
			return nil
		}
		var before catalog.Position
		if q.HasUpstream() || check != nil {
			if before, err = tx.Position(); err != nil {
				return err
			}
		}
		now, needsFreshState := q.now(), false
		for _, r := range group {
			r.revision, r.err = 0, nil
			if r.PublishesChunks && r.waitFlushed == nil {
				tx.SkipFlush()
			}
			p := &Plan{tx: tx, nextID: next}
			bytes, changes := tx.AddedBytes(), tx.RowChangeCount()
			if err := q.planWrite(p, &r.Write); err != nil {
				if !tree.Refused(err) || tx.RowChangeCount() != changes { // only a rollback can undo the rows that the plan wrote
					return err
				}
				r.err, needsFreshState = err, needsFreshState || !r.Local
				continue
			}
			r.touched.add(p)
			if p.lastReplayedID != 0 {
				r.revision, next = p.lastReplayedID, p.nextID
				continue
			}
			p.applyReplayMetadata(r.ctx)
			at := cmp.Or(p.time, now)
			if r.run != nil {
				if err := r.run.annotate(r, p, tx.AddedBytes()-bytes); err != nil {
					return err
				}
				at = cmp.Or(r.run.commitTime(), now)
			}
			if len(p.facts) == 0 {
				needsFreshState = needsFreshState || !r.Local
				continue
			}
			p.annotateOrigin(r.ctx)
			if err := p.annotateRemovals(); err != nil {
				return err
			}
			t := p.transaction(at)
			if err := tx.Apply(t); err != nil {
				return err
			}
			r.revision, next = t.ID, p.nextID
		}
		if err := q.checkFence(tx, group, before, check); err != nil {
			return err
		}
		if err := awaitFlush(group); err != nil {
			return err
		}
		if q.HasUpstream() {
			appended, err = q.appendUpstream(tx, group, before, needsFreshState)
		}
		return err
	})
	if err == nil {
		q.nextID = next
	}
	return appended, err
}

// checkFence calls check, unless that is nil, if a group has added a revision or a payload since the position before.
func (q *Queue) checkFence(tx *catalog.Tx, group []*request, before catalog.Position, check func(isNewWork bool) error) error {
	if check == nil {
		return nil
	}
	after, err := tx.Position()
	if err != nil || after.Transaction == before.Transaction && after.Payload == before.Payload {
		return err
	}
	onlyPullsOrForgets := len(group) == 1 && (group[0].IsPulledFromBucket || after.Forgets != before.Forgets) // a refused group is retried one by one
	return check(!onlyPullsOrForgets && !q.HasUpstream())
}

// connectionContext returns the context that ends a group's wait for the write connection. A lone write may be waiting
// on its caller's goroutine, where nothing else watches its context.
func connectionContext(group []*request) context.Context {
	if len(group) == 1 && group[0].state.Load() != requestClaimed {
		return group[0].ctx
	}
	return context.Background()
}

// fail ends the request with an error, and unblocks its caller.
func (r *request) fail(err error) {
	if r.claim() {
		r.revision, r.err = 0, err
	}
	close(r.finished)
}

// finish unblocks the callers of a group of requests, whose outcomes are already set.
func finish(group []*request) {
	for _, r := range group {
		close(r.finished)
	}
}

// Hold makes every later write fail with ErrHeld until release is called. It returns when all earlier writes have
// finished. Several holds may overlap. release may be called more than once.
func (q *Queue) Hold(ctx context.Context) (release func(), err error) {
	q.mu.Lock()
	q.activeHolds++
	q.mu.Unlock()
	release = sync.OnceFunc(func() {
		q.mu.Lock()
		q.activeHolds--
		q.mu.Unlock()
	})
	barrier := &request{ctx: ctx, Local: true, Plan: func(*Plan) error { return nil }, ignoresHold: true}
	if _, err := q.commit(barrier); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// IsOnHold reports whether [Queue.Hold] is suspending writes.
func (q *Queue) IsOnHold() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.activeHolds > 0
}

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
	maxGroup         = 512
	maxUpstreamGroup = 4096
)

// Queue runs the writes of a database one after the other on a single
// goroutine. Writes that wait at the same time share one durable commit, yet
// each sees the effects of those before it, and one that is refused changes
// nothing. All methods may be called concurrently.
type Queue struct {
	catalog    *catalog.Catalog
	syncChunks func() error
	now        func() time.Time

	// WithReserve, if not nil, calls a write that frees, and again with more room if the disk is
	// full. Set it before the first write.
	WithReserve func(write func() error) error
	// CheckFence, if not nil, may refuse a group that adds a revision. Set it likewise.
	CheckFence func() error

	line     line
	requests chan *request
	stop     chan struct{}
	done     chan struct{}

	mu    sync.Mutex
	holds int

	// upstream decides about commits, when there is one.
	upstream atomic.Pointer[Upstream]
	waitlist waitlist
	// unreserve tells it that the present turn is over. The line's lock guards it.
	unreserve func()
	// ahead has the writes that go before the next group; only the committing goroutine uses it.
	ahead []aheadWrite
	// holder commits in place of this queue; nil unless it is a guest's.
	holder Holder
	// Predecessor, if not nil, is the guest's queue that this one takes over from. Its runs go on here.
	// Set it before the first write.
	Predecessor *Queue

	// next is the next id of the one sequence of entities and transactions;
	// only the committing goroutine uses it.
	next int64
}

// Write is one function that waits its turn.
type Write struct {
	// Plan refuses or collects facts. It may run more than once, when a group
	// fails and its writes are tried one by one; only the last run counts. It
	// may write to the Plan's Tx. A refusal after that costs its group another try.
	Plan func(*Plan) error
	// Chunks says that Plan publishes chunks, which must be durable before it is committed.
	Chunks bool
	// RecordBytes is the size of their new records, or zero if that is not known.
	RecordBytes int64
	// Local says that no write of others can conflict with what Plan does, such as
	// moving bytes within the file. It waits for no turn, and an upstream is not asked
	// about it when it adds no rows.
	Local bool
	// Frees says that the write is a step towards free space, such as a removal. On a full disk it
	// gets the room that is kept for that; see [Queue.WithReserve].
	Frees bool
	// Pulled says that the rows which Plan adds are the bucket's.
	Pulled bool
}

// request is a write in the queue, and what became of it.
type request struct {
	Write
	ctx context.Context //nolint:containedctx // the caller waits for this very write
	// always runs even while writes are held.
	always bool
	// alone runs in place of the plan, outside of any transaction.
	alone func() error
	// run is the one that the write is part of, or nil; finishes says that it is its last.
	run      *Run
	finishes bool
	// flushed waits until its chunks are durable. It is nil if there is nothing to wait for.
	flushed func() error

	// early is as in Group.
	early bool

	// decided is set by the queue when the write's turn comes, or by its caller, who gives up before that.
	decided atomic.Bool

	revision int64
	err      error
	finished chan struct{}
}

// Start begins a queue over the live tables, which nothing else may write.
// syncChunks makes appended chunks durable; it runs before the commit of writes
// that publish some. now gives the transactions' times. last is the greatest id
// of an entity or transaction. The caller ends it with Close.
func Start(c *catalog.Catalog, syncChunks func() error, now func() time.Time, last int64) *Queue {
	q := newQueue(c)
	q.syncChunks, q.now, q.next = syncChunks, now, last+1
	go q.run()
	return q
}

func newQueue(c *catalog.Catalog) *Queue {
	q := &Queue{catalog: c, requests: make(chan *request, maxGroup), stop: make(chan struct{}), done: make(chan struct{})}
	q.line.stop, q.line.begun = q.stop, make(chan struct{})
	return q
}

// Close stops the queue after finishing the queued writes; later ones get ErrClosed. It
// may be called once.
func (q *Queue) Close() {
	close(q.stop)
	<-q.done
	q.line.mu.Lock()
	defer q.line.mu.Unlock()
	q.release()
}

// Commit queues a write and waits until it is durable or refused. It returns
// the transaction's id, zero when there was nothing to write. When ctx ends
// before the write's turn comes, it returns ctx's error and nothing is written;
// after that it waits, so that the caller knows. A write that is not local waits in the line first.
func (q *Queue) Commit(ctx context.Context, w Write) (int64, error) {
	if w.Local {
		return q.commitAdmitted(ctx, w)
	}
	t := q.FindTurn(TurnOf(ctx))
	if t != nil {
		revision, err := t.Commit(ctx, w)
		if !errors.Is(err, ErrLate) {
			return revision, err
		}
	}
	if err := CheckOwner(ctx); err != nil {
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

func (q *Queue) commitAdmitted(ctx context.Context, w Write) (int64, error) {
	r := &request{Write: w, ctx: ctx, run: q.RunOf(ctx)}
	if r.run != nil {
		defer r.run.settle(r)
	}
	return q.commit(r)
}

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
	if q.holder != nil && needsNoTurn && r.run == nil { // the write before it may be waiting for its caller's turn
		q.proposeAll([]*request{r})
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
		if !r.decided.Swap(true) {
			return 0, errWaiting(r.ctx)
		}
	}
	// From here on the write happens or not, whether ctx ends or not, and the
	// caller must learn which: a commit takes milliseconds.
	select {
	case <-r.finished:
	case <-q.done:
		select {
		case <-r.finished:
		default:
			return 0, ErrClosed
		}
	}
	return r.revision, r.err
}

func (q *Queue) run() {
	defer close(q.done)
	for {
		select {
		case r := <-q.requests:
			// Callers whose write was just committed may submit another right away; let
			// them share the flush.
			runtime.Gosched()
			q.commitGroup(q.divert(q.gather(r)))
		case begun := <-q.waitlist.begun:
			q.commitGroup(q.divert(q.gather()))
			q.runAttempt(begun)
		case <-q.stop:
			q.drain()
			q.closeWaitlist()
			return
		}
		q.beginAttempt()
	}
}

// gather adds the queued writes to a group.
func (q *Queue) gather(group ...*request) []*request {
	for len(group) < maxGroup {
		select {
		case r := <-q.requests:
			group = append(group, r)
		default:
			return group
		}
	}
	return group
}

// drain commits the writes that were queued before the close.
func (q *Queue) drain() {
	for {
		select {
		case r := <-q.requests:
			q.commitGroup(q.gather(r))
		default:
			return
		}
	}
}

// ErrClosed is the error of a write that came after the queue's end.
var ErrClosed = errors.New("the database is closed")

// ErrHeld is the error of a write while writes are held.
var ErrHeld = errors.New("writes to the database are on hold; try again when they are released")

// commitGroup writes a group durably and tells each caller the outcome of its
// write.
func (q *Queue) commitGroup(group []*request) {
	if q.holder != nil {
		q.proposeAll(group)
		return
	}
	pending := slices.DeleteFunc(q.runAlone(group), q.refuses)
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
	if q.retry(pending, err) {
		return
	}
	if upstream, ok := errors.AsType[*UpstreamError](err); ok {
		for _, r := range pending {
			r.fail(upstream.Of(r.err))
		}
		return
	}
	if len(pending) == 1 && !(pending[0].Frees && errors.Is(err, catalog.ErrFull)) {
		pending[0].fail(err)
		return
	}
	// Something in the group can't be applied. Alone, each write succeeds or
	// fails for its own reasons.
	for i, r := range pending {
		err := q.applyAlone(r)
		if q.retry(pending[i:], err) {
			return
		}
		if err != nil {
			r.fail(err)
			continue
		}
		finish([]*request{r})
	}
}

func (q *Queue) applyAlone(r *request) error {
	apply := func() error { return q.apply([]*request{r}) }
	if r.Frees && q.WithReserve != nil {
		return q.WithReserve(apply)
	}
	return apply()
}

// refuses ends a write whose turn has come, if its caller has given up or writes are held, and reports whether it did.
func (q *Queue) refuses(r *request) bool {
	switch err := r.ctx.Err(); {
	case r.decided.Swap(true): // its caller has returned
	case !r.always && q.Held():
		r.fail(ErrHeld)
	case err != nil:
		r.fail(err)
	default:
		return false
	}
	return true
}

// beginFlush begins to make the chunks that a group publishes durable. The disk does that while the
// rows are prepared, and their commit waits for it.
func (q *Queue) beginFlush(group []*request) (wait func()) {
	if q.carries(group) {
		return func() {}
	}
	flushed, needed := sync.OnceValue(q.syncChunks), false
	for _, r := range group {
		if r.Chunks {
			r.flushed, needed = flushed, true
		}
	}
	if !needed {
		return func() {}
	}
	wait = func() { _ = flushed() } // awaitFlush has the error
	go wait()
	runtime.Gosched() // the disk takes longer, so it starts first
	return wait
}

// mostCarried is how many bytes of records a commit carries. Beyond that, writing them twice costs more than a fast disk's flush.
const mostCarried = 16 << 10

// carries reports whether a group's commit is to carry its records, in place of their flush.
// With an upstream it never does: the records must be safe before that gets the commit.
func (q *Queue) carries(group []*request) bool {
	var bytes int64
	for _, r := range group {
		if r.Chunks {
			bytes += cmp.Or(r.RecordBytes, mostCarried)
		}
	}
	return bytes < mostCarried && q.catalog.HasFastCommits() && !q.HasUpstream()
}

// awaitFlush returns nil once the chunks that a group publishes are durable.
func awaitFlush(group []*request) error {
	for _, r := range group {
		if r.flushed != nil {
			return r.flushed() // which they all share
		}
	}
	return nil
}

// write runs a group in one SQLite transaction. Refused writes get their error here; an
// error returned means that nothing of the group was written here. appended reports
// whether the upstream has the group anyway.
func (q *Queue) write(group []*request) (appended bool, err error) {
	next := q.next
	err = q.catalog.Write(context.Background(), func(tx *catalog.Tx) (err error) {
		var before catalog.Position
		if q.HasUpstream() {
			if before, err = tx.Position(); err != nil {
				return err
			}
		}
		now, judged := q.now(), false
		for _, r := range group {
			r.revision, r.err = 0, nil
			if r.Chunks && r.flushed == nil {
				tx.SkipFlush()
			}
			p := &Plan{tx: tx, next: next}
			bytes, changes := tx.AddedBytes(), tx.Changes()
			if err := q.plan(p, &r.Write); err != nil {
				if !tree.Refused(err) || tx.Changes() != changes { // only a rollback takes back what it wrote
					return err
				}
				r.err, judged = err, judged || !r.Local
				continue
			}
			if p.replayed != 0 {
				r.revision, next = p.replayed, p.next
				continue
			}
			p.stamp(r.ctx)
			at := cmp.Or(p.time, now)
			if r.run != nil {
				if err := r.run.sign(r, p, tx.AddedBytes()-bytes); err != nil {
					return err
				}
				at = cmp.Or(r.run.time, now)
			}
			if len(p.facts) == 0 {
				judged = judged || !r.Local
				continue
			}
			p.noteAuthor(r.ctx)
			t := p.transaction(at)
			if err := tx.Apply(t); err != nil {
				return err
			}
			r.revision, next = t.ID, p.next
		}
		if next != q.next && q.CheckFence != nil {
			if err := q.CheckFence(); err != nil {
				return err
			}
		}
		if err := awaitFlush(group); err != nil {
			return err
		}
		if q.HasUpstream() {
			appended, err = q.appendUpstream(tx, group, before, judged)
		}
		return err
	})
	if err == nil {
		q.next = next
	}
	return appended, err
}

func (r *request) fail(err error) {
	r.revision, r.err = 0, err
	close(r.finished)
}

func finish(group []*request) {
	for _, r := range group {
		close(r.finished)
	}
}

// Hold makes every later write fail with ErrHeld until release is called. It
// returns when all earlier ones are done. Several holds may overlap; release
// may be called more than once.
func (q *Queue) Hold(ctx context.Context) (release func(), err error) {
	q.mu.Lock()
	q.holds++
	q.mu.Unlock()
	release = sync.OnceFunc(func() {
		q.mu.Lock()
		q.holds--
		q.mu.Unlock()
	})
	barrier := &request{ctx: ctx, Write: Write{Local: true, Plan: func(*Plan) error { return nil }}, always: true}
	if _, err := q.commit(barrier); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// Held reports whether writes are held.
func (q *Queue) Held() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.holds > 0
}

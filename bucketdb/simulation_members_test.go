package bucketdb

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/bucketdb/internal/lease"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// process is a push, pull, GC or session under way.
type process struct {
	id     int
	kind   string
	of     *member // nil for one that has no replica
	dead   chan struct{}
	cancel context.CancelFunc

	// The world's mutex guards these.
	killed   bool
	doubtful bool // a write or read of the log failed
	done     bool
	err      error

	began   *memoryTables // the replica's
	length  int           // of the log, when it began
	rate    float64       // of faults
	stalled int           // the step until which its calls wait
	at      int64         // the revision to stop at, or zero
	gc      *GCOptions
	report  *GCReport
}

// member is the owner of a replica.
type member struct {
	db     *memoryDB
	seen   *memoryTables // when they were last checked
	saved  *memoryDB     // an earlier copy, or nil
	skew   time.Duration
	worker *process
	// session is the live database that the worker has open, if any.
	session *session
}

// use gives a member another file.
func (m *member) use(db *memoryDB) { m.db, m.seen = db, db.tables() }

// start runs a function as a process, whose calls wait at gates.
func (w *world) start(kind string, m *member, run func(context.Context, objectstore.Store, *process) error) *process {
	ctx, cancel := context.WithCancel(context.Background())
	w.last++
	p := &process{id: w.last, kind: kind, of: m, dead: make(chan struct{}), cancel: cancel, length: len(w.oracle.batches)}
	if !w.quiet { // at the full rate, few that take many calls come to an end
		p.rate = w.rate * []float64{0, 0.1, 0.3, 1}[w.draw(4)]
	}
	if m != nil {
		m.worker, p.began = p, m.db.tables()
		m.db.gate = func(ctx context.Context, what string) error {
			f, err := w.gate(ctx, p, what)
			if f == isFull {
				err = errFull
			}
			return err
		}
	}
	w.processes = append(w.processes, p)
	w.tell("%d: %s", p.id, kind)
	if m != nil {
		w.tell("of member %d at %+v", slices.Index(w.members, m), p.began.at)
	}
	go func() {
		err := run(ctx, w.decrypted(&gated{w.raw, w, p}), p)
		cancel()
		w.mu.Lock()
		defer w.mu.Unlock()
		p.done, p.err = true, err
	}()
	return p
}

// source returns a process's own random source for names.
func (w *world) source() io.Reader {
	var key [32]byte
	_, _ = w.names.Read(key[:]) // it never fails
	return rand.NewChaCha8(key)
}

func (w *world) pushOptions(m *member) *PushOptions {
	return &PushOptions{
		Workers: 1 + w.draw(2), maxChunksPerBatch: 1 + w.draw(6), packSize: 1 + w.draw(600), maxEmbeddedPack: 200*w.draw(3) - 1,
		maxForgetDeltaBytes: []int{0, 0, 200, 1}[w.draw(4)], random: w.source(), bundleSizes: []int64{3, 9}, Problem: w.problemOf(m), Now: w.clock(m.skew),
	}
}

func (w *world) pullOptions(m *member) *PullOptions {
	return &PullOptions{
		Workers: 1 + w.draw(3), maxBatchesPerCommit: int64(w.draw(4)), maxBytesPerCommit: int64(w.draw(2) * w.draw(200)), bundleSizes: []int64{3, 9}, Problem: w.problemOf(m),
	}
}

func (w *world) push(m *member) *process {
	o, audits := w.pushOptions(m), w.draw(2) == 0
	if !w.quiet && w.draw(8) == 0 {
		o.At = max(0, m.db.at.Transaction-int64(w.draw(6)))
		w.tell("at %d", o.At)
	}
	started := w.start("push", m, func(ctx context.Context, store objectstore.Store, _ *process) error {
		p := newPusher(m.db, o.normalize())
		p.needsAudit = audits
		err := p.run(ctx, store)
		return cmp.Or(p.auditErr, err)
	})
	started.at = o.At
	return started
}

func (w *world) pull(m *member) *process {
	o := w.pullOptions(m)
	if !w.quiet && w.draw(5) == 0 {
		o.At = m.db.at.Transaction + int64(w.draw(10))
		w.tell("at %d", o.At)
	}
	started := w.start("pull", m, func(ctx context.Context, store objectstore.Store, _ *process) error {
		p := newPuller(m.db, o.normalize())
		p.isCloning = !m.db.cloned
		return p.run(ctx, store)
	})
	started.at = o.At
	return started
}

func (w *world) gcOptions() GCOptions {
	o := GCOptions{
		Grace: time.Duration(1+w.draw(36)) * time.Hour, Workers: 1 + w.draw(3), packSize: 1 << w.draw(13),
		bundleSizes: []int64{3 << (2 * w.draw(3))}, Problem: w.problemOf(nil), Now: w.clock(0),
	}
	if w.draw(2) == 0 || w.quiet {
		o.Grace = -1
	}
	if w.mayTrim() {
		o.KeepTombstones = o.Grace
	}
	return o
}

// collect starts a GC in a process that has no replica.
func (w *world) collect(o GCOptions) *process {
	o.random = w.source()
	w.tell("grace %v, dry %v", o.Grace, o.DryRun)
	started := w.start("gc", nil, func(ctx context.Context, store objectstore.Store, p *process) (err error) {
		if p.report, err = GC(ctx, store, &o); !o.DryRun {
			w.count("packs deleted", int(p.report.Packs))
		}
		return err
	})
	started.gc = &o
	return started
}

// mostCalls is more than any process needs that runs without faults.
const mostCalls = 5000

// collectAsPlanned runs a dry run and a GC, with nothing in between.
func (w *world) collectAsPlanned() {
	var reports []GCReport
	o := w.gcOptions()
	for _, o.DryRun = range []bool{true, false} {
		p := w.collect(o)
		p.rate = 0
		w.hurry(p, mostCalls)
		// A GC that appends must first wait out the lease of a writer that cannot go on.
		for began := time.Now(); !p.done && time.Since(began) < 2*lease.Term; {
			w.sleep(100 * time.Millisecond)
			w.hurry(p, mostCalls)
		}
		if !p.done {
			w.fail("stuck: a GC does not come to an end")
		}
		reports = append(reports, *p.report)
	}
	if reports[0] != reports[1] {
		w.fail("dry run: it said %+v, and the GC did %+v", reports[0], reports[1])
	}
	w.count("dry runs compared", 1)
}

// problemOf returns what records an error that a process of a member worked around. A GC has no member.
func (w *world) problemOf(m *member) func(error) {
	return func(err error) {
		if errors.Is(err, errForgetUndone) {
			w.count("forgets undone", 1)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if isFalseAlarm(err) && (m == nil || !w.oracle.mayLackProof(m.db.tables(), err)) {
			w.violation = "told: " + err.Error()
		}
	}
}

// isFalseAlarm reports whether an error is never true of a replica that is open: nobody damages
// the store, or writes past the bucket.
func isFalseAlarm(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, ErrDiverged) || errors.Is(err, errUnbatchedChanges)
}

func (w *world) kill(p *process) {
	if p.killed {
		return // it has not woken up since
	}
	w.tell("%d: killed", p.id)
	w.count("kills of a "+p.kind, 1)
	w.mu.Lock()
	defer w.mu.Unlock()
	p.killed = true
	p.cancel()
	close(p.dead)
}

// outcome returns an error for the trace. After a kill, any of several calls may be the first to fail.
func (p *process) outcome(err error) error {
	if err != nil && p.killed {
		return errKilled
	}
	return err
}

// reap collects finished processes and verifies their results.
func (w *world) reap() {
	left := w.processes[:0]
	for _, p := range w.processes {
		if !p.done {
			left = append(left, p)
			continue
		}
		w.tell("%d: %s ended: %v", p.id, p.kind, p.outcome(p.err))
		if p.of != nil {
			p.of.worker, p.of.session, p.of.db.gate = nil, nil, nil
		}
		if !p.killed {
			w.judge(p)
		}
	}
	w.processes = left
}

// session is a live database opened by a member of a world. It runs the real code of [Open]
// and package commit between its callers and the bucket; the tables and the committing
// goroutine are in-memory fakes.
type session struct {
	*memoryDB
	p    *process // of a world
	live *liveUpstream

	asks    chan *ask
	stop    chan struct{} // ends the goroutine that commits
	closed  chan struct{} // ends the session
	closing bool          // set once the driver closes it

	tx *memoryDB // the tables as seen by the current commit
}

// ask is a request to a session, and its answer. It is a write or, if it has no label, a
// request to fetch other writers' changes.
type ask struct {
	change
	s      *session
	expect int64 // the last revision of the key, or -1 for any

	length int  // of the log at the beginning
	calm   bool // faults have stopped

	release  func() // its upload
	done     chan struct{}
	never    bool // it is not in the log, and never will be
	idle     bool // there was nothing to forget
	revision int64
	err      error
}

var (
	errStale = errors.New("another write of the key came before")
	errFull  = errors.New("the disk is full")
)

func newSession(db *memoryDB, o *LiveOptions) *session {
	s := &session{memoryDB: db, asks: make(chan *ask, 1000), stop: make(chan struct{}), closed: make(chan struct{})}
	s.live = newLive(s, o)
	return s
}

// open opens a member's replica as a live database.
func (w *world) open(m *member) {
	o := (&LiveOptions{Problem: w.problemOf(m), Now: w.clock(m.skew), bundleSizes: []int64{3, 9}}).normalize()
	s := newSession(m.db, &o)
	s.live.pushOptions, s.live.pullOptions = w.pushOptions(m).normalize(), w.pullOptions(m).normalize()
	s.live.pushOptions.compressor = w.compressor
	w.start("live", m, func(ctx context.Context, store objectstore.Store, p *process) error {
		s.p = p
		var queue, polls sync.WaitGroup
		queue.Go(s.serve)
		defer queue.Wait()
		defer close(s.stop)
		if err := s.live.attach(ctx, store); err != nil {
			return err
		}
		again := s.live.bucket.ShouldRetry
		s.live.bucket.ShouldRetry = func(waits context.Context, attempt int) bool {
			waits, cancel := context.WithCancel(waits)
			defer cancel()
			defer context.AfterFunc(ctx, cancel)() // the process was killed
			return again(waits, attempt)
		}
		w.mu.Lock()
		m.session = s
		w.mu.Unlock()
		polling, stop := context.WithCancel(context.WithValue(ctx, taskKey{}, "poll"))
		polls.Go(func() { s.live.poll(polling) })
		select {
		case <-s.closed:
		case <-ctx.Done():
		}
		stop()
		polls.Wait()
		s.live.saveBookmark(context.Background(), s.live.follower.lastBatch.Load(), check.Inventory{})
		return nil
	})
}

// Attach implements committing.
func (s *session) Attach(context.Context, commit.Upstream, payload.Uploader) error { return nil }

// Borrow implements committing.
func (s *session) Borrow(int64) func() { return func() {} }

func (s *session) withinTx(*catalog.Tx) database { return s.tx }

func (s *session) forFollower() database { return s.memoryDB }

// serve commits requests, like the queue in package commit.
func (s *session) serve() {
	for {
		select {
		case a := <-s.asks:
			s.group(a)
		case <-s.stop:
			for len(s.asks) > 0 {
				s.group(<-s.asks)
			}
			return
		}
	}
}

// group answers a request, and those that wait behind it.
func (s *session) group(first *ask) {
	ctx := context.Background()
	var writes []*ask
	for a := first; a != nil; a = s.nextAsk() {
		if a.label == "" {
			a.err = s.live.CatchUp(ctx)
		} else {
			a.release, a.err = s.upload(a)
		}
		if a.release == nil {
			close(a.done)
		} else {
			writes = append(writes, a)
		}
	}
	if len(writes) == 0 {
		return
	}
	err := commit.ErrUpstreamAhead
	for errors.Is(err, commit.ErrUpstreamAhead) {
		err = s.attempt(ctx, writes)
	}
	upstream, ofBucket := errors.AsType[*commit.UpstreamError](err)
	for _, a := range writes {
		switch {
		case ofBucket:
			a.revision, a.err = 0, upstream.ForWrite(a.err)
		case err != nil:
			a.revision, a.err = 0, err
		}
		a.release()
		close(a.done)
	}
}

func (s *session) nextAsk() *ask {
	if len(s.asks) == 0 {
		return nil
	}
	return <-s.asks
}

// upload sends the chunks of a write that the file lacks.
func (s *session) upload(a *ask) (release func(), err error) {
	var chunks []payload.NewChunk
	for _, data := range slices.CompactFunc(slices.Clone(a.chunks), bytes.Equal) {
		c := payload.NewChunk{Digest: digest.Of(data), Size: int64(len(data)), Read: func(to []byte) error {
			copy(to, data)
			return nil
		}}
		if !slices.ContainsFunc(s.tables().chunks, func(there replica.Chunk) bool { return there.Digest == c.Digest }) {
			chunks = append(chunks, c)
		}
	}
	return s.live.uploader.Upload(context.Background(), chunks)
}

func (s *session) attempt(ctx context.Context, group []*ask) error {
	attempt, err := s.live.Begin(ctx)
	if err != nil {
		return err
	}
	defer attempt.End()
	appended, err := s.write(attempt, group)
	if err == nil || !appended {
		return err
	}
	if err := attempt.Recover(); err != nil {
		return &commit.UpstreamError{Err: err, IsStored: true}
	}
	return nil
}

// write runs a group in one transaction.
func (s *session) write(attempt commit.Attempt, group []*ask) (appended bool, err error) {
	s.tx = s.memoryDB.clone()
	judged := false
	for _, a := range group {
		a.revision, a.err = s.tx.plan(a)
		judged = judged || a.err != nil
	}
	if s.tx.at != s.at || judged {
		appended, err = attempt.Append(nil, commit.Group{Before: s.at, After: s.tx.at, WaitedBeforeBegin: true})
		if err != nil {
			return appended, &commit.UpstreamError{Err: err}
		}
	}
	if err := s.gate(context.Background(), "commit"); err != nil {
		return appended, err
	}
	s.take(s.tx)
	return appended, s.gate(context.Background(), "committed")
}

// take replaces the tables by those of a transaction.
func (d *memoryDB) take(tx *memoryDB) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.memoryTables = tx.memoryTables
}

// plan performs or refuses a write.
func (d *memoryDB) plan(a *ask) (revision int64, err error) {
	if a.expect >= 0 && d.commit.latest(a.key) != a.expect {
		return 0, errStale
	}
	a.time = a.time.Add(1) // another attempt is another commit
	if a.idle = !d.write(&a.change); a.idle {
		return 0, nil
	}
	return d.at.Transaction, nil
}

// cluster is live databases with real files on one bucket, in simulated time.
type cluster struct {
	t      *testing.T
	store  objectstore.Store
	faulty atomic.Bool
	files  atomic.Uint64

	mu     sync.Mutex
	random *rand.Rand
}

func newCluster(t *testing.T, seed uint64) *cluster {
	return &cluster{t: t, store: memory.New(nil), random: rand.New(rand.NewPCG(seed, 0))}
}

func (c *cluster) draw(n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.random.IntN(n)
}

// network is one machine's way to the bucket. A read takes two thirds of a write's round trip.
type network struct {
	objectstore.Store
	cluster *cluster
	trip    time.Duration
	perByte time.Duration
	down    atomic.Bool
	stalls  atomic.Bool // the next request gets no answer

	reads, writes atomic.Int64 // a listing costs as much as a write
}

func (c *cluster) network(trip time.Duration) *network {
	return &network{Store: c.store, cluster: c, trip: trip}
}

// travel waits for one direction of a request, which may get lost or stall.
func (n *network) travel(ctx context.Context, trip time.Duration) error {
	c := n.cluster
	delay, fate := trip*3/8+time.Duration(c.draw(int(trip/4)+1)), -1
	if c.faulty.Load() {
		fate = c.draw(100)
	}
	if fate == 0 {
		delay += time.Duration(c.draw(8000)) * time.Millisecond
	}
	if n.stalls.Swap(false) {
		delay = time.Hour
	}
	err := clock.Sleep(ctx, delay)
	if err == nil && (n.down.Load() || fate > 95) {
		err = objectstore.Transient(errCut, 0)
	}
	return err
}

func (n *network) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, o *objectstore.PutOptions) (*objectstore.PutResult, error) {
	n.writes.Add(1)
	wait(time.Duration(body.Size()) * n.perByte)
	if err := n.travel(ctx, n.trip); err != nil {
		return nil, err
	}
	result, err := n.Store.Put(ctx, path, body, o)
	if lost := n.travel(ctx, n.trip); lost != nil {
		return nil, lost
	}
	return result, err
}

func (n *network) Get(ctx context.Context, path objectstore.Path, o *objectstore.GetOptions) (*objectstore.GetResult, error) {
	n.reads.Add(1)
	if err := n.travel(ctx, n.trip*2/3); err != nil {
		return nil, err
	}
	result, err := n.Store.Get(ctx, path, o)
	if lost := n.travel(ctx, n.trip*2/3); lost != nil {
		return nil, lost
	}
	return result, err
}

func (n *network) List(ctx context.Context, o *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		n.writes.Add(1)
		if err := n.travel(ctx, n.trip*4/3); err != nil {
			yield(objectstore.ObjectMeta{}, err)
			return
		}
		n.Store.List(ctx, o)(yield)
	}
}

// s3Trip is about that of a write to S3.
const s3Trip = 45 * time.Millisecond

type server struct {
	*DB
	network *network
}

// start opens a machine as replicate does.
func (c *cluster) start(trip time.Duration, options LiveOptions) server {
	c.t.Helper()
	if options.Keep == 0 {
		options.Keep = KeepRead
	}
	options.Sleep, options.Timeout, options.hasFixedInterval = clock.Sleep, silence.RequestLimit, true
	n := c.network(trip)
	return server{openLive(c.t, n, &options), n}
}

// upload stores new content under a new name.
func (m server) upload(size int) error {
	n := m.network.cluster.files.Add(1)
	return errOf(m.Tree().WriteFile(fmt.Sprint("upload", n), noise.Bytes(n, size), nil))
}

// nextNumber counts a file up in an exclusive transaction that takes some time.
func (m server) nextNumber(work time.Duration) (int, error) {
	b := m.Tree().NewBatch(&stardust.BatchOptions{Exclusive: true})
	defer b.Close()
	number, err := countUp(b, work)
	if err == nil {
		_, err = b.Commit()
	}
	return number, err
}

func countUp(b *stardust.Batch, work time.Duration) (int, error) {
	text, err := b.ReadFile("number")
	if err != nil && !errors.Is(err, stardust.StatusNotFound) {
		return 0, err
	}
	wait(work)
	number, _ := strconv.Atoi(string(text))
	return number + 1, b.WriteFile("number", fmt.Append(nil, number+1), nil)
}

// repeat has some callers call fn without a pause. stop returns how long each call took.
func (c *cluster) repeat(callers int, fn func() error) (stop func() []time.Duration) {
	var stopped atomic.Bool
	var work sync.WaitGroup
	var times []time.Duration
	for range callers {
		work.Go(func() {
			for began := time.Now(); !stopped.Load() && !c.t.Failed() && time.Since(began) < 5*time.Minute; {
				took := c.time(fn)
				c.mu.Lock()
				times = append(times, took)
				c.mu.Unlock()
			}
		})
	}
	return func() []time.Duration {
		stopped.Store(true)
		work.Wait()
		return times
	}
}

// time returns the simulated time of a call, which must succeed.
func (c *cluster) time(fn func() error) time.Duration {
	c.t.Helper()
	began := time.Now()
	if err := fn(); err != nil {
		c.t.Error(err)
	}
	return time.Since(began)
}

func (c *cluster) within(bound time.Duration, what string, fn func() error) {
	c.t.Helper()
	took := c.time(fn)
	c.t.Logf("%s: %v", what, took.Round(time.Millisecond))
	if took > bound {
		c.t.Errorf("%s took %v, more than %v", what, took, bound)
	}
}

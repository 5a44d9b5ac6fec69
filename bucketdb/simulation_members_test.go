package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stardustdb/stardust/objectstore"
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
		Workers: 1 + w.draw(2), batchChunks: 1 + w.draw(6), packSize: 1 + w.draw(600), inBatch: 200*w.draw(3) - 1,
		differenceBytes: []int{0, 0, 200, 1}[w.draw(4)], random: w.source(), sizes: []int64{3, 9}, Problem: w.problemOf(m), Now: w.clock(m.skew),
	}
}

func (w *world) pullOptions(m *member) *PullOptions {
	return &PullOptions{
		Workers: 1 + w.draw(3), groupBatches: int64(w.draw(4)), stepBytes: int64(w.draw(2) * w.draw(200)), sizes: []int64{3, 9}, Problem: w.problemOf(m),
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
		p.audits = audits
		err := p.run(ctx, store)
		return cmp.Or(p.damaged, err)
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
		p.cloning = !m.db.cloned
		return p.run(ctx, store)
	})
	started.at = o.At
	return started
}

func (w *world) gcOptions() GCOptions {
	o := GCOptions{
		Grace: time.Duration(1+w.draw(36)) * time.Hour, Workers: 1 + w.draw(3), packSize: 1 << w.draw(13),
		sizes: []int64{3 << (2 * w.draw(3))}, Problem: w.problemOf(nil), Now: w.clock(0),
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
		if w.hurry(p, mostCalls); !p.done {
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
		if errors.Is(err, errUndone) {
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
	return errors.Is(err, ErrDamaged) || errors.Is(err, ErrDiverged) || errors.Is(err, errBetween)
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

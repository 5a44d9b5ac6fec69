package bucketdb

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// process is a push or pull under way.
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

	began  replica.Position // the replica's
	length int              // of the log, when it began
	calm   bool             // no fault was injected while it ran
}

// member is the owner of a replica.
type member struct {
	db     *memoryDB
	saved  *memoryDB // an earlier copy, or nil
	skew   time.Duration
	worker *process
	// session is the live database that the worker has open, if any.
	session *session
}

// start runs a function as a process, whose calls wait at gates.
func (w *world) start(kind string, m *member, run func(context.Context, objectstore.Store, *process) error) {
	ctx, cancel := context.WithCancel(context.Background())
	w.last++
	p := &process{id: w.last, kind: kind, of: m, dead: make(chan struct{}), cancel: cancel, length: len(w.oracle.bytes), calm: w.quiet}
	if m != nil {
		m.worker, p.began = p, m.db.at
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
	go func() {
		err := run(ctx, &gated{w.inner, w, p}, p)
		cancel()
		w.mu.Lock()
		defer w.mu.Unlock()
		p.done, p.err = true, err
	}()
}

// source returns a process's random source for names. In a live world processes may run
// concurrently, so each needs its own.
func (w *world) source() io.Reader {
	if !w.live {
		return w.names
	}
	var key [32]byte
	_, _ = w.names.Read(key[:]) // it never fails
	return rand.NewChaCha8(key)
}

func (w *world) push(m *member) {
	o := &PushOptions{
		Workers: 1 + w.draw(2), batchChunks: 1 + w.draw(6), packSize: 1 + w.draw(600), inBatch: 200*w.draw(3) - 1, random: w.source(), sizes: []int64{3, 9}, Problem: w.problem,
		Now: w.clock(m.skew),
	}
	w.start("push", m, func(ctx context.Context, store objectstore.Store, _ *process) error {
		p := &pusher{db: m.db, options: o.normalize(), report: new(Report)}
		return p.run(ctx, store)
	})
}

func (w *world) pull(m *member) {
	o := &PullOptions{Workers: 1 + w.draw(3), sizes: []int64{3, 9}, Problem: w.problem}
	if !w.quiet && w.draw(4) == 0 {
		o.At = m.db.at.Transaction + int64(w.draw(6))
	}
	kind := "pull"
	if o.At != 0 {
		kind = "pull at"
	}
	w.start(kind, m, func(ctx context.Context, store objectstore.Store, _ *process) error {
		p := &puller{db: m.db, options: o.normalize(), report: new(Report), cloning: !m.db.cloned}
		err := p.run(ctx, store)
		if p.whole {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.restored++
		}
		return err
	})
}

// collect starts a GC in a process that has no replica.
func (w *world) collect() {
	o := &GCOptions{
		Grace: time.Duration(w.draw(48)-12) * time.Hour, Workers: 1 + w.draw(3), DryRun: !w.quiet && w.draw(8) == 0,
		sizes: []int64{3, 9}, random: w.source(), Problem: w.problem, Now: w.clock(0),
	}
	if o.Grace == 0 || w.quiet {
		o.Grace = -1
	}
	w.start("gc", nil, func(ctx context.Context, store objectstore.Store, _ *process) error {
		report, err := GC(ctx, store, o)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.collected += int(report.Packs)
		return err
	})
}

// problem records an error that a process worked around.
func (w *world) problem(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if errors.Is(err, ErrDamaged) {
		w.violation = "bundle: " + err.Error()
	}
}

func (w *world) kill(p *process) {
	if p.killed {
		return // it has not woken up since
	}
	w.tell("%d: killed", p.id)
	w.mu.Lock()
	defer w.mu.Unlock()
	p.killed = true
	p.cancel()
	close(p.dead)
}

// reap collects finished processes and verifies their results.
func (w *world) reap() {
	left := w.processes[:0]
	for _, p := range w.processes {
		if !p.done {
			left = append(left, p)
			continue
		}
		w.tell("%d: %s ended: %v", p.id, p.kind, p.err)
		if p.of != nil {
			p.of.worker, p.of.session, p.of.db.gate = nil, nil, nil
		}
		if !p.killed {
			w.judge(p)
		}
	}
	w.processes = left
}

// judge verifies the result that a process reported.
func (w *world) judge(p *process) {
	err, all := p.err, w.oracle.db
	var db *memoryDB
	if p.of != nil {
		db = p.of.db
	}
	switch {
	case err == nil && p.kind == "push":
		// What the replica had when the push began is in the log.
		if !reaches(all.at, p.began) || !w.agree(p.of.db, p.began) {
			w.fail("acknowledged: a push of %+v succeeded, and the log is at %+v, or has something else", p.began, all.at)
		}
		w.acknowledged++
	case err == nil && (p.kind == "pull" || p.kind == "pull at"):
		for i, end := range w.oracle.ends[:p.length] {
			if i > 0 && withoutChunks(end) == withoutChunks(w.oracle.ends[i-1]) || withoutChunks(end) == (replica.Position{}) {
				continue // its chunks may be abandoned
			}
			if p.kind == "pull" && !reaches(db.at, end) || reaches(db.at, end) && !w.agree(db, end) {
				w.fail("equal: after a pull the replica is at %+v, and batch %d at %+v", db.at, i+1, end)
			}
		}
	case err == nil:
	case errors.Is(err, ErrDiverged):
		if db.has(all) || all.has(db) {
			w.fail("told: a %s said that two have diverged which have not: %v", p.kind, err)
		}
		p.of.db = w.empty() // as its owner eventually would
	case errors.Is(err, ErrBehind):
		if db.has(all) {
			w.fail("told: a %s was told to pull, and there is nothing: %v", p.kind, err)
		}
	case errors.Is(err, ErrUnknown):
		if !p.doubtful {
			w.fail("told: a %s does not know what it could: %v", p.kind, err)
		}
		w.unknown++
	case errors.Is(err, stardust.StatusNotFound), errors.Is(err, stardust.StatusConflict):
		// a revision that does not exist or has already been passed
	case errors.Is(err, errCut), errors.Is(err, context.DeadlineExceeded), errors.Is(err, errFull):
		if p.calm {
			w.fail("a %s failed for no reason: %v", p.kind, err)
		}
	default:
		w.fail("%s: %v", p.kind, err)
	}
	// No part of a failed push may arrive later.
	if p.kind != "gc" && p.err != nil && !errors.Is(p.err, ErrUnknown) {
		w.failed[p] = true
	}
}

// agree reports whether a replica and the log have the same rows at a position.
func (w *world) agree(db *memoryDB, at replica.Position) bool {
	a, b, c, _ := db.At(context.Background(), at)
	d, e, f, _ := w.oracle.db.At(context.Background(), at)
	return string(a) == string(d) && b == e && c == f
}

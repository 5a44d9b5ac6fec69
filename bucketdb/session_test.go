package bucketdb

import (
	"context"
	"errors"
	"sync"

	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/objectstore"
)

// session is a live database opened by a member of a world. It runs the real code of [Open]
// and package commit between its callers and the bucket; the tables and the committing
// goroutine are in-memory fakes.
type session struct {
	*memoryDB
	p    *process // of a world
	live *live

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
	o := (&LiveOptions{Problem: w.problemOf(m), Now: w.clock(m.skew), sizes: []int64{3, 9}}).normalize()
	s := newSession(m.db, &o)
	s.live.push, s.live.pull = w.pushOptions(m).normalize(), w.pullOptions(m).normalize()
	w.start("live", m, func(ctx context.Context, store objectstore.Store, p *process) error {
		s.p = p
		var queue, polls sync.WaitGroup
		queue.Go(s.serve)
		defer queue.Wait()
		defer close(s.stop)
		if err := s.live.attach(ctx, store); err != nil {
			return err
		}
		again := s.live.bucket.Again
		s.live.bucket.Again = func(waits context.Context, attempt int) bool {
			waits, cancel := context.WithCancel(waits)
			defer cancel()
			defer context.AfterFunc(ctx, cancel)() // the process was killed
			return again(waits, attempt)
		}
		w.mu.Lock()
		m.session = s
		w.mu.Unlock()
		polling, stop := context.WithCancel(ctx)
		polls.Go(func() { s.live.poll(polling) })
		select {
		case <-s.closed:
		case <-ctx.Done():
		}
		stop()
		polls.Wait()
		s.live.bookmark(context.Background(), s.live.shared.Load(), check.Inventory{})
		return nil
	})
}

// Attach implements committing.
func (s *session) Attach(context.Context, commit.Upstream) error { return nil }

// Follow implements committing.
func (s *session) Follow(context.Context) error {
	a := &ask{done: make(chan struct{})}
	s.asks <- a
	<-a.done
	return a.err
}

func (s *session) within(*catalog.Tx) database { return s.tx }

func (s *session) behind(commit.ApplyFunc) database { return s.memoryDB }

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

func (s *session) group(first *ask) {
	if first.label != "" {
		s.live.Turn(nil)
	}
	group := []*ask{first}
	for len(s.asks) > 0 {
		group = append(group, <-s.asks)
	}
	var writes []*ask
	for _, a := range group {
		if a.label != "" {
			writes = append(writes, a)
			continue
		}
		a.err = s.live.Follow(nil)
		close(a.done)
	}
	if len(writes) == 0 {
		return
	}
	err := commit.WithRetry(s.live, func() (bool, error) { return s.write(writes) }, nil)
	upstream, ofBucket := errors.AsType[*commit.UpstreamError](err)
	for _, a := range writes {
		switch {
		case ofBucket:
			a.revision, a.err = 0, upstream.Of(a.err)
		case err != nil:
			a.revision, a.err = 0, err
		}
		close(a.done)
	}
}

// write runs a group in one transaction.
func (s *session) write(group []*ask) (appended bool, err error) {
	s.tx = s.memoryDB.clone()
	judged := false
	for _, a := range group {
		a.revision, a.err = s.tx.plan(a)
		judged = judged || a.err != nil
	}
	if before := s.at; s.tx.at != before || judged {
		if err := s.live.Append(nil, before); err != nil {
			return false, &commit.UpstreamError{Err: err}
		}
		appended = s.tx.at != before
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

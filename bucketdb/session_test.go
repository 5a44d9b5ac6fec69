package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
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
	o := (&LiveOptions{Problem: w.problemOf(m), Now: w.clock(m.skew), sizes: []int64{3, 9}}).normalize()
	s := newSession(m.db, &o)
	s.live.push, s.live.pull = w.pushOptions(m).normalize(), w.pullOptions(m).normalize()
	s.live.push.compressor = w.compressor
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
		polling, stop := context.WithCancel(context.WithValue(ctx, taskKey{}, "poll"))
		polls.Go(func() { s.live.poll(polling) })
		select {
		case <-s.closed:
		case <-ctx.Done():
		}
		stop()
		polls.Wait()
		s.live.bookmark(context.Background(), s.live.follower.last.Load(), check.Inventory{})
		return nil
	})
}

// Attach implements committing.
func (s *session) Attach(context.Context, commit.Upstream, payload.Uploader) error { return nil }

// Borrow implements committing.
func (s *session) Borrow(int64) func() { return func() {} }

func (s *session) within(*catalog.Tx) database { return s.tx }

func (s *session) following() database { return s.memoryDB }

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
			a.revision, a.err = 0, upstream.Of(a.err)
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
		return &commit.UpstreamError{Err: err, Taken: true}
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
		appended, err = attempt.Append(nil, commit.Group{Before: s.at, After: s.tx.at, Early: true})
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

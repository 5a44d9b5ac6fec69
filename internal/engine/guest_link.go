package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/holder"
	"github.com/stardustdb/stardust/internal/status"
)

// A guest of a shared file outlasts its holder.
//
// The problem: a holder may end at any moment. It takes the guest's drafts with it, and perhaps the
// answer to a commit.
//
// Invariants:
//
//   - The guest has a copy of each draft until that ends (guest_drafts.go).
//   - It proposes a write again only when the log shows that the first proposal was not committed.
//   - It reads that log only once there is a new holder, when the old one can commit nothing more.
//
// Steps:
//
//  1. When the connection ends, the guest looks for the next holder, and tries to become it. Then
//     its process opens the file a second time, for writing, and is its own guest. So open files
//     and snapshots go on undisturbed.
//  2. A draft is sent again before it is next used.
//  3. A commit without an answer is looked up by its id, time and facts.

// FindHolder returns once dial has succeeded. It may make this process the holder first.
type FindHolder func(dial func() error) error

// link is a guest's connection to whichever process holds the file. It may be used concurrently.
type link struct {
	dial func() (*holder.Conn[message], error)
	find FindHolder // nil if the guest ends with its holder
	work sync.WaitGroup

	mu     sync.Mutex
	conn   *holder.Conn[message]
	search *search // the one under way, or nil
	closed bool
}

// search is one look for the next holder.
type search struct {
	done chan struct{}
	err  error
}

// lost reports whether an error says that the holder has ended, and another may follow.
func (l *link) lost(err error) bool { return l.find != nil && errors.Is(err, holder.ErrEnded) }

// watch begins a search as soon as a connection ends, so that the file has a holder for commands too.
func (l *link) watch(conn *holder.Conn[message]) {
	l.work.Go(func() {
		<-conn.Done()
		_, _, _ = l.state() // the next write searches again, and reports a failure
	})
}

// state returns the connection, or the search for the next one, which it begins if need be.
func (l *link) state() (*holder.Conn[message], *search, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.find == nil || !l.conn.Ended():
		return l.conn, nil, nil
	case l.closed:
		return nil, nil, commit.ErrClosed
	case l.search == nil:
		l.search = &search{done: make(chan struct{})}
		l.work.Go(l.reconnect)
	}
	return nil, l.search, nil
}

func (l *link) reconnect() {
	var next *holder.Conn[message]
	err := l.find(func() (err error) {
		next, err = l.dial()
		return err
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.search.err = err
	close(l.search.done)
	l.search = nil
	switch {
	case err != nil:
	case l.closed:
		next.Close()
	default:
		l.conn.Close()
		l.conn = next
		l.watch(next)
	}
}

// connect returns the connection to the present holder, and waits for one if there is none.
func (l *link) connect(ctx context.Context) (*holder.Conn[message], error) {
	for {
		conn, search, err := l.state()
		if search == nil {
			return conn, err
		}
		select {
		case <-search.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if search.err != nil {
			return nil, search.err
		}
	}
}

// use calls fn with the connection, and with the next one whenever the holder ends under it.
func (l *link) use(ctx context.Context, fn func(*holder.Conn[message]) error) error {
	for {
		conn, err := l.connect(ctx)
		if err != nil {
			return err
		}
		if err := fn(conn); !l.lost(err) {
			return err
		}
	}
}

// tell sends a message that needs no answer, and means nothing to a later holder.
func (l *link) tell(m *message) {
	l.mu.Lock()
	conn := l.conn
	l.mu.Unlock()
	conn.Call(m).Close()
}

// close ends the connection, and waits for a search that is under way.
func (l *link) close() {
	l.mu.Lock()
	l.closed = true
	l.conn.Close()
	l.mu.Unlock()
	l.work.Wait()
}

// outcome finds out what became of a proposal that got no answer. It returns its revision, or
// holder.ErrEnded if it is to be made again. unique says that no other proposal has its time.
func (g *guest) outcome(ctx context.Context, p *commit.Proposal, unique bool) (int64, error) {
	if len(p.Facts) == 0 { // publishing and forgetting may be done twice
		return 0, holder.ErrEnded
	}
	if _, err := g.link.connect(ctx); err != nil {
		return 0, unknownOutcome(err)
	}
	var same bool
	err := g.engine.Catalog.Read(context.Background(), catalog.Live, func(v *catalog.View) (err error) {
		same, err = p.IsIn(v)
		return err
	})
	switch {
	case err != nil:
		return 0, unknownOutcome(err)
	case !same:
		return 0, holder.ErrEnded
	case !unique:
		return 0, unknownOutcome(errors.New("the log has an equal commit"))
	}
	return p.Next, nil
}

// unknownOutcome has its cause as text alone: a canceled context must not pass for a write that was not made.
func unknownOutcome(cause error) error {
	return &status.Error{
		Status: status.Unavailable, Code: status.CodeUnknownOutcome,
		Message: fmt.Sprintf("the process that held the database has ended, and the outcome of this write is unknown (%v); read before writing it again", cause),
	}
}

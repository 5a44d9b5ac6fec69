package holder

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// acceptRetry is the pause after a failed accept, as when descriptors are short.
const acceptRetry = 100 * time.Millisecond

// Server accepts guests.
type Server struct {
	// Drain, unless it is nil, is called by Shutdown before it disconnects the guests. Set it before that.
	Drain func()
	// GuestsOutlast says that every guest goes on with the next holder. New ones are then admitted during Drain, too.
	GuestsOutlast bool

	withdraw func()
	stop     context.CancelFunc
	work     sync.WaitGroup
	ending   sync.Once

	mu     sync.Mutex
	guests int
	idle   chan struct{} // closed when the guests that are there have left
	full   bool          // no more are admitted
}

// Welcome is called for each guest. It returns the handler of its calls, and what to do after the
// last. After a call of excuse, [Server.Shutdown] does not wait for this guest.
type Welcome[M any] func(excuse func()) (_ Handler[M], leave func())

// Listen accepts the guests of a file that this process writes, from a rank on. readers, unless it is nil, answers
// the calls of those who come by [DialToRead]. Shutdown does not wait for them.
func Listen[M any](file File, admits container.Rank, version int, readers Handler[M], welcome Welcome[M]) (*Server, error) {
	first, address, withdraw, err := listen(file, admits)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &Server{withdraw: withdraw, stop: stop}
	roles := []string{asGuest}
	if readers != nil {
		roles = append(roles, asReader)
	}
	serve := func(conn net.Conn) {
		m := meeting{conn, file, address, version}
		// A stranger gets no proof, and cannot delay a shutdown.
		role, err := m.ask(roles...)
		if err != nil || !s.arrive() {
			return
		}
		depart := sync.OnceFunc(s.depart)
		defer depart()
		if m.answer(asHolder) != nil {
			return
		}
		handle, leave := readers, func() {}
		if role == asReader {
			depart()
		} else {
			handle, leave = welcome(depart)
		}
		defer leave()
		c := newConn[M](conn)
		defer c.Close()
		c.receive(handle)
	}
	s.work.Go(func() { s.accept(ctx, first, serve) })
	s.work.Go(func() {
		second, ok := listenWhenAsked(ctx, file, address)
		if ok {
			s.accept(ctx, second, serve)
		}
	})
	return s, nil
}

// accept serves a socket until ctx ends, and closes it.
func (s *Server) accept(ctx context.Context, listener socket, serve func(net.Conn)) {
	s.work.Go(func() {
		<-ctx.Done()
		listener.close()
	})
	for {
		conn, err := listener.Accept()
		switch {
		case err == nil:
			s.work.Go(func() {
				hangUp := func() { _ = conn.Close() } // nothing is buffered
				defer hangUp()
				defer context.AfterFunc(ctx, hangUp)()
				serve(conn)
			})
		case errors.Is(err, net.ErrClosed), clock.Sleep(ctx, acceptRetry) != nil:
			return
		}
	}
}

func (s *Server) arrive() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.full && !s.GuestsOutlast {
		return false
	}
	if s.guests++; s.guests == 1 {
		s.idle = make(chan struct{})
	}
	return true
}

func (s *Server) depart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.guests--; s.guests == 0 {
		close(s.idle)
	}
}

// Shutdown waits until there are no guests, or disconnects them when ctx ends, and stops the
// server. It may be called again, and concurrently.
func (s *Server) Shutdown(ctx context.Context) {
	for full := false; !full; {
		s.mu.Lock()
		s.full = s.full || s.guests == 0 || ctx.Err() != nil
		idle := s.idle
		full = s.full
		s.mu.Unlock()
		if !full {
			select {
			case <-idle:
			case <-ctx.Done():
			}
		}
	}
	s.ending.Do(func() {
		if s.Drain != nil {
			s.Drain()
		}
		s.withdraw()
		s.stop()
		s.work.Wait()
	})
}

package holder

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/clock"
)

// acceptRetry is the pause after a failed accept, as when descriptors are short.
const acceptRetry = 100 * time.Millisecond

// Server accepts guests.
type Server struct {
	listener net.Listener
	withdraw func()
	stop     context.CancelFunc
	work     sync.WaitGroup
	ending   sync.Once

	mu     sync.Mutex
	guests int
	idle   chan struct{} // closed when the guests that are there have left
	full   bool          // no more are admitted
}

// Listen accepts the guests of a file that this process writes. For each it calls welcome,
// which returns the handler of its calls, and what to do after the last.
func Listen[M any](file File, version int, welcome func() (_ Handler[M], leave func())) (*Server, error) {
	listener, address, withdraw, err := listen(file)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &Server{listener: listener, withdraw: withdraw, stop: stop}
	s.work.Go(func() {
		s.accept(ctx, func(conn net.Conn) {
			m := meeting{conn, file, address, version}
			// A stranger gets no proof, and cannot delay a shutdown.
			if m.ask(asGuest) != nil || !s.arrive() {
				return
			}
			defer s.depart()
			if m.answer(asHolder) != nil {
				return
			}
			handle, leave := welcome()
			defer leave()
			c := newConn[M](conn)
			defer c.Close()
			c.receive(handle)
		})
	})
	return s, nil
}

func (s *Server) accept(ctx context.Context, serve func(net.Conn)) {
	for {
		conn, err := s.listener.Accept()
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
	if s.full {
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
		s.withdraw()
		_ = s.listener.Close() // it only stops listening
		s.stop()
		s.work.Wait()
	})
}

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

// acceptRetry is the pause after a failed accept, for example when file descriptors have run out.
const acceptRetry = 100 * time.Millisecond

// Server accepts the connections of guests in the holder process.
type Server struct {
	// Drain, if not nil, is called by Shutdown before the guests are disconnected. Set Drain before calling
	// Shutdown.
	Drain func()
	// GuestsReconnect is true if every guest will reconnect to the next holder. The server then accepts new guests
	// even during Drain.
	GuestsReconnect bool

	withdrawAnnouncement func()
	stop                 context.CancelFunc
	work                 sync.WaitGroup
	stopOnce             sync.Once

	mu        sync.Mutex
	guests    int
	idle      chan struct{} // closed when the number of guests drops to zero
	isClosing bool          // Shutdown has stopped waiting for guests; new guests are refused unless GuestsReconnect is set
}

// StartSession is called for each new guest. It returns the handler for the guest's calls, and a function to run
// after the last call. Once skipShutdownWait has been called, [Server.Shutdown] does not wait for this guest.
type StartSession[M any] func(skipShutdownWait func()) (_ Handler[M], endSession func())

// Listen starts a server for a database file that this process has open for writing. The server accepts guests
// whose rank is at least admits. readers, if not nil, handles the calls of processes that connect with
// [DialAsReader]. Shutdown does not wait for those processes.
func Listen[M any](file File, admits container.GuestRank, version int, readers Handler[M], startSession StartSession[M]) (*Server, error) {
	first, address, withdraw, err := listen(file, admits)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &Server{withdrawAnnouncement: withdraw, stop: stop}
	roles := []string{roleGuest}
	if readers != nil {
		roles = append(roles, roleReader)
	}
	serve := func(conn net.Conn) {
		m := handshake{conn, file, address, version}
		// Verify the peer first. So an unauthenticated process gets no proof from the holder, and cannot delay a
		// shutdown.
		role, err := m.verifyPeer(roles...)
		if err != nil || !s.addGuest() {
			return
		}
		removeGuest := sync.OnceFunc(s.removeGuest)
		defer removeGuest()
		if m.proveToPeer(roleHolder) != nil {
			return
		}
		handle, endSession := readers, func() {}
		if role == roleReader {
			removeGuest()
		} else {
			handle, endSession = startSession(removeGuest)
		}
		defer endSession()
		c := newConn[M](conn)
		defer c.Close()
		c.receiveLoop(handle)
	}
	s.work.Go(func() { s.accept(ctx, first, serve) })
	s.work.Go(func() {
		second, ok := listenOnRequest(ctx, file, address)
		if ok {
			s.accept(ctx, second, serve)
		}
	})
	return s, nil
}

// accept serves the connections of a listener until ctx ends, and then closes the listener.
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
				hangUp := func() { _ = conn.Close() } // no data is buffered, so the error does not matter
				defer hangUp()
				defer context.AfterFunc(ctx, hangUp)()
				serve(conn)
			})
		case errors.Is(err, net.ErrClosed), clock.Sleep(ctx, acceptRetry) != nil:
			return
		}
	}
}

// addGuest counts a new guest. It reports false if the server is closing and refuses the guest.
func (s *Server) addGuest() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosing && !s.GuestsReconnect {
		return false
	}
	if s.guests++; s.guests == 1 {
		s.idle = make(chan struct{})
	}
	return true
}

func (s *Server) removeGuest() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.guests--; s.guests == 0 {
		close(s.idle)
	}
}

// Shutdown waits until all guests have left or ctx ends, disconnects the remaining guests, and stops the server. It
// may be called again, and concurrently.
func (s *Server) Shutdown(ctx context.Context) {
	for isClosing := false; !isClosing; {
		s.mu.Lock()
		s.isClosing = s.isClosing || s.guests == 0 || ctx.Err() != nil
		idle := s.idle
		isClosing = s.isClosing
		s.mu.Unlock()
		if !isClosing {
			select {
			case <-idle:
			case <-ctx.Done():
			}
		}
	}
	s.stopOnce.Do(func() {
		if s.Drain != nil {
			s.Drain()
		}
		s.withdrawAnnouncement()
		s.stop()
		s.work.Wait()
	})
}

package holder

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/container"
)

// ErrEnded means that the process at the other end has exited, or has closed the connection.
var ErrEnded = errors.New("the other process has ended")

// ErrUnsent means that the connection ended before any byte of a call was written. It wraps ErrEnded.
var ErrUnsent = fmt.Errorf("%w before the call was sent", ErrEnded)

// frame is the unit that is sent over a connection: one message of a call, or a guest's request to cancel a call.
type frame[M any] struct {
	Call          uint64
	First, Cancel bool
	Message       *M
}

// Conn is a connection between a guest and a holder. It multiplexes calls whose messages have type M. Its methods
// may be called concurrently.
type Conn[M any] struct {
	// Admits is the lowest guest rank that the holder accepts. It is set only on the guest's end of the connection.
	Admits container.GuestRank

	address int64 // the holder's announced address; set only on the guest's end
	conn    net.Conn
	work    sync.WaitGroup
	ended   chan struct{}

	// Senders append frames to unsent, and writeLoop writes the frames to the socket. So no sender blocks on a peer
	// process that is suspended.
	sendMu        sync.Mutex // guards encoder, unsent, queuedBytes and unsentDrained
	encoder       *gob.Encoder
	unsent        bytes.Buffer
	queuedBytes   int64         // total size of all frames queued so far
	unsentDrained chan struct{} // closed and replaced each time writeLoop empties unsent
	wakeWriter    chan struct{} // holds a token while unsent has frames

	writerStopped chan struct{} // closed when writeLoop has returned
	writtenBytes  int64         // bytes written to the socket; read it only after writerStopped is closed

	mu         sync.Mutex
	calls      map[uint64]*Call[M]
	lastCallID uint64
}

// Call is one exchange of messages, begun by a guest. At most two incoming messages are buffered for Receive; a
// third blocks the connection's other calls.
type Call[M any] struct {
	conn   *Conn[M]
	id     uint64
	offset int64 // byte offset of the call's first frame in the outgoing stream; -1 in the holder
	inbox  chan *M
	closed chan struct{}
	cancel context.CancelFunc // cancels the handler's context; set only in the holder
}

// Handler answers a call in the holder. Its context is canceled when the guest cancels the call or disconnects.
type Handler[M any] func(ctx context.Context, call *Call[M], first *M)

func newConn[M any](conn net.Conn) *Conn[M] {
	c := &Conn[M]{
		conn: conn, ended: make(chan struct{}), calls: make(map[uint64]*Call[M]),
		unsentDrained: make(chan struct{}), wakeWriter: make(chan struct{}, 1), writerStopped: make(chan struct{}),
	}
	c.encoder = gob.NewEncoder(&c.unsent)
	c.work.Go(c.writeLoop)
	return c
}

// Ended returns a placeholder connection that is already in the ended state.
func Ended[M any]() *Conn[M] {
	conn, _ := net.Pipe()
	c := newConn[M](conn)
	close(c.ended)
	return c
}

// Close closes the connection, which ends all calls, and waits for the connection's goroutines.
func (c *Conn[M]) Close() {
	_ = c.conn.Close() // unsent frames are dropped, so their calls get no answer
	c.work.Wait()
}

// receiveLoop dispatches incoming frames to their calls until the connection ends. handle is nil in a guest.
func (c *Conn[M]) receiveLoop(handle Handler[M]) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer close(c.ended)
	for decoder := gob.NewDecoder(c.conn); ; {
		var f frame[M]
		if decoder.Decode(&f) != nil {
			return
		}
		c.mu.Lock()
		call := c.calls[f.Call]
		c.mu.Unlock()
		switch {
		case f.First && f.Message != nil && handle != nil:
			c.startHandler(ctx, &f, handle)
		case call == nil: // the call is already closed
		case f.Cancel && call.cancel != nil:
			call.cancel()
		case f.Message != nil:
			select {
			case call.inbox <- f.Message:
			case <-call.closed:
			}
		}
	}
}

// startHandler registers the call that frame f begins, and runs handle for the call on a new goroutine.
func (c *Conn[M]) startHandler(ctx context.Context, f *frame[M], handle Handler[M]) {
	call := c.registerCall(f.Call)
	ctx, call.cancel = context.WithCancel(ctx)
	c.work.Go(func() {
		defer call.cancel()
		defer call.Close()
		handle(ctx, call, f.Message)
	})
}

// registerCall creates a call and adds it to c.calls. If id is zero, the call gets the next unused id.
func (c *Conn[M]) registerCall(id uint64) *Call[M] {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id == 0 {
		c.lastCallID++
		id = c.lastCallID
	}
	call := &Call[M]{conn: c, id: id, offset: -1, inbox: make(chan *M, 2), closed: make(chan struct{})}
	c.calls[id] = call
	return call
}

// send queues a frame, and returns the frame's byte offset in the outgoing stream. If encoding fails, send closes
// the connection, and Receive then reports the closed connection.
func (c *Conn[M]) send(f frame[M]) (offset int64) {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	offset = c.queuedBytes
	before := c.unsent.Len()
	if c.encoder.Encode(f) != nil {
		_ = c.conn.Close() // the stream is unusable after a failed encoding
	}
	c.queuedBytes += int64(c.unsent.Len() - before)
	select {
	case c.wakeWriter <- struct{}{}:
	default:
	}
	return offset
}

// writeLoop writes the queued frames to the socket until the connection ends.
func (c *Conn[M]) writeLoop() {
	defer close(c.writerStopped)
	var frames bytes.Buffer
	for {
		select {
		case <-c.wakeWriter:
		case <-c.ended:
			return
		}
		c.sendMu.Lock()
		frames, c.unsent = c.unsent, frames
		close(c.unsentDrained)
		c.unsentDrained = make(chan struct{})
		c.sendMu.Unlock()
		n, err := frames.WriteTo(c.conn)
		c.writtenBytes += n
		if err != nil {
			_ = c.conn.Close() // the stream is unusable after a failed write
			return
		}
	}
}

// maxUnsentBytes is the backlog of unwritten bytes at which Conn.Call starts to block.
const maxUnsentBytes = 4 << 20

// Call begins a call by sending its first message. The caller must close the call. The error is ctx's error or
// ErrEnded, and means that nothing was sent.
func (c *Conn[M]) Call(ctx context.Context, first *M) (*Call[M], error) {
	for ctx.Err() == nil {
		c.sendMu.Lock()
		unsent, taken := c.unsent.Len(), c.unsentDrained
		c.sendMu.Unlock()
		switch {
		case c.Ended():
			return nil, ErrEnded
		case unsent < maxUnsentBytes:
			call := c.registerCall(0)
			call.offset = c.send(frame[M]{Call: call.id, First: true, Message: first})
			return call, nil
		}
		select {
		case <-taken:
		case <-c.ended:
		case <-ctx.Done():
		}
	}
	return nil, ctx.Err()
}

// SendOneWay sends a message that gets no answer. It does not block.
func (c *Conn[M]) SendOneWay(m *M) {
	call := c.registerCall(0)
	defer call.Close()
	c.send(frame[M]{Call: call.id, First: true, Message: m})
}

// Send sends a further message within the call. It does not block.
func (c *Call[M]) Send(m *M) { c.conn.send(frame[M]{Call: c.id, Message: m}) }

// Cancel cancels the context of the call's handler in the holder. The handler may still answer.
func (c *Call[M]) Cancel() { c.conn.send(frame[M]{Call: c.id, Cancel: true}) }

// Receive waits for the call's next message. Its error is ctx's error, ErrEnded or ErrUnsent.
func (c *Call[M]) Receive(ctx context.Context) (*M, error) {
	select {
	case m := <-c.inbox:
		return m, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-c.conn.ended:
	}
	select {
	case m := <-c.inbox:
		return m, nil
	default:
	}
	_ = c.conn.conn.Close() // unblocks a socket write that is in progress
	<-c.conn.writerStopped
	if c.conn.writtenBytes <= c.offset {
		return nil, ErrUnsent
	}
	return nil, ErrEnded
}

// Close ends the call and discards any further messages for it. It must not be called twice.
func (c *Call[M]) Close() {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	delete(c.conn.calls, c.id)
	close(c.closed)
}

// Done returns a channel that is closed when the connection has ended.
func (c *Conn[M]) Done() <-chan struct{} { return c.ended }

// Ended reports whether the connection has ended.
func (c *Conn[M]) Ended() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

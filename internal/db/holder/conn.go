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

// ErrEnded says that the other process has ended, or closed the connection.
var ErrEnded = errors.New("the other process has ended")

// ErrUnsent is ErrEnded for a call of which the other process has got no byte.
var ErrUnsent = fmt.Errorf("%w before the call was sent", ErrEnded)

// frame is what is sent: a message of a call, or its guest's wish to cancel it.
type frame[M any] struct {
	Call          uint64
	First, Cancel bool
	Message       *M
}

// Conn carries calls with messages of type M. Its methods may be called concurrently.
type Conn[M any] struct {
	// Admits is the least rank that the holder admits. Only a guest knows it.
	Admits container.Rank

	address int64 // of the holder, in a guest
	conn    net.Conn
	work    sync.WaitGroup
	ended   chan struct{}

	// Frames wait in unsent for one goroutine to write them. So no sender waits for a process that is stopped.
	sending sync.Mutex // guards these four
	encoder *gob.Encoder
	unsent  bytes.Buffer
	queued  int64         // the bytes of all frames so far
	taken   chan struct{} // closed when unsent is emptied
	wake    chan struct{} // has a token while unsent has frames

	stopped chan struct{} // closed when that goroutine has ended
	written int64         // the bytes that it has written; others read this once it has

	mu    sync.Mutex
	calls map[uint64]*Call[M]
	last  uint64
}

// Call is an exchange of messages that a guest begins. At most two of them wait for Receive;
// more hold up the connection's other calls.
type Call[M any] struct {
	conn   *Conn[M]
	id     uint64
	offset int64 // of its first frame among the connection's bytes; -1 in the holder
	inbox  chan *M
	closed chan struct{}
	cancel context.CancelFunc // of the holder's handler
}

// Handler answers a call. Its context ends when the guest cancels the call or is gone.
type Handler[M any] func(ctx context.Context, call *Call[M], first *M)

func newConn[M any](conn net.Conn) *Conn[M] {
	c := &Conn[M]{
		conn: conn, ended: make(chan struct{}), calls: make(map[uint64]*Call[M]),
		taken: make(chan struct{}), wake: make(chan struct{}, 1), stopped: make(chan struct{}),
	}
	c.encoder = gob.NewEncoder(&c.unsent)
	c.work.Go(c.write)
	return c
}

// Ended returns a connection that has ended.
func Ended[M any]() *Conn[M] {
	conn, _ := net.Pipe()
	c := newConn[M](conn)
	close(c.ended)
	return c
}

// Close ends all calls.
func (c *Conn[M]) Close() {
	_ = c.conn.Close() // what is unsent gets no answer any more
	c.work.Wait()
}

// receive hands frames to their calls until the connection ends. A guest has no handler.
func (c *Conn[M]) receive(handle Handler[M]) {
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
			c.answer(ctx, &f, handle)
		case call == nil: // it is over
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

func (c *Conn[M]) answer(ctx context.Context, f *frame[M], handle Handler[M]) {
	call := c.open(f.Call)
	ctx, call.cancel = context.WithCancel(ctx)
	c.work.Go(func() {
		defer call.cancel()
		defer call.Close()
		handle(ctx, call, f.Message)
	})
}

// open registers a call; zero takes the next id.
func (c *Conn[M]) open(id uint64) *Call[M] {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id == 0 {
		c.last++
		id = c.last
	}
	call := &Call[M]{conn: c, id: id, offset: -1, inbox: make(chan *M, 2), closed: make(chan struct{})}
	c.calls[id] = call
	return call
}

// send queues a frame, and returns its offset. It ends the connection if it fails, which Receive then reports.
func (c *Conn[M]) send(f frame[M]) (offset int64) {
	c.sending.Lock()
	defer c.sending.Unlock()
	offset = c.queued
	before := c.unsent.Len()
	if c.encoder.Encode(f) != nil {
		_ = c.conn.Close() // it is broken
	}
	c.queued += int64(c.unsent.Len() - before)
	select {
	case c.wake <- struct{}{}:
	default:
	}
	return offset
}

// write writes the queued frames until the connection ends.
func (c *Conn[M]) write() {
	defer close(c.stopped)
	var frames bytes.Buffer
	for {
		select {
		case <-c.wake:
		case <-c.ended:
			return
		}
		c.sending.Lock()
		frames, c.unsent = c.unsent, frames
		close(c.taken)
		c.taken = make(chan struct{})
		c.sending.Unlock()
		n, err := frames.WriteTo(c.conn)
		c.written += n
		if err != nil {
			_ = c.conn.Close() // it is broken
			return
		}
	}
}

// mostUnsent is how many bytes may wait to be written before a new call waits too.
const mostUnsent = 4 << 20

// Call begins a call, which the caller closes. After an error, which is ctx's or ErrEnded, nothing was sent.
func (c *Conn[M]) Call(ctx context.Context, first *M) (*Call[M], error) {
	for ctx.Err() == nil {
		c.sending.Lock()
		unsent, taken := c.unsent.Len(), c.taken
		c.sending.Unlock()
		switch {
		case c.Ended():
			return nil, ErrEnded
		case unsent < mostUnsent:
			call := c.open(0)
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

// Tell sends a message that gets no answer. It does not wait.
func (c *Conn[M]) Tell(m *M) {
	call := c.open(0)
	defer call.Close()
	c.send(frame[M]{Call: call.id, First: true, Message: m})
}

// Send sends another message. It does not wait.
func (c *Call[M]) Send(m *M) { c.conn.send(frame[M]{Call: c.id, Message: m}) }

// Cancel ends the context of the call's handler, which may still answer.
func (c *Call[M]) Cancel() { c.conn.send(frame[M]{Call: c.id, Cancel: true}) }

// Receive returns the next message, ctx's error, ErrEnded or ErrUnsent.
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
	_ = c.conn.conn.Close() // so that a write under way returns
	<-c.conn.stopped
	if c.conn.written <= c.offset {
		return nil, ErrUnsent
	}
	return nil, ErrEnded
}

// Close drops the call's further messages. It may be called once.
func (c *Call[M]) Close() {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	delete(c.conn.calls, c.id)
	close(c.closed)
}

// Done returns a channel that is closed when the connection has ended.
func (c *Conn[M]) Done() <-chan struct{} { return c.ended }

// Ended reports whether it has.
func (c *Conn[M]) Ended() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

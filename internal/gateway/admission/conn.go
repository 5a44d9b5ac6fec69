package admission

import (
	"container/list"
	"math"
	"net"
	"sync/atomic"
	"time"
)

const (
	// minIdleTime is how long an idle connection is safe from being closed for a new one. Common
	// servers keep none for longer, so clients expect it.
	minIdleTime = 5 * time.Second
	// patience is how long a connection in a full lobby has to send its request.
	patience = time.Second
	// shortPatience replaces the usual time for sending a request while connections stay silent, since all new
	// clients wait behind them.
	shortPatience = 50 * time.Millisecond
)

// Share takes one of the connections that a client may have. It returns a function that gives
// it back, or nil if the client has all of them.
type Share func(client net.Addr) (giveBack func())

// Listener returns a listener whose connections pass the gate. share may be nil.
func (g *Gate) Listener(l net.Listener, share Share) net.Listener {
	if share == nil {
		share = func(net.Addr) func() { return func() {} }
	}
	return &listener{Listener: l, gate: g, share: share}
}

type listener struct {
	net.Listener

	gate  *Gate
	share Share
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: accepted, gate: l.gate, share: l.share}
	c.idle.Store(math.MaxInt64)
	c.reached = l.gate.admit(c)
	if c.reached != None {
		l.gate.enterLobby(c)
	}
	return c, nil
}

// conn is a connection that the gate counts.
type conn struct {
	net.Conn

	gate     *Gate
	share    Share
	reached  Limit // the limit that kept the connection from being admitted
	admitted atomic.Bool
	idle     atomic.Int64 // how long a write may go without progress, in nanoseconds

	// The gate's mutex guards these.
	giveBack func() // returns the connection to its client's quota
	closed   bool
	list     *list.List // the gate's list that has the connection, or nil
	element  *list.Element
	since    time.Time // when the connection entered that list
}

// Close implements net.Conn.
func (c *conn) Close() error {
	err := c.Conn.Close()
	g := c.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.admitted.Load() && !c.closed {
		g.connections--
		c.giveBack()
	}
	c.closed = true
	g.moveToList(c, nil)
	return err
}

// CloseWrite lets net/http end its answer to a request that it has not read in full.
// Otherwise the client would see a reset connection.
func (c *conn) CloseWrite() error {
	half, ok := c.Conn.(interface{ CloseWrite() error })
	if !ok {
		return nil
	}
	return half.CloseWrite()
}

// moveToList moves a connection to the end of one of the gate's lists or, for nil, takes it off its
// list. The caller holds the mutex.
func (g *Gate) moveToList(c *conn, to *list.List) {
	if c.list != nil {
		c.list.Remove(c.element)
	}
	if c.list == &g.waiting || c.list == &g.queued || c.list == &g.answered {
		select {
		case g.moved <- struct{}{}:
		default:
		}
	}
	c.list = nil
	if to != nil && !c.closed {
		c.list = to
		c.element = to.PushBack(c)
		c.since = time.Now() //nolint:forbidigo // the network knows no other clock
	}
}

// oldestConn returns the connection that has been in a list for longest, or nil.
func oldestConn(l *list.List) *conn {
	if l.Len() == 0 {
		return nil
	}
	c, _ := l.Front().Value.(*conn)
	return c
}

func (g *Gate) setIdle(c *conn, idle bool) {
	if c == nil || !c.admitted.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if idle {
		g.moveToList(c, &g.idle)
	} else {
		g.moveToList(c, nil)
	}
}

// admit gives a connection its place in the pool, or returns the limit that is reached.
func (g *Gate) admit(c *conn) Limit {
	for !c.admitted.Load() {
		reached, idle := g.tryAdmit(c)
		if idle == nil {
			return reached
		}
		_ = idle.Close() // an idle connection has nothing left to send
	}
	return None
}

// tryAdmit makes one attempt to give a connection a place in the pool. If the pool is full, it may
// return an idle connection that could be closed to make room.
func (g *Gate) tryAdmit(c *conn) (reached Limit, idle *conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.admitted.Load() {
		return None, nil
	}
	if c.closed {
		return c.reached, nil
	}
	giveBack := c.share(c.RemoteAddr())
	if giveBack == nil {
		return Connections, nil
	}
	if g.connections >= g.maxConnections || g.connections+g.files >= g.pool {
		giveBack()
		idle = oldestConn(&g.idle)
		if idle == nil || time.Since(idle.since) < minIdleTime {
			return Descriptors, nil
		}
		return Descriptors, idle
	}
	g.connections++
	c.giveBack = giveBack
	c.admitted.Store(true)
	g.moveToList(c, nil)
	return None, nil
}

// enterLobby waits until the lobby, which holds the connections that are not admitted, has room for
// c. The constant patience bounds the wait.
func (g *Gate) enterLobby(c *conn) {
	for {
		leaving, wait := g.tryEnterLobby(c)
		switch {
		case leaving != nil:
			_ = leaving.Close() // the connection has its answer, or sent no request
		case wait > 0:
			timer := time.NewTimer(wait)
			select {
			case <-g.moved:
			case <-timer.C:
			}
			timer.Stop()
		default:
			return
		}
	}
}

// tryEnterLobby puts a connection in the lobby. If that is full, it returns the connection that
// must leave, or else how long to wait for one.
func (g *Gate) tryEnterLobby(c *conn) (leaving *conn, wait time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.waiting.Len()+g.queued.Len()+g.answered.Len() < g.lobbySize {
		g.moveToList(c, &g.waiting)
		return nil, 0
	}
	if g.answered.Len() > 0 {
		return oldestConn(&g.answered), 0
	}
	allowed := patience
	if time.Since(g.lastSilent) < patience {
		allowed = shortPatience
	}
	oldest := oldestConn(&g.waiting)
	wait = allowed - time.Since(oldest.since)
	if wait > 0 {
		return nil, wait
	}
	g.lastSilent = time.Now() //nolint:forbidigo // the network knows no other clock
	g.logRefusal(oldest.reached, oldest.RemoteAddr().String())
	return oldest, 0
}

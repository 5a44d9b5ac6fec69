package wire

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http/httptrace"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/store/pace"
)

// inspectEvery is how often an exchange looks at its connection.
const inspectEvery = 250 * time.Millisecond

// exchange is one request and its answer. Its timer runs while it is the server's turn.
type exchange struct {
	outer context.Context //nolint:containedctx // the caller's
	limit time.Duration
	timer *silence.Timer
	pool  *pool

	mu          sync.Mutex
	inspector   *time.Timer
	last        time.Time // when a byte moved
	silentSince time.Time // when the timer was last started; zero unless it is the server's turn
	hasAnswer   bool      // what is still sent no longer sets the timer
	hasWritten  bool      // conn has taken the request's whole body
	conn        net.Conn  // carries the request's body and nothing else; may be nil
	queued      int       // the bytes that waited in conn at the last inspection
}

// newExchange begins an exchange. The caller calls end.
func newExchange(ctx context.Context, limit time.Duration, pool *pool) *exchange {
	began := now()
	w := &exchange{outer: ctx, limit: limit, timer: silence.WithLimit(ctx, limit), pool: pool, last: began, silentSince: began}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inspector = time.AfterFunc(inspectEvery, w.inspect)
	return w
}

func (w *exchange) end() {
	w.timer.Stop()
	w.inspector.Stop()
}

// connected notes the connection that carries the request's body.
func (w *exchange) connected(info httptrace.GotConnInfo) {
	conn := info.Conn
	if secure, ok := conn.(*tls.Conn); ok {
		if secure.ConnectionState().NegotiatedProtocol == "h2" {
			return // its bytes may be those of other requests
		}
		conn = secure.NetConn()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conn, w.queued = conn, 0
}

// wrote notes that the request has been written.
func (w *exchange) wrote(info httptrace.WroteRequestInfo) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hasWritten = info.Err == nil
}

// silenceAfterBody returns the time since a byte last moved, and whether the peer has taken a whole body.
func (w *exchange) silenceAfterBody() (_ time.Duration, isWhole bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return now().Sub(w.last), w.hasWritten && w.queued == 0
}

// inspect notices what no read of a body shows: that the kernel is still sending, or that the server is silent.
func (w *exchange) inspect() {
	w.mu.Lock()
	if w.timer.Err() != nil {
		w.mu.Unlock()
		return
	}
	w.inspector.Reset(inspectEvery)
	if !w.silentSince.IsZero() && w.hasQueueMovedLocked() {
		w.movedLocked(true)
		w.setTurnLocked(true)
	}
	since := w.silentSince
	w.mu.Unlock()
	if !since.IsZero() && now().Sub(since) >= silence.Suspicious {
		w.pool.distrust(since)
	}
}

// hasQueueMovedLocked reports whether the peer has taken bytes since the last call. The kernel accepts much of a body
// at once, and a thin line needs many seconds to carry that away.
func (w *exchange) hasQueueMovedLocked() bool {
	if w.conn == nil || w.hasAnswer {
		return false
	}
	before := w.queued
	queued, ok := queuedBytes(w.conn)
	w.queued = queued
	return ok && before > 0 && queued != before
}

// moved notes a sign of life, and if it is progress tells whoever limits the work as a whole.
func (w *exchange) moved(progress bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.movedLocked(progress)
}

func (w *exchange) movedLocked(progress bool) {
	if progress {
		silence.Moved(w.outer, w.last)
	}
	w.last = now()
}

// setTurnLocked starts the timer anew if it is the server's turn, and otherwise pauses the timer.
func (w *exchange) setTurnLocked(isServers bool) {
	if isServers {
		w.silentSince = now()
		w.timer.Reset()
	} else {
		w.silentSince = time.Time{}
		w.timer.Pause()
	}
}

// sending runs or stops the timer, until there is an answer.
func (w *exchange) sending(run bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.hasAnswer {
		w.setTurnLocked(run)
	}
}

// receiving runs or stops the timer, once there is an answer.
func (w *exchange) receiving(run bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hasAnswer = true
	w.setTurnLocked(run)
}

// failed returns the error to report for err, which differs if the timer ended the request.
func (w *exchange) failed(err error) error {
	if errors.Is(w.timer.Err(), context.DeadlineExceeded) && w.outer.Err() == nil {
		w.pool.distrust(now())
		return silence.Error(w.limit)
	}
	return err
}

// sentBody is read again whenever the connection has taken what came before.
type sentBody struct {
	io.ReadCloser
	w    *exchange
	line *pace.Line
}

func (b sentBody) Read(p []byte) (int, error) {
	b.w.sending(false)
	defer b.w.sending(true)
	b.w.moved(true)
	n, err := b.ReadCloser.Read(b.line.Step(p))
	return n, cmp.Or(b.line.Pass(b.w.timer, n), err)
}

type receivedBody struct {
	body io.ReadCloser
	w    *exchange
	line *pace.Line
}

func (b receivedBody) Read(p []byte) (int, error) {
	b.w.receiving(true)
	n, err := b.body.Read(b.line.Step(p))
	b.w.receiving(false)
	if n > 0 {
		b.w.moved(true)
		err = cmp.Or(b.line.Pass(b.w.timer, n), err)
	}
	if err != nil && err != io.EOF {
		err = b.w.failed(err)
	}
	return n, err
}

func (b receivedBody) Close() error {
	defer b.w.end()
	return b.body.Close()
}

func now() time.Time { return time.Now() } //nolint:forbidigo // how long it takes, whatever the time is

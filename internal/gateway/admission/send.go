package admission

// A client that reads nothing must give up its place, and a slow one must not.
//
// The problem: a deadline bounds a whole write. And the kernel wakes a writer only once a third of its
// buffer is free, which may be megabytes.
//
// So a connection takes its write deadline as the longest time without progress, and asks the kernel for
// room by itself. That does not help the streams of HTTP/2, which have timers of their own, nor on
// Windows, where a write cannot go on after a timeout. There an answer is written in small pieces.

import (
	"errors"
	"math"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
)

const (
	askEvery  = 250 * time.Millisecond
	pieceSize = 64 << 10
)

// Send writes a part of an answer. It returns os.ErrDeadlineExceeded if the client has taken nothing
// for the time idle, if that is positive.
func Send(w http.ResponseWriter, http1 bool, idle time.Duration, p []byte) (sent int, err error) {
	if idle <= 0 {
		return w.Write(p)
	}
	control, size := http.NewResponseController(w), pieceSize
	if !http1 {
		defer func() { _ = control.SetWriteDeadline(time.Time{}) }() // a deadline left in place would also end a stream that waits for the server
	} else if !system.Windows {
		size = max(size, len(p))
	}
	for piece := range slices.Chunk(p, size) {
		deadline := time.Now().Add(idle) //nolint:forbidigo // the network knows no other clock
		_ = control.SetWriteDeadline(deadline)
		n, err := w.Write(piece)
		sent += n
		if err != nil && !http1 && time.Until(deadline) <= 0 {
			err = os.ErrDeadlineExceeded // the stream only says that it is closed
		}
		if err != nil {
			return sent, err
		}
	}
	return sent, nil
}

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error {
	idle := time.Duration(math.MaxInt64)
	if !t.IsZero() {
		idle = time.Until(t)
	}
	c.idle.Store(int64(idle))
	return c.Conn.SetWriteDeadline(t)
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (sent int, err error) {
	if system.Windows {
		// Each write gets the whole time, since TLS splits a piece into several.
		_ = c.Conn.SetWriteDeadline(time.Now().Add(time.Duration(c.idle.Load()))) //nolint:forbidigo // the network knows no other clock
		return c.Conn.Write(p)
	}
	for idle := time.Duration(0); int64(idle) < c.idle.Load(); idle += askEvery {
		_ = c.Conn.SetWriteDeadline(time.Now().Add(askEvery)) //nolint:forbidigo // the network knows no other clock
		n, err := c.Conn.Write(p[sent:])
		sent += n
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return sent, err
		}
		if n > 0 {
			idle = -askEvery
		}
	}
	return sent, os.ErrDeadlineExceeded
}

package wire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/silence"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/internal/pace"
)

// Silence is how long a server may neither take nor send a byte, unless options say otherwise.
const Silence = time.Minute

// Watched sends requests, and ends those that meet silence, before or inside a body, with a
// time-out. One that progresses may take any time, and so may the caller's own reading and writing.
type Watched struct {
	Send  func(*http.Request) (*http.Response, error)
	Limit time.Duration // zero or less means Silence
	// Up and Down slow the bodies; nil means no limit.
	Up, Down *pace.Line
}

// NewWatched returns a Watched whose requests share a bandwidth.
func NewWatched(send func(*http.Request) (*http.Response, error), limit time.Duration, bandwidth objectstore.Bandwidth) Watched {
	return Watched{send, limit, pace.New(bandwidth.Up), pace.New(bandwidth.Down)}
}

// Watch returns a copy of a client that is Watched.
func Watch(client *http.Client, limit time.Duration, bandwidth objectstore.Bandwidth) *http.Client {
	watched, next := *client, client.Transport
	if next == nil {
		next = http.DefaultTransport
	}
	watched.Transport = NewWatched(next.RoundTrip, limit, bandwidth)
	return &watched
}

// Do is RoundTrip, under the name that SDKs use.
func (c Watched) Do(r *http.Request) (*http.Response, error) { return c.RoundTrip(r) }

// RoundTrip implements http.RoundTripper.
func (c Watched) RoundTrip(r *http.Request) (*http.Response, error) {
	if c.Limit <= 0 {
		c.Limit = Silence
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	w := &watchdog{ctx: ctx, limit: c.Limit}
	w.timer = time.AfterFunc(c.Limit, func() { cancel(silentError(c.Limit)) })
	w.moved(false)
	r = r.WithContext(ctx)
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = sentBody{r.Body, w, c.Up}
	}
	if again := r.GetBody; again != nil {
		r.GetBody = func() (io.ReadCloser, error) {
			body, err := again()
			if err != nil || body == http.NoBody {
				return body, err
			}
			return sentBody{body, w, c.Up}, nil
		}
	}
	response, err := c.Send(r)
	w.answered()
	if err != nil {
		err = w.explain(err)
		cancel(nil)
		return response, err
	}
	w.moved(response.StatusCode < http.StatusMultipleChoices)
	response.Body = receivedBody{response.Body, w, c.Down, cancel}
	return response, nil
}

// silentError is a net.Error, and so transient.
type silentError time.Duration

func (e silentError) Error() string {
	return fmt.Sprintf("the server was silent for %v", time.Duration(e))
}
func (silentError) Timeout() bool   { return true }
func (silentError) Temporary() bool { return true }

// watchdog times one request while it is the server's turn.
type watchdog struct {
	ctx   context.Context //nolint:containedctx // the request's
	limit time.Duration
	timer *time.Timer

	mu        sync.Mutex
	last      time.Time // when a byte moved
	hasAnswer bool      // what is still sent no longer sets the timer
}

// moved notes a sign of life, and if it is progress tells whoever limits the work as a whole.
func (w *watchdog) moved(progress bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if progress {
		silence.Moved(w.ctx, w.last)
	}
	w.last = time.Now() //nolint:forbidigo // how long it takes, whatever the time is
}

// sending runs or stops the timer, until there is an answer.
func (w *watchdog) sending(run bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.hasAnswer:
	case run:
		w.timer.Reset(w.limit)
	default:
		w.timer.Stop()
	}
}

func (w *watchdog) answered() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hasAnswer = true
	w.timer.Stop()
}

// explain replaces the error of a request that the watchdog ended.
func (w *watchdog) explain(err error) error {
	if silent, ok := errors.AsType[silentError](context.Cause(w.ctx)); ok {
		return silent
	}
	return err
}

// sentBody is read again whenever the connection has taken what came before.
type sentBody struct {
	io.ReadCloser
	w    *watchdog
	line *pace.Line
}

func (b sentBody) Read(p []byte) (int, error) {
	b.w.sending(false)
	defer b.w.sending(true)
	b.w.moved(true)
	n, err := b.ReadCloser.Read(b.line.Step(p))
	return n, cmp.Or(b.line.Pass(b.w.ctx, n), err)
}

type receivedBody struct {
	body   io.ReadCloser
	w      *watchdog
	line   *pace.Line
	cancel context.CancelCauseFunc
}

func (b receivedBody) Read(p []byte) (int, error) {
	b.w.timer.Reset(b.w.limit)
	n, err := b.body.Read(b.line.Step(p))
	b.w.timer.Stop()
	if n > 0 {
		b.w.moved(true)
		err = cmp.Or(b.line.Pass(b.w.ctx, n), err)
	}
	if err != nil && err != io.EOF {
		err = b.w.explain(err)
	}
	return n, err
}

func (b receivedBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}

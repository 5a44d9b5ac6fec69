package wire

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/base/silence"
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

	spoke *atomic.Bool // the server has answered in HTTP
}

// NewWatched returns a Watched whose requests share a bandwidth.
func NewWatched(send func(*http.Request) (*http.Response, error), limit time.Duration, bandwidth objectstore.Bandwidth) Watched {
	return Watched{send, limit, pace.New(bandwidth.Up), pace.New(bandwidth.Down), new(atomic.Bool)}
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

// RoundTrip implements http.RoundTripper. It marks mistakes in the settings as not to be retried.
func (c Watched) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := checkRequest(r); err != nil {
		if r.Body != nil {
			_ = r.Body.Close() // as a RoundTripper must
		}
		return nil, err
	}
	if c.spoke.Load() {
		return c.watch(r)
	}
	// Nonsense from a server that has spoken HTTP before was damaged on its way, and may pass.
	var heard atomic.Bool
	trace := &httptrace.ClientTrace{GotFirstResponseByte: func() { heard.Store(true) }}
	response, err := c.watch(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	_, withoutTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case err == nil:
		c.spoke.Store(true)
	case withoutTLS, errors.Is(err, http.ErrSchemeMismatch):
		err = mistake("%s does not speak HTTPS; check the endpoint's port, or write http://", r.URL.Host)
	case r.URL.Scheme == "http" && heard.Load() && isGarbage(err):
		err = mistake("%s does not speak HTTP; check the endpoint's port, or write https://", r.URL.Host)
	}
	return response, err
}

func (c Watched) watch(r *http.Request) (*http.Response, error) {
	if c.Limit <= 0 {
		c.Limit = Silence
	}
	w := &exchange{outer: r.Context(), limit: c.Limit, timer: silence.WithLimit(r.Context(), c.Limit)}
	w.moved(false)
	r = r.WithContext(w.timer)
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
		w.timer.Stop()
		return response, err
	}
	w.moved(response.StatusCode < http.StatusMultipleChoices)
	response.Body = receivedBody{response.Body, w, c.Down}
	return response, nil
}

// exchange is one request and its answer. Its timer runs while it is the server's turn.
type exchange struct {
	outer context.Context //nolint:containedctx // the caller's
	limit time.Duration
	timer *silence.Timer

	mu        sync.Mutex
	last      time.Time // when a byte moved
	hasAnswer bool      // what is still sent no longer sets the timer
}

// moved notes a sign of life, and if it is progress tells whoever limits the work as a whole.
func (w *exchange) moved(progress bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if progress {
		silence.Moved(w.outer, w.last)
	}
	w.last = time.Now() //nolint:forbidigo // how long it takes, whatever the time is
}

// sending runs or stops the timer, until there is an answer.
func (w *exchange) sending(run bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.hasAnswer:
	case run:
		w.timer.Reset()
	default:
		w.timer.Pause()
	}
}

func (w *exchange) answered() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hasAnswer = true
	w.timer.Pause()
}

// explain replaces the error of a request that the timer ended.
func (w *exchange) explain(err error) error {
	if errors.Is(w.timer.Err(), context.DeadlineExceeded) && w.outer.Err() == nil {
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
	b.w.timer.Reset()
	n, err := b.body.Read(b.line.Step(p))
	b.w.timer.Pause()
	if n > 0 {
		b.w.moved(true)
		err = cmp.Or(b.line.Pass(b.w.timer, n), err)
	}
	if err != nil && err != io.EOF {
		err = b.w.explain(err)
	}
	return n, err
}

func (b receivedBody) Close() error {
	defer b.w.timer.Stop()
	return b.body.Close()
}

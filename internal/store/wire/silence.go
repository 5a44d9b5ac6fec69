package wire

import (
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/store/pace"
	"github.com/stardustdb/stardust/objectstore"
)

// Silence is how long a server may neither take nor send a byte, unless options say otherwise.
const Silence = time.Minute

// Watched sends requests, and ends those that meet silence, before or inside a body, with a
// time-out. One that progresses may take any time, and so may the caller's own reading and writing.
type Watched struct {
	Send func(*http.Request) (*http.Response, error)
	// Up and Down slow the bodies; nil means no limit.
	Up, Down *pace.Line

	spoke    *atomic.Bool // the server has answered in HTTP
	pool     *pool
	patience *patience
}

// NewWatched returns a Watched whose requests share a bandwidth. send is a method of client. If client has the
// method CloseIdleConnections, the requests after a silence get new connections. A limit of zero or less means Silence.
func NewWatched(client any, send func(*http.Request) (*http.Response, error), limit time.Duration, bandwidth objectstore.Bandwidth) Watched {
	if limit <= 0 {
		limit = Silence
	}
	return Watched{send, pace.New(bandwidth.Up), pace.New(bandwidth.Down), new(atomic.Bool), &pool{client: client}, &patience{usual: limit}}
}

// Watch returns a copy of a client that is Watched.
func Watch(client *http.Client, limit time.Duration, bandwidth objectstore.Bandwidth) *http.Client {
	watched, next := *client, client.Transport
	if next == nil {
		next = http.DefaultTransport
	}
	watched.Transport = NewWatched(next, next.RoundTrip, limit, bandwidth)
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
	if silence.IsResent(r.Context()) {
		c.pool.distrust(now())
	}
	limit, hasBody := c.patience.usual, r.Body != nil && r.Body != http.NoBody
	if hasBody {
		limit = c.patience.limitFor(r.ContentLength)
	}
	if left, isLimited := silence.TimeLeft(r.Context()); isLimited {
		limit = max(c.patience.usual, min(limit, left))
	}
	w := newExchange(r.Context(), limit, c.pool)
	r = r.WithContext(w.timer)
	if hasBody {
		r = r.WithContext(httptrace.WithClientTrace(w.timer, &httptrace.ClientTrace{GotConn: w.connected, WroteRequest: w.wrote}))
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
	waited, isWhole := w.silenceAfterBody()
	w.receiving(false)
	if err != nil {
		err = w.failed(err)
		w.end()
		if isWhole && silence.Before(err) > 0 {
			c.patience.metSilence(r.ContentLength, limit)
		}
		return response, err
	}
	if isWhole && response.StatusCode < http.StatusMultipleChoices { // a refusal may be the proxy's own
		c.patience.wasAnswered(r.ContentLength, waited)
	}
	w.moved(response.StatusCode < http.StatusMultipleChoices)
	response.Body = receivedBody{response.Body, w, c.Down}
	return response, nil
}

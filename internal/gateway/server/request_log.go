package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/admission"
	"github.com/stardustdb/stardust/internal/gateway/unread"
)

// requestInfo is what is known of a request when it ends. Only the goroutine that
// serves the request uses it.
type requestInfo struct {
	service string
	user    string
	client  string // the sender's address, also behind a proxy
	// forwarded says that a trusted proxy has passed the request on.
	forwarded bool
}

type requestInfoKey struct{}

func requestInfoOf(ctx context.Context) *requestInfo {
	if n, ok := ctx.Value(requestInfoKey{}).(*requestInfo); ok {
		return n
	}
	return new(requestInfo)
}

// LogAs names the sender in the log line of the request that a context belongs to. It is for the
// S3 handler, which authenticates its requests itself: call it from that handler's goroutine.
func LogAs(ctx context.Context, user string) { requestInfoOf(ctx).user = user }

// countingWriter counts what is sent and stops sending to a client that has stopped reading.
type countingWriter struct {
	http.ResponseWriter

	request *http.Request
	body    *stallTimeoutBody // nil if the request has none
	control *http.ResponseController
	stall   time.Duration
	status  int
	bytes   int64
	cut     bool // the response was cut off because the client stopped reading
}

// Unwrap lets http.ResponseController reach the connection.
func (c *countingWriter) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func (c *countingWriter) WriteHeader(status int) {
	if c.status == 0 || c.status < http.StatusOK {
		c.beginResponse(status)
	}
	c.ResponseWriter.WriteHeader(status)
}

// beginResponse records the answer's status. net/http reads what is left of the body before it sends the answer: a refusal
// must not wait for that, and nothing may wait for ever.
func (c *countingWriter) beginResponse(status int) {
	c.status = status
	if status == http.StatusServiceUnavailable && c.Header().Get("Retry-After") == "" {
		c.Header().Set("Retry-After", "1")
	}
	switch {
	case status < http.StatusOK || c.body == nil || c.body.ended.Load():
	case status >= http.StatusMultipleChoices:
		unread.Abandon(c.ResponseWriter, c.request)
	default:
		_ = c.control.SetReadDeadline(time.Now().Add(c.stall)) //nolint:forbidigo // the network knows no other clock
	}
}

func (c *countingWriter) Write(p []byte) (int, error) {
	if c.status == 0 {
		c.beginResponse(http.StatusOK)
	}
	n, err := admission.Send(c.ResponseWriter, c.request.ProtoMajor == 1, c.stall, p)
	c.bytes += int64(n)
	c.cut = c.cut || errors.Is(err, os.ErrDeadlineExceeded)
	return n, err
}

// FlushError is the Flush of http.ResponseController.
func (c *countingWriter) FlushError() error {
	_ = c.control.SetWriteDeadline(time.Now().Add(c.stall)) //nolint:forbidigo // the network knows no other clock
	defer func() { _ = c.control.SetWriteDeadline(time.Time{}) }()
	return c.control.Flush()
}

// stallTimeoutBody is a body that ends when the client stops sending.
type stallTimeoutBody struct {
	body interface {
		Read(p []byte) (int, error)
		Close() error
	}
	control *http.ResponseController
	stall   time.Duration
	ended   atomic.Bool // the whole body was read
}

func (b *stallTimeoutBody) Read(p []byte) (int, error) {
	_ = b.control.SetReadDeadline(time.Now().Add(b.stall)) //nolint:forbidigo // the network knows no other clock
	n, err := b.body.Read(p)
	if err == io.EOF {
		b.ended.Store(true)
		// Clear the deadline, so that net/http does not mistake it for a client
		// disconnect.
		_ = b.control.SetReadDeadline(time.Time{})
	}
	return n, err
}

func (b *stallTimeoutBody) Close() error { return b.body.Close() }

// linkSecret matches the secret in a link's path, under any prefix: a request may be
// refused before it is known to be a link's.
var linkSecret = regexp.MustCompile(linkPath + `[^/]{16,}`)

// logRequest writes one line. It omits the query and headers, which may contain
// secrets.
func logRequest(log *slog.Logger, r *http.Request, n *requestInfo, c *countingWriter, took time.Duration) {
	path := r.URL.Path
	if n.service != "api" && n.service != "webdav" { // these services' paths name files, never a link's secret
		path = linkSecret.ReplaceAllLiteralString(path, linkPath+"…")
	}
	level, cut := slog.LevelInfo, slog.Attr{}
	if c.cut {
		level, cut = slog.LevelWarn, slog.String("cut", "the client was idle")
	}
	log.LogAttrs(r.Context(), level, "request",
		slog.String("method", r.Method), slog.String("path", path), slog.Int("status", c.status), slog.Int64("bytes", c.bytes),
		slog.Duration("took", took.Round(time.Microsecond)), slog.String("service", n.service), slog.String("user", n.user), slog.String("client", n.client), cut)
}

package admission

import (
	"cmp"
	"encoding/xml"
	"net/http"
	"strconv"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/unread"
)

// Limit is something of which a server has only so much.
type Limit int

// The limits. None means that none is reached.
const (
	None        Limit = iota
	Descriptors       // the process's file descriptors
	Connections       // the connections of one address; behind a proxy, its requests
	Requests          // the concurrent requests of all clients
)

// Message returns what a client is told.
func (l Limit) Message() string {
	switch l {
	case Connections:
		return "too many requests from this address are under way: try again in a second"
	case Requests:
		return "too many requests are under way: try again in a second"
	}
	return "the server has too many connections and uploads: try again in a second"
}

// logMessage returns the warning that tells an operator which limit was reached, and how to raise it.
func (l Limit) logMessage() string {
	switch l {
	case Connections:
		return "refusing requests: one address has too many connections; raise --max-connections, or name a proxy with --trusted-proxy"
	case Requests:
		return "refusing requests: too many are under way; raise --max-requests"
	}
	return "refusing requests: too few file descriptors are left; raise the limit of open files (ulimit -n, or LimitNOFILE in systemd)"
}

// reportEvery is the least time between two warnings about one limit.
const reportEvery = 10 * time.Second

// refusalCount records when a limit was last logged, and how many requests it has refused.
type refusalCount struct {
	last    time.Time
	refused int // since the start
}

// logRefusal counts a refusal, and logs it unless it has just logged another. The caller holds the mutex.
func (g *Gate) logRefusal(reached Limit, client string) {
	r := g.reports[reached]
	if r == nil {
		r = new(refusalCount)
		g.reports[reached] = r
	}
	r.refused++
	if time.Since(r.last) < reportEvery {
		return
	}
	r.last = time.Now() //nolint:forbidigo // the network knows no other clock
	g.log.Warn(reached.logMessage(), "client", client, "refused", r.refused)
}

// Refuse sends the short answer that write gives to a request that was not admitted. A status of 503
// gets Retry-After, and a warning in the log that names the limit. A check of health may get another.
func (g *Gate) Refuse(w http.ResponseWriter, r *http.Request, reached Limit, client string, write func(http.ResponseWriter)) {
	answer := &bufferedResponse{header: w.Header()}
	write(answer)
	if answer.status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
		g.mu.Lock()
		g.logRefusal(reached, client)
		g.mu.Unlock()
	}
	c, _ := r.Context().Value(connKey{}).(*conn)
	inLobby := c != nil && !c.admitted.Load()
	if inLobby {
		w.Header().Set("Connection", "close")
	}
	unread.Abandon(w, r)
	// With its length, the answer is complete once it is flushed. The connection may be closed right after that.
	w.Header().Set("Content-Length", strconv.Itoa(len(answer.body)))
	w.WriteHeader(cmp.Or(answer.status, http.StatusOK))
	_, _ = w.Write(answer.body) // fails only if the client is gone
	_ = http.NewResponseController(w).Flush()
	if !inLobby || r.ProtoMajor != 1 { // HTTP/2 ends its stream only after the handler
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.moveToList(c, &g.answered)
}

// bufferedResponse is an http.ResponseWriter that buffers a short answer, so that its length can be sent first.
type bufferedResponse struct {
	header http.Header
	status int
	body   []byte
}

func (h *bufferedResponse) Header() http.Header { return h.header }

func (h *bufferedResponse) WriteHeader(status int) { h.status = status }

func (h *bufferedResponse) Write(p []byte) (int, error) {
	h.body = append(h.body, p...)
	return len(p), nil
}

// SlowDown writes a refusal as S3 words it. Its clients then try again by themselves.
func SlowDown(w http.ResponseWriter, reached Limit) {
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = w.Write([]byte(xml.Header + "<Error><Code>SlowDown</Code><Message>" + reached.Message() + "</Message></Error>"))
}

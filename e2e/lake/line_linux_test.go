package lake

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

// line is a proxy in front of a bucket, which a test in another language controls by requests of its own:
//
//	GET /_mode/NAME  sets the mode: pass, down, not-found, read-only, silent, or silent-commits for writes to the log
//	GET /_requests   returns the method and path of the requests since the last call
//	GET /_held       returns true once the line keeps a request waiting, or nothing if its mode ends first
type line struct {
	next http.Handler

	mu       sync.Mutex
	mode     string
	requests []string
	held     chan struct{} // closed when a request waits
	changed  chan struct{} // closed when the mode ends
}

func startLine(t *testing.T, endpoint string) string {
	l := &line{next: kit.Forward(endpoint), changed: make(chan struct{})}
	l.setMode("pass")
	own := kit.Serve(t, l)
	t.Cleanup(func() { l.setMode("down") }) // the server waits for its requests
	return own
}

func (l *line) setMode(mode string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.changed)
	l.mode, l.held, l.changed = mode, make(chan struct{}), make(chan struct{})
}

func (l *line) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if mode, isControl := strings.CutPrefix(r.URL.Path, "/_mode/"); isControl {
		l.setMode(mode)
		return
	}
	l.mu.Lock()
	mode, requests, held, changed := l.mode, l.requests, l.held, l.changed
	writes := r.Method != http.MethodGet && r.Method != http.MethodHead
	isControl := strings.HasPrefix(r.URL.Path, "/_")
	isHeld := !isControl && (mode == "silent" || mode == "silent-commits" && writes && strings.Contains(r.URL.Path, "/log/"))
	if r.URL.Path == "/_requests" {
		l.requests = nil
	} else if !isControl {
		l.requests = append(l.requests, r.Method+" "+r.URL.Path)
	}
	if isHeld && !isClosed(held) {
		close(held)
	}
	l.mu.Unlock()

	switch {
	case r.URL.Path == "/_requests":
		_ = json.NewEncoder(w).Encode(append([]string{}, requests...)) // the client reports a broken answer
	case isControl:
		select {
		case <-held:
			_, _ = io.WriteString(w, "true")
		case <-changed:
		}
	case isHeld:
		<-changed
		panic(http.ErrAbortHandler)
	case mode == "down":
		refuse(w, r, http.StatusServiceUnavailable, "ServiceUnavailable")
	case mode == "not-found":
		http.NotFound(w, r)
	case mode == "read-only" && writes:
		refuse(w, r, http.StatusForbidden, "AccessDenied")
	default:
		l.next.ServeHTTP(w, r)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func refuse(w http.ResponseWriter, r *http.Request, status int, code string) {
	_, _ = io.Copy(io.Discard, r.Body)
	w.WriteHeader(status)
	_, _ = io.WriteString(w, "<Error><Code>"+code+"</Code></Error>")
}

package sidecar

import (
	"crypto/rand"
	_ "embed" // status.html
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus/promhttp"
)

//go:embed status.html
var statusPage string

// pageNames are the paths of the sidecar's own pages.
func pageNames() []string {
	return []string{"healthz", "readyz", "metrics", "status", "status.json"}
}

func (s *Sidecar) newPages(m *metrics) map[string]http.Handler {
	return map[string]http.Handler{
		"healthz": readOnly(func(w http.ResponseWriter, _ *http.Request) { writePlainText(w, http.StatusOK, "ok\n") }),
		"readyz":  readOnly(s.serveReady),
		"metrics": readOnly(promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{}).ServeHTTP),
		"status": readOnly(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			nonce := rand.Text()
			w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; script-src 'nonce-"+nonce+"'; connect-src 'self'; frame-ancestors 'none'; base-uri 'none'")
			w.Header().Set("X-Content-Type-Options", "nosniff")
			if _, err := io.WriteString(w, renderStatus(s.Status(), nonce)); err != nil {
				s.options.Logger.Debug("cannot send status page", "error", err)
			}
		}),
		"status.json": readOnly(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			encoder := json.NewEncoder(w)
			encoder.SetIndent("", "  ")
			if err := encoder.Encode(s.Status()); err != nil {
				s.options.Logger.Debug("cannot send status", "error", err)
			}
		}),
	}
}

// serveReady answers 503 while the sidecar warms, and 200 from then on: what is not local
// is read through. The first line is the state, and further ones say what is wrong.
func (s *Sidecar) serveReady(w http.ResponseWriter, _ *http.Request) {
	h := s.health()
	status, text := http.StatusOK, string(h.state)+"\n"
	if h.state == warming {
		status = http.StatusServiceUnavailable
	}
	if h.missing > 0 {
		text += "objects that are not local: " + strconv.Itoa(h.missing) + "\n"
	}
	if h.err != nil {
		text += "failed and will be retried: " + h.err.Error() + "\n"
	}
	if h.notice != "" {
		text += "notice: " + h.notice + "\n"
	}
	writePlainText(w, status, text)
}

func writePlainText(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text)) // fails only if the client is gone
}

func readOnly(serve http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !slices.Contains([]string{http.MethodGet, http.MethodHead}, r.Method) {
			w.Header().Set("Allow", "GET, HEAD")
			writePlainText(w, http.StatusMethodNotAllowed, "this page can only be read\n")
			return
		}
		w.Header().Set("Cache-Control", "no-store")
		serve(w, r)
	})
}

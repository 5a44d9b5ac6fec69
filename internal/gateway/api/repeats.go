package api

// A client whose answer is lost cannot know whether its request took effect, and a browser may send such a request again by
// itself. So the handler keeps the answers to requests that have a key, and gives a repeat the same answer.

import (
	"bytes"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust/internal/gateway/grant"
)

const (
	keyHeader   = "Idempotency-Key"
	maxKeyBytes = 128
	// For each account, the handler keeps its latest maxKeptAnswers answers. Of a larger answer than maxKeptBody bytes,
	// it keeps only the status and the headers.
	maxKeptAnswers = 256
	maxKeptBody    = 4 << 10
)

// keptAnswer is an [http.ResponseWriter] that records an answer.
type keptAnswer struct {
	request string // the key, the method and the address
	isDone  chan struct{}
	status  int
	header  http.Header
	body    bytes.Buffer
}

func (a *keptAnswer) Header() http.Header { return a.header }

func (a *keptAnswer) WriteHeader(status int) { a.status = status }

func (a *keptAnswer) Write(p []byte) (int, error) { return a.body.Write(p) }

// hadEffect reports whether a repeat must get this answer. Any other request can safely run again.
func (a *keptAnswer) hadEffect() bool {
	commit := a.header.Get(commitHeader)
	return a.status > 0 && a.status < http.StatusMultipleChoices || commit != "" && commit != "0"
}

func (a *keptAnswer) sendTo(w http.ResponseWriter) {
	maps.Copy(w.Header(), a.header)
	w.WriteHeader(a.status)
	_, _ = w.Write(a.body.Bytes()) // fails only if the client is gone
}

// keptAnswers has the answers of each account, the oldest first, so that no account can push out those of another.
type keptAnswers struct {
	mu        sync.Mutex
	byAccount map[grant.Grant][]*keptAnswer
}

// find returns the answer to a request. If isNew, the caller must serve the request into that answer, and then call finish.
func (k *keptAnswers) find(g *grant.Grant, request string) (_ *keptAnswer, isNew bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := k.byAccount[*g]
	if i := slices.IndexFunc(all, func(a *keptAnswer) bool { return a.request == request }); i >= 0 {
		return all[i], false
	}
	answer := &keptAnswer{request: request, isDone: make(chan struct{}), header: make(http.Header)}
	if k.byAccount == nil {
		k.byAccount = make(map[grant.Grant][]*keptAnswer)
	}
	k.byAccount[*g] = append(slices.Delete(all, 0, max(0, len(all)+1-maxKeptAnswers)), answer)
	return answer, true
}

func (k *keptAnswers) finish(g *grant.Grant, answer *keptAnswer) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !answer.hadEffect() {
		k.byAccount[*g] = slices.DeleteFunc(k.byAccount[*g], func(a *keptAnswer) bool { return a == answer })
	}
	if answer.body.Len() > maxKeptBody {
		answer.body = bytes.Buffer{}
	}
	close(answer.isDone)
}

// serveOnce serves a request, unless one with the same key has had an effect. A repeat waits for the first request.
func (k *keptAnswers) serveOnce(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
	g, key := grant.From(r.Context()), r.Header.Get(keyHeader)
	if len(key) > maxKeyBytes {
		writeProblem(w, r, badRequest(keyHeader+": give at most 128 characters"))
		return
	}
	for {
		answer, isNew := k.find(g, key+" "+r.Method+" "+r.URL.RequestURI())
		if isNew {
			defer k.finish(g, answer) //nolint:gocritic // the loop ends here
			// The request goes on without its client, so that a broken connection leaves no half of a change.
			serve(answer, r.WithContext(context.WithoutCancel(r.Context())))
			answer.sendTo(w)
			return
		}
		select {
		case <-r.Context().Done():
			return
		case <-answer.isDone:
		}
		if answer.hadEffect() {
			answer.sendTo(w)
			return
		}
	}
}

// takesKey reports whether a request's answer is kept. Uploads have conditions instead, since their bodies are streams.
func takesKey(method, path string) bool {
	isWrite := method != http.MethodGet && method != http.MethodHead && method != http.MethodOptions
	return isWrite && slices.ContainsFunc([]string{
		"/v1/move", "/v1/move-into", "/v1/copy", "/v1/copy-into", "/v1/remove", "/v1/patch", "/v1/restore", "/v1/restore-deleted",
		"/v1/undo", "/v1/directories", sharesPath,
	}, func(route string) bool { return path == route || strings.HasPrefix(path, route+"/") })
}

// describeKeyHeader adds keyHeader to an operation's parameters in the OpenAPI document.
func describeKeyHeader(_ *huma.OpenAPI, op *huma.Operation) {
	if takesKey(op.Method, op.Path) {
		parameter := headerParam(keyHeader)
		parameter.Description = "A random text. A repeat of the request with the same key gets the first answer, and has no second effect."
		op.Parameters = append(op.Parameters, parameter)
	}
}

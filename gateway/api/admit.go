package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
)

const (
	// freeDocument is the size in bytes up to which a document waits for no others.
	freeDocument = 16 << 10
	// documentWait bounds how long a larger one waits.
	documentWait = 30 * time.Second
	// maxValues bounds the names and values of a document, each of which takes far more
	// memory than text. The largest Create has about 37,000.
	maxValues = 50_000
)

// documentRoute is a route that takes a document.
type documentRoute struct {
	may func(context.Context) error // refuses those who may not send one
	// members is the schema of a document that huma decodes; the database checks the others.
	members *huma.Schema
}

// admit reads a request's document, if the request may send one and parsing it takes bounded
// memory. Large documents wait for room. The caller calls done, also after an error.
func (h *Handler) admit(w http.ResponseWriter, r *http.Request, route documentRoute) (done func(), err error) {
	done = func() {}
	if err := route.may(r.Context()); err != nil {
		return done, err
	}
	most := h.options.MaxDocument
	body := http.MaxBytesReader(w, r.Body, most)
	var text bytes.Buffer
	if _, err = io.CopyN(&text, body, freeDocument); err == nil {
		if r.ContentLength > 0 {
			most = min(most, r.ContentLength)
		}
		if done, err = h.documentBytes.reserve(r.Context(), most); err != nil {
			return done, err
		}
		text.Grow(int(min(most, max(r.ContentLength, 0)))) // doubling would take three times as much
		_, err = text.ReadFrom(body)
	}
	document, undecoded := decodeText(text.Bytes())
	if _, large := errors.AsType[*http.MaxBytesError](err); large || countValues(document) > maxValues {
		return done, newProblem(stardust.StatusInvalidArgument, codeTooLarge,
			fmt.Sprintf("a document has at most %d bytes and %d values", h.options.MaxDocument, maxValues), http.StatusRequestEntityTooLarge)
	}
	if err != nil && err != io.EOF {
		return done, newProblem(stardust.StatusInvalidArgument, codeBody, "the document is incomplete: "+err.Error(), http.StatusBadRequest)
	}
	if undecoded != nil {
		return done, undecoded
	}
	r.Body = io.NopCloser(bytes.NewReader(document))
	if route.members == nil {
		return done, nil
	}
	return done, h.checkMembers(document, route.members)
}

var errBusy = errors.New("too many large documents are under way: try again in a moment")

// documentBytes bounds the large documents in memory. Each account may hold half of the
// room, so that one that is slow cannot keep the others waiting.
type documentBytes struct {
	each int64
	all  *semaphore.Weighted
	own  sync.Map // of *semaphore.Weighted, by the grant's name
}

func newDocumentBytes(each int64) *documentBytes {
	return &documentBytes{each: each, all: semaphore.NewWeighted(max(each, 2*each))}
}

// reserve waits for room for n bytes. release may be called after an error, too.
func (d *documentBytes) reserve(ctx context.Context, n int64) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, documentWait)
	defer cancel()
	value, _ := d.own.LoadOrStore(grant.From(ctx).Name, semaphore.NewWeighted(d.each))
	own := value.(*semaphore.Weighted)
	if own.Acquire(ctx, n) != nil {
		return func() {}, errBusy
	}
	if d.all.Acquire(ctx, n) != nil {
		own.Release(n)
		return func() {}, errBusy
	}
	return func() { d.all.Release(n); own.Release(n) }, nil
}

// countValues counts the strings, words, objects and arrays of a JSON or DUST text.
func countValues(text []byte) (n int) {
	inWord := false
	for i := 0; i < len(text); i++ {
		wasWord := inWord
		switch inWord = false; text[i] {
		case ' ', '\t', '\r', '\n', ',', ':', ']', '}':
		case '[', '{':
			n++
		case '"':
			for n, i = n+1, i+1; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		default:
			if inWord = true; !wasWord {
				n++
			}
		}
	}
	return n
}

package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/internal/patience"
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

// admit reads a request's document, if the request may send one and parsing it takes bounded
// memory. Large documents wait until they fit into MaxDocument together. The caller calls
// done, also after an error.
func (h *Handler) admit(w http.ResponseWriter, r *http.Request, may func(context.Context) error) (done func(), err error) {
	done = func() {}
	if err := may(r.Context()); err != nil {
		return done, err
	}
	most := h.options.MaxDocument
	body := http.MaxBytesReader(w, r.Body, most)
	var text bytes.Buffer
	if _, err = io.CopyN(&text, body, freeDocument); err == nil {
		if r.ContentLength > 0 {
			most = min(most, r.ContentLength)
		}
		ctx, cancel := context.WithTimeout(r.Context(), documentWait)
		defer cancel()
		if h.documentBytes.Acquire(ctx, most) != nil {
			return done, patience.ErrBusy
		}
		done = func() { h.documentBytes.Release(most) }
		_, err = text.ReadFrom(body)
	}
	if _, large := errors.AsType[*http.MaxBytesError](err); large || countValues(text.Bytes()) > maxValues {
		return done, newProblem(stardust.StatusInvalidArgument, codeTooLarge,
			fmt.Sprintf("a document has at most %d bytes and %d values", h.options.MaxDocument, maxValues), http.StatusRequestEntityTooLarge)
	}
	if err != nil && err != io.EOF {
		return done, newProblem(stardust.StatusInvalidArgument, codeBody, "the document did not arrive whole: "+err.Error(), http.StatusBadRequest)
	}
	r.Body = io.NopCloser(&text)
	return done, nil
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

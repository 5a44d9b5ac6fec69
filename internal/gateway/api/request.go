package api

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/gateway/grant"
)

// checkURL refuses what net/http would silently read as another address: it redirects a
// path with dots to where they lead, and drops the parameters that it cannot decode.
func checkURL(address *url.URL) error {
	for name := range strings.SplitSeq(address.Path, "/") {
		if name == "." || name == ".." {
			return badRequest(fmt.Sprintf("path: %q is not a name", name))
		}
	}
	if _, err := url.ParseQuery(address.RawQuery); err != nil {
		return badRequest(fmt.Sprintf("query: %.200s", err))
	}
	return nil
}

// checkQuery refuses a parameter that is given with two values, or is neither true nor false.
func checkQuery(query url.Values, parameters []*huma.Param) error {
	for _, p := range parameters {
		if p.In != "query" || p.Schema.Type == "array" {
			continue
		}
		for _, value := range query[p.Name] {
			if value != query.Get(p.Name) {
				return badRequest(p.Name + ": is given more than once")
			}
			if _, err := strconv.ParseBool(value); err != nil && value != "" && p.Schema.Type == "boolean" {
				return badRequest(fmt.Sprintf("%s: %.80q is neither true nor false", p.Name, value))
			}
		}
	}
	return nil
}

// maxSmallDocument bounds a login or the request for a link, in bytes.
const maxSmallDocument = 16 << 10

// checkJSONMembers refuses a text unless it is one JSON object with the members of a schema,
// each at most once. Their case does not matter, since Go's untagged structs send "Path" for
// "path". encoding/json alone takes the last of two, and null for nothing.
func (h *Handler) checkJSONMembers(text []byte, schema *huma.Schema) error {
	var members map[string]jsontext.Value
	if err := jsonv2.Unmarshal(text, &members); err != nil {
		return badRequest(fmt.Sprintf("the document is not a JSON object: %.200s", err))
	}
	schema = h.Document().Components.Schemas.SchemaFromRef(schema.Ref)
	known := slices.Sorted(maps.Keys(schema.Properties))
	refuse := func(format string, name string) error {
		message := fmt.Sprintf(format+"; the members are %s", name, strings.Join(known, ", "))
		return newProblem(stardust.StatusInvalidArgument, "", message, http.StatusUnprocessableEntity)
	}
	given := make(map[string]jsontext.Value)
	for name, value := range members {
		i := slices.IndexFunc(known, func(member string) bool { return strings.EqualFold(member, name) })
		if i < 0 {
			return refuse("%.80q: unknown member", name)
		}
		if _, repeated := given[known[i]]; repeated {
			return refuse("%q: is given more than once", known[i])
		}
		given[known[i]] = value
	}
	for _, name := range schema.Required {
		if value, ok := given[name]; !ok || value.Kind() == 'n' {
			return refuse("%q: is missing", name)
		}
	}
	return nil
}

// readSmallJSON reads a request's JSON into the struct that v points to. It takes any content
// type, since curl -d calls everything a form.
func (h *Handler) readSmallJSON(w http.ResponseWriter, r *http.Request, schema *huma.Schema, v any) error {
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxSmallDocument))
	if err != nil {
		return bodyError(err)
	}
	text = parse.Text(text)
	if err := h.checkJSONMembers(text, schema); err != nil {
		return err
	}
	err = json.Unmarshal(text, v)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return badRequest(fmt.Sprintf("%s: %.80s is not of the type %s", wrong.Field, wrong.Value, wrong.Type))
	}
	return err
}

// jsonBody describes a request's body.
func jsonBody(schema *huma.Schema) *huma.RequestBody {
	return &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{typeJSON: {Schema: schema}}}
}

const (
	// maxUnreservedDocument is the size in bytes up to which a request's document needs no reservation of memory.
	maxUnreservedDocument = 16 << 10
	// documentWait is the longest time that a large document waits for memory.
	documentWait = 30 * time.Second
	// maxValues bounds the names and values of a document, each of which takes far more
	// memory than text. The largest Create has about 37,000.
	maxValues = 50_000
)

// documentRoute is a route that takes a document.
type documentRoute struct {
	authorize func(context.Context) error // returns an error if the request may not use the route
	// members is the schema of a document that huma decodes; the database checks the others.
	members *huma.Schema
}

// admitDocument reads a request's document, if the request may send one and parsing it takes bounded memory. Large documents
// wait for memory. The caller calls done, also after an error.
func (h *Handler) admitDocument(w http.ResponseWriter, r *http.Request, route documentRoute) (done func(), err error) {
	done = func() {}
	if err := route.authorize(r.Context()); err != nil {
		return done, err
	}
	most := h.options.MaxDocument
	body := http.MaxBytesReader(w, r.Body, most)
	var text bytes.Buffer
	if _, err = io.CopyN(&text, body, maxUnreservedDocument); err == nil {
		if r.ContentLength > 0 {
			most = min(most, r.ContentLength)
		}
		if done, err = h.documentBudget.reserve(r.Context(), most); err != nil {
			return done, err
		}
		text.Grow(int(min(most, max(r.ContentLength, 0)))) // growing by doubling would take three times the memory
		_, err = text.ReadFrom(body)
	}
	document := parse.Text(text.Bytes())
	if _, large := errors.AsType[*http.MaxBytesError](err); large || countValues(document) > maxValues {
		return done, newProblem(stardust.StatusInvalidArgument, codeTooLarge,
			fmt.Sprintf("a document has at most %d bytes and %d values", h.options.MaxDocument, maxValues), http.StatusRequestEntityTooLarge)
	}
	if err != nil && err != io.EOF {
		return done, newProblem(stardust.StatusInvalidArgument, codeBody, "the document is incomplete: "+err.Error(), http.StatusBadRequest)
	}
	r.Body = io.NopCloser(bytes.NewReader(document))
	if route.members == nil {
		return done, nil
	}
	return done, h.checkJSONMembers(document, route.members)
}

var errBusy = errors.New("too many large documents are under way: try again in a moment")

// documentBudget bounds the large documents in memory. Each account may hold half of the
// room, so that one that is slow cannot keep the others waiting.
type documentBudget struct {
	each int64
	all  *semaphore.Weighted
	own  sync.Map // a *semaphore.Weighted for each account, by the grant's name
}

func newDocumentBudget(each int64) *documentBudget {
	return &documentBudget{each: each, all: semaphore.NewWeighted(max(each, 2*each))}
}

// reserve waits for room for n bytes. release may be called after an error, too.
func (d *documentBudget) reserve(ctx context.Context, n int64) (release func(), err error) {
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

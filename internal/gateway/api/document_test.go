package api_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"mime"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust/client"
	"github.com/stardustdb/stardust/internal/gateway/api"
)

// documented validates traffic between a client and the handler against the OpenAPI
// document: the operation, status, content type and body schema.
type documented struct {
	t    testing.TB
	next http.RoundTripper

	mu       sync.Mutex
	doc      *huma.OpenAPI
	succeded map[string]bool // operation ids
}

func newDocumented(t testing.TB, h *api.Handler) *documented {
	t.Helper()
	return &documented{t: t, next: http.DefaultTransport, doc: h.Document(), succeded: map[string]bool{}}
}

func (d *documented) RoundTrip(r *http.Request) (*http.Response, error) {
	op := d.find(r.Method, r.URL.Path)
	if op == nil {
		d.t.Errorf("%s %s is not in the document", r.Method, r.URL.Path)
		return d.next.RoundTrip(r)
	}
	for name := range r.URL.Query() {
		if !slices.ContainsFunc(op.Parameters, func(p *huma.Param) bool { return p.In == "query" && p.Name == name }) {
			d.t.Errorf("%s takes no parameter %s by the document", op.OperationID, name)
		}
	}
	d.checkRequest(op, r)
	resp, err := d.next.RoundTrip(r)
	if err != nil {
		return resp, err
	}
	d.check(op, resp)
	return resp, nil
}

// find returns the operation of a path.
func (d *documented) find(method, path string) *huma.Operation {
	for template, item := range d.doc.Paths {
		prefix, _, bound := strings.Cut(template, "{")
		if path != template && (!bound || !strings.HasPrefix(path, prefix)) {
			continue
		}
		return map[string]*huma.Operation{
			http.MethodGet: item.Get, http.MethodPut: item.Put, http.MethodPost: item.Post, http.MethodDelete: item.Delete,
			http.MethodHead: item.Head, http.MethodPatch: item.Patch,
		}[method]
	}
	return nil
}

func (d *documented) check(op *huma.Operation, resp *http.Response) {
	d.mu.Lock()
	defer d.mu.Unlock()
	described := op.Responses[strconv.Itoa(resp.StatusCode)]
	if described == nil && resp.StatusCode >= http.StatusBadRequest {
		described = op.Responses["default"]
	}
	if described == nil {
		d.t.Errorf("%s: the status %d is not in the document", op.OperationID, resp.StatusCode)
		return
	}
	if resp.StatusCode < http.StatusBadRequest {
		d.succeded[op.OperationID] = true
	}
	kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	content := described.Content[kind]
	if content == nil {
		if kind != "" || len(described.Content) > 0 {
			d.t.Errorf("%s: the content type %q of status %d is not in the document", op.OperationID, kind, resp.StatusCode)
		}
		return
	}
	if !strings.HasSuffix(kind, "json") || content.Schema == nil || resp.Request.Method == http.MethodHead {
		return
	}
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		d.t.Error(err)
	}
	_ = resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(text))
	d.validate(op, content.Schema, huma.ModeReadFromServer, text)
}

// checkRequest validates a request's required parameters and its JSON body.
func (d *documented) checkRequest(op *huma.Operation, r *http.Request) {
	for _, p := range op.Parameters {
		if p.Required && (p.In == "query" && !r.URL.Query().Has(p.Name) || p.In == "header" && r.Header.Get(p.Name) == "") {
			d.t.Errorf("%s: the parameter %s is missing", op.OperationID, p.Name)
		}
	}
	const kind = "application/json"
	if r.Header.Get("Content-Type") != kind {
		return
	}
	if op.RequestBody == nil || op.RequestBody.Content[kind] == nil {
		d.t.Errorf("%s takes no JSON by the document", op.OperationID)
		return
	}
	text, err := io.ReadAll(r.Body)
	if err != nil {
		d.t.Error(err)
	}
	r.Body = io.NopCloser(bytes.NewReader(text))
	d.validate(op, op.RequestBody.Content[kind].Schema, huma.ModeWriteToServer, text)
}

func (d *documented) validate(op *huma.Operation, schema *huma.Schema, mode huma.ValidateMode, text []byte) {
	var value any
	if err := json.Unmarshal(text, &value); err != nil {
		d.t.Errorf("%s: %v in %s", op.OperationID, err, text)
		return
	}
	result := &huma.ValidateResult{}
	huma.Validate(d.doc.Components.Schemas, schema, huma.NewPathBuffer([]byte("body"), 0), mode, value, result)
	for _, err := range result.Errors {
		d.t.Errorf("%s: %v: %s", op.OperationID, err, text)
	}
}

// all fails the test for each documented operation that was not used.
func (d *documented) all() {
	for path, item := range d.doc.Paths {
		for _, op := range []*huma.Operation{item.Get, item.Put, item.Post, item.Delete, item.Head, item.Patch} {
			if op != nil && !d.succeded[op.OperationID] {
				d.t.Errorf("%s (%s) was not driven to success", op.OperationID, path)
			}
		}
	}
}

// Decoding ignores a member that only one side has, so no round trip would notice it.
func TestTheClientsTypesHaveTheMembersOfTheDocument(t *testing.T) {
	schemas := api.New(openDB(t), &api.Options{Uploads: t.TempDir()}).Document().Components.Schemas.Map()
	for _, value := range []any{
		client.Change{},
		client.Commit{},
		Conditions{},
		client.Deletion{},
		Entry{},
		Fact{},
		client.Found{},
		GrowthPoint{},
		client.Info{},
		Listing{},
		Outline{},
		PatchRequest{},
		SharedChunk{},
		SharedFile{},
		Sharing{},
		Suggestion{},
		Tally{},
		Transaction{},
		Unfinished{},
		client.Version{},
	} {
		of := reflect.TypeOf(value)
		var got, want []string
		for _, field := range reflect.VisibleFields(of) {
			if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); !field.Anonymous {
				got = append(got, strings.ToLower(cmp.Or(name, field.Name)))
			}
		}
		for name := range schemas[of.Name()].Properties {
			want = append(want, strings.ToLower(name))
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Errorf("%v has %v, but the document has %v", of, got, want)
		}
	}
}

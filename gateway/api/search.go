package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/text/unicode/norm"

	"github.com/stardustdb/stardust"
)

// maxSearch bounds how long one search goes on.
const maxSearch = 10 * time.Second

// Found is a node that a search found.
type Found struct {
	Path     string    `json:"path" doc:"From where the search began, with a leading slash."`
	Record   Record    `json:"record"`
	Modified time.Time `json:"modified,omitzero" required:"false" doc:"Its modification time; largest leaves it out."`
	Symlink  bool      `json:"symlink,omitempty" doc:"It is a symbolic link, whose content is its target."`
}

// Findings are what a search found.
type Findings struct {
	Found    []Found `json:"found"`
	Complete bool    `json:"complete" doc:"Everything was looked at: there is nothing more."`
}

func (h *Handler) addSearch() {
	h.describe(huma.Operation{
		OperationID: "search", Method: http.MethodGet, Path: "/v1/search/{path}", Tags: []string{"files"},
		Summary:     "Find files and directories beneath a path by a part of their names.",
		Description: "Upper and lower case are the same, as are composed and decomposed accents. It stops at limit, or after ten seconds, and says so.",
		Parameters: []*huma.Param{
			pathParam(), atParam(),
			{Name: "name", In: "query", Required: true, Schema: &huma.Schema{Type: "string"}, Description: "A part of the name, or a pattern with * or ? for all of it, such as *.jpg."},
			queryParam("limit", integerSchema(1), "The most to return; the default is 100."),
		},
		Responses: h.responses(h.schema(Findings{}), "200"),
	}, fresh(h.search))
}

type found struct {
	Path     string    `json:"path"`
	Record   any       `json:"record"`
	Modified time.Time `json:"modified,omitzero"`
	Symlink  bool      `json:"symlink,omitempty"`
}

type findings struct {
	Found    []found `json:"found"`
	Complete bool    `json:"complete"`
}

func (h *Handler) search(r *http.Request) (*findings, error) {
	limit, err := limitOf(r.URL.Query(), 100)
	if err != nil {
		return nil, err
	}
	part := searchable(r.URL.Query().Get("name"))
	if part == "" {
		return nil, badRequest("name: give a part of the name to look for")
	}
	snapshot, err := h.snapshot(r)
	if err != nil {
		return nil, err
	}
	tree := snapshot.Tree().WithContext(r.Context())
	record, err := tree.Resolve(pathOf(r))
	if err != nil {
		return nil, err
	}
	result := &findings{Found: []found{}}
	var failed error
	result.Complete, err = walk(r.Context(), tree, record, func(entry stardust.Entry) bool {
		if entry.Path == "" || !matches(searchable(entry.Record.Name), part) {
			return true
		}
		if len(result.Found) == limit {
			return false
		}
		var timed Entry
		timed, failed = h.entry(tree, entry.Record)
		result.Found = append(result.Found, found{"/" + entry.Path, entry.Record, timed.Modified, timed.Symlink})
		return failed == nil
	})
	return result, cmp.Or(err, failed)
}

// matches reports whether a name contains a text, or fits it as a pattern.
func matches(name, text string) bool {
	fits := false
	if strings.ContainsAny(text, "*?") {
		fits, _ = path.Match(text, name) // a malformed pattern is only text
	}
	return fits || strings.Contains(name, text)
}

// searchable returns a name in one case, and with accents in one form: macOS writes them apart.
func searchable(name string) string { return norm.NFC.String(strings.ToLower(name)) }

// walk visits a node and what is beneath it, for as long as a search may take or until
// see has seen enough. It reports whether it visited everything.
func walk(ctx context.Context, tree stardust.Tree, node stardust.Record, see func(stardust.Entry) (more bool)) (all bool, err error) {
	bounded, cancel := context.WithTimeout(ctx, maxSearch)
	defer cancel()
	for entry, err := range tree.WithContext(bounded).Walk(node.Entity) {
		switch {
		case err != nil && errors.Is(bounded.Err(), context.DeadlineExceeded) && ctx.Err() == nil:
			return false, nil
		case err != nil:
			return false, err
		case !see(entry):
			return false, nil
		}
	}
	return true, nil
}

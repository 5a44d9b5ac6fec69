package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
	"github.com/stardustdb/stardust/internal/db/tree"
)

const (
	// maxSearchTime bounds how long one search goes on.
	maxSearchTime = 10 * time.Second
	// maxFoundAttributeBytes ends an answer early, when the attributes in it are larger.
	maxFoundAttributeBytes = 8 << 20
)

// Found is a node that a search found.
type Found struct {
	Path     string    `json:"path" doc:"From where the search began, with a leading slash."`
	Record   Record    `json:"record"`
	Modified time.Time `json:"modified,omitzero" required:"false" doc:"Its modification time; largest leaves it out."`
	Symlink  bool      `json:"symlink,omitempty" doc:"It is a symbolic link, whose content is its target."`
	// Attributes is a pointer so that Found stays comparable.
	Attributes *map[string]any `json:"attributes,omitempty" doc:"Those that the account may read; only with where or orderBy."`
}

// Findings are what a search found.
type Findings struct {
	Found    []Found `json:"found"`
	Complete bool    `json:"complete" doc:"Everything was looked at: there is nothing more."`
	Next     string  `json:"next,omitempty" doc:"If the search is not complete, the after that continues it. It is missing if the search has got no further."`
}

func (h *Handler) addSearch() {
	text := &huma.Schema{Type: "string"}
	h.describe(huma.Operation{
		OperationID: "search", Method: http.MethodGet, Path: "/v1/search/{path}", Tags: []string{"files"},
		Summary: "Find files and directories beneath a path by their attributes, or by a part of their names.",
		Description: "It needs name, where or orderBy; docs/reference/queries.md has the rules. It stops at limit, or after ten seconds, and says so. " +
			"An account may name only the attributes that it may read, and a link none.",
		Parameters: []*huma.Param{
			pathParam(), atParam(),
			queryParam("name", text, "A part of the name, or a pattern with * or ? for all of it, such as *.jpg. "+
				"Upper and lower case are the same, as are composed and decomposed accents."),
			queryParam("where", &huma.Schema{Type: "array", Items: text}, "A condition such as owner=ada or year>=2020, or a filter in JSON. It may be repeated."),
			queryParam("orderBy", text, "The attribute to order by, with - in front for the reverse. The default is the order of the paths."),
			queryParam("after", text, "The next of an earlier answer. Without at, the search continues in that answer's revision."),
			queryParam("limit", integerSchema(1), "The most to return; the default is 100."),
		},
		Responses: h.responses(h.schema(Findings{}), "200"),
	}, serveUncached(h.search))
}

type found struct {
	Path       string          `json:"path"`
	Record     any             `json:"record"`
	Modified   time.Time       `json:"modified,omitzero"`
	Symlink    bool            `json:"symlink,omitempty"`
	Attributes shownAttributes `json:"attributes,omitzero"`
}

type findings struct {
	Found    []found `json:"found"`
	Complete bool    `json:"complete"`
	Next     string  `json:"next,omitempty"`
}

// searchRequest is the checked query string of a search.
type searchRequest struct {
	options  stardust.FindOptions
	limit    int
	revision int64 // zero for the present
}

func (h *Handler) parseSearch(r *http.Request) (*searchRequest, error) {
	values := r.URL.Query()
	s := new(searchRequest)
	s.options = stardust.FindOptions{Where: values["where"], OrderBy: values.Get("orderBy"), After: values.Get("after")}
	s.options.OmitAttributes = len(s.options.Where) == 0 && s.options.OrderBy == ""
	s.options.FrontEnd.NamePart, s.options.FrontEnd.OmitTop = values.Get("name"), true
	if s.options.FrontEnd.NamePart == "" && s.options.OmitAttributes {
		return nil, badRequest("name: give a part of the name to look for, or a condition in where")
	}
	if !s.options.OmitAttributes && isLink(r.Context()) {
		return nil, linkAttributesError()
	}
	query, err := stardust.ParseQuery(nil, &s.options)
	if err != nil {
		return nil, err
	}
	for _, name := range query.AttributeNames() {
		if !mayRead(grant.From(r.Context()), name) {
			message := tree.Quote(name) + ": this user or token may not read that attribute"
			return nil, newProblem(stardust.StatusUnavailable, codeForbidden, message, http.StatusForbidden)
		}
	}
	s.limit, err = limitOf(values, 100)
	if err != nil {
		return nil, err
	}
	s.revision, err = h.revisionOf(r, "at")
	if s.revision == 0 && !isLink(r.Context()) { // a link always sees the one revision that it shows
		s.revision = query.Revision()
	}
	return s, err
}

func (h *Handler) search(r *http.Request) (*findings, error) {
	s, err := h.parseSearch(r)
	if err != nil {
		return nil, err
	}
	snapshot, err := h.snapshotAt(r.Context(), s.revision)
	if err != nil {
		return nil, err
	}
	view := snapshot.Tree().WithContext(r.Context())
	bounded, cancel := context.WithTimeout(r.Context(), maxSearchTime)
	defer cancel()
	top := strings.TrimSuffix("/"+trimSlashes(pathOf(r)), "/")
	result := &findings{Found: []found{}}
	attributeBytes := 0
	for match, err := range view.WithContext(bounded).Find(top, nil, &s.options) {
		if err != nil && isTimeUp(r.Context(), bounded) {
			return result, nil
		}
		if err != nil {
			return nil, err
		}
		if len(result.Found) == s.limit || attributeBytes > maxFoundAttributeBytes {
			return result, nil
		}
		one, err := h.newFound(view, grant.From(r.Context()), top, &match)
		if err != nil {
			return nil, err
		}
		result.Found = append(result.Found, one)
		attributeBytes += one.Attributes.size()
		result.Next = match.Cursor()
	}
	result.Complete, result.Next = true, ""
	return result, nil
}

// newFound returns a match as an account may see it. top is the path that was searched.
func (h *Handler) newFound(view stardust.Tree, g *grant.Grant, top string, match *stardust.Match) (found, error) {
	entry, err := h.entry(view, match.Record)
	one := found{Path: match.Path[len(top):], Record: match.Record, Modified: entry.Modified, Symlink: entry.Symlink}
	if err == nil && match.Attributes != nil {
		one.Attributes, err = readableAttributes(g, match.Attributes)
	}
	return one, err
}

// isTimeUp reports whether a search has reached maxSearchTime while its request still waits.
func isTimeUp(request, bounded context.Context) bool {
	return errors.Is(bounded.Err(), context.DeadlineExceeded) && request.Err() == nil
}

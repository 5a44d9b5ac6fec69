package api

import (
	"cmp"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
)

// total is the answer of /v1/count.
type total struct {
	Count    int64 `json:"count"`
	Revision int64 `json:"revision" doc:"The revision of the database that was counted in."`
}

// facets is the answer of /v1/facets.
type facets struct {
	Facets   []facet `json:"facets" nullable:"false"`
	Revision int64   `json:"revision" doc:"The revision of the database that was counted in."`
}

type facet struct {
	Value any   `json:"value"`
	Count int64 `json:"count" doc:"How many matches have the value."`
}

// TransformSchema implements huma.SchemaTransformer.
func (facet) TransformSchema(_ huma.Registry, s *huma.Schema) *huma.Schema {
	s.Properties["value"] = &huma.Schema{AnyOf: []*huma.Schema{{Type: "string"}, {Type: "number"}, {Type: "boolean"}}}
	return s
}

func (h *Handler) addCountRoutes() {
	h.addRawRoute(huma.Operation{
		OperationID: "count", Method: http.MethodGet, Path: "/v1/count/{path}", Tags: []string{"files"},
		Summary:     "Count the files and directories beneath a path that a search would find.",
		Description: "It fails after ten seconds. An account may name only the attributes that it may read, and a link none.",
		Parameters:  conditionParams(),
		Responses:   h.responses(h.schema(total{}), "200"),
	}, serveQuery(h, countMatches))
	attribute := queryParam("attribute", &huma.Schema{Type: "string"}, "The attribute whose values are counted.")
	attribute.Required = true
	h.addRawRoute(huma.Operation{
		OperationID: "facets", Method: http.MethodGet, Path: "/v1/facets/{path}", Tags: []string{"files"},
		Summary: "Count the values that an attribute has among the matches of a search, the commonest first.",
		Description: "Each element of an array is a value, and a node counts once for each value. Null and objects are left out. " +
			"The limits of a count apply.",
		Parameters: conditionParams(attribute, queryParam("limit", integerSchema(1), "The most values to return; by default and at most 1,000.")),
		Responses:  h.responses(h.schema(facets{}), "200"),
	}, serveQuery(h, countFacets))
}

func countMatches(_ *http.Request, q *queryRequest) (total, error) {
	count, err := q.tree.Count(q.top, nil, &q.options)
	return total{count, q.revision}, err
}

func countFacets(r *http.Request, q *queryRequest) (*facets, error) {
	attribute := r.URL.Query().Get("attribute")
	limit, badLimit := limitOf(r.URL.Query(), stardust.MaxFacets)
	if err := cmp.Or(checkReadable(r.Context(), attribute), badLimit); err != nil {
		return nil, err
	}
	q.options.Limit = limit
	found, err := q.tree.Facets(attribute, q.top, nil, &q.options)
	result := &facets{make([]facet, len(found)), q.revision}
	for i := range found {
		result.Facets[i] = facet(found[i])
	}
	return result, err
}

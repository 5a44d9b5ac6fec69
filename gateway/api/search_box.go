package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/query"
)

const (
	// labelsAttribute has the values that are suggested for a text without a comparison.
	labelsAttribute = "labels"
	maxSuggestions  = 8
	// maxSuggestedBytes leaves out the values that nobody would type, such as the text of a scan.
	maxSuggestedBytes = 200
)

// conditions is the answer of /v1/conditions.
type conditions struct {
	Where      []string `json:"where" nullable:"false"`
	Name       string   `json:"name"`
	Attributes []string `json:"attributes" nullable:"false" doc:"The attributes that where tests."`
	Revision   int64    `json:"revision" doc:"The revision of the database in which the readings were tried."`
}

// suggestion is a way to finish the text of a search box.
type suggestion struct {
	Text      string `json:"text" doc:"The finished text."`
	Attribute string `json:"attribute"`
	Value     string `json:"value" doc:"The value, as text for people."`
	Count     int64  `json:"count" doc:"How many nodes have the value, and meet the text's earlier conditions."`
}

func (h *Handler) addSearchBoxRoutes() {
	parameters := []*huma.Param{pathParam(), atParam(), zoneParam(), queryParam("text", &huma.Schema{Type: "string"}, "What a person has typed.")}
	h.addRawRoute(huma.Operation{
		OperationID: "conditions", Method: http.MethodGet, Path: "/v1/conditions/{path}", Tags: []string{"files"},
		Summary:     "Read the text of a search box as the where and the name of a search.",
		Description: "It takes the first reading that finds something; docs/reference/queries.md lists them. For a link, all text is a name.",
		Parameters:  parameters,
		Responses:   h.responses(h.schema(conditions{}), "200"),
	}, serveQuery(h, readConditions))
	h.addRawRoute(huma.Operation{
		OperationID: "suggestions", Method: http.MethodGet, Path: "/v1/suggestions/{path}", Tags: []string{"files"},
		Summary: "Suggest up to eight values that finish the text of a search box, the commonest first.",
		Description: "A text that ends like owner=a gets the values of that attribute which contain the typed part. " +
			"A text without a comparison gets values of the attribute labels.",
		Parameters: parameters,
		Responses:  h.responses(h.schema([]suggestion{}), "200"),
	}, serveQuery(h, suggest))
}

func readConditions(r *http.Request, q *queryRequest) (*conditions, error) {
	options, err := q.optionsOfText(r.Context(), r.URL.Query().Get("text"))
	if err != nil {
		return nil, err
	}
	parsed, err := parseAllowedQuery(r.Context(), options)
	if err != nil {
		return nil, err
	}
	names := slices.Compact(slices.Sorted(slices.Values(parsed.AttributeNames())))
	return &conditions{append([]string{}, options.Where...), options.FrontEnd.NamePart, append([]string{}, names...), q.revision}, nil
}

// optionsOfText returns the query that the text of a search box means. It refuses a query that the
// request may not run.
func (q *queryRequest) optionsOfText(ctx context.Context, text string) (*stardust.FindOptions, error) {
	optionsOf := func(reading query.Reading) *stardust.FindOptions {
		o := &stardust.FindOptions{Where: reading.Where, OmitAttributes: true, FrontEnd: q.options.FrontEnd}
		o.FrontEnd.NamePart = reading.NamePart
		return o
	}
	if isShareLinkRequest(ctx) {
		return optionsOf(query.Reading{NamePart: strings.TrimSpace(text)}), nil
	}
	now := time.Now().In(q.options.FrontEnd.Zone) //nolint:forbidigo // "yesterday" is relative to the time of the request
	chosen, err := query.ReadSearchBox(text, now, func(reading query.Reading) (bool, error) {
		o := optionsOf(reading)
		o.Limit = 1
		if _, err := parseAllowedQuery(ctx, o); err != nil {
			return false, err
		}
		for _, err := range q.tree.Find(q.top, nil, o) {
			return true, err
		}
		return false, nil
	})
	return optionsOf(chosen), err
}

func suggest(r *http.Request, q *queryRequest) ([]suggestion, error) {
	for _, c := range query.Completions(r.URL.Query().Get("text"), labelsAttribute) {
		found, err := q.complete(r.Context(), &c)
		if errors.Is(err, stardust.StatusInvalidArgument) { // half a text is often no query
			continue
		}
		if len(found) > 0 || err != nil {
			return found, err
		}
	}
	return []suggestion{}, nil
}

// complete returns the commonest attribute values that complete one interpretation of a search
// box's unfinished text.
func (q *queryRequest) complete(ctx context.Context, c *query.Completion) ([]suggestion, error) {
	if err := checkReadable(ctx, c.Attribute); err != nil {
		return nil, err
	}
	options, err := q.optionsOfText(ctx, c.Earlier)
	if err != nil {
		return nil, err
	}
	options.Limit, options.FrontEnd.ValuePart = maxSuggestions, c.Part
	values, err := q.tree.Facets(c.Attribute, q.top, nil, options)
	var found []suggestion
	for _, f := range values {
		shown := fmt.Sprint(f.Value)
		if len(shown) > maxSuggestedBytes {
			continue
		}
		var literal strings.Builder
		encoder := json.NewEncoder(&literal)
		encoder.SetEscapeHTML(false) // a person reads the text
		_ = encoder.Encode(f.Value)  // a facet's value always has a JSON form
		found = append(found, suggestion{c.Head + strings.TrimSpace(literal.String()), c.Attribute, shown, f.Count})
	}
	return found, err
}

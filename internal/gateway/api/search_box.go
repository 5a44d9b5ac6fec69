package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/query"
	"github.com/stardustdb/stardust/internal/db/tree"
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
	Where      []string     `json:"where" nullable:"false"`
	Name       string       `json:"name"`
	Words      []string     `json:"words,omitempty" nullable:"false" doc:"The plain words; only with asWords."`
	Kind       string       `json:"kind,omitempty" enum:"file" doc:"With asWords, conditions find only files."`
	Attributes []string     `json:"attributes" nullable:"false" doc:"The attributes that where tests."`
	Missing    []string     `json:"missing,omitempty" nullable:"false" doc:"Those of the attributes that no file beneath the path has; only with asWords."`
	Unmet      []comparison `json:"unmet,omitempty" nullable:"false" doc:"The comparisons of the other attributes that no file beneath the path meets; only with asWords."`
	Exclusions []string     `json:"exclusions,omitempty" nullable:"false" doc:"A condition for each thing that where asks to leave out, such as labels=keep for labels!=keep."`
	HasRange   bool         `json:"hasRange,omitempty" doc:"A typed condition compares by <, <=, > or >=, so a search with uncompared may find something."`
	Revision   int64        `json:"revision" doc:"The revision of the database in which the readings were tried."`
}

// comparison is a part of a condition.
type comparison struct {
	Attribute string `json:"attribute"`
	Sign      string `json:"sign" doc:"A comparison by != is given as one by =, since no file has its value."`
	Value     string `json:"value" doc:"As it was typed."`
}

// suggestion is a way to finish the text of a search box.
type suggestion struct {
	Text      string `json:"text" doc:"The finished text."`
	Attribute string `json:"attribute"`
	Value     string `json:"value" doc:"The value, as text for people."`
	Count     int64  `json:"count" doc:"How many nodes have the value, and meet the text's earlier conditions."`
}

func (h *Handler) addSearchBoxRoutes() {
	parameters := []*huma.Param{
		pathParam(), atParam(), zoneParam(), looseAccentsParam(), queryParam("text", &huma.Schema{Type: "string"}, "What a person has typed."),
		queryParam("asWords", &huma.Schema{Type: "boolean"}, "Read the text as the page does: what is no condition is words rather than a name, and conditions find only files."),
	}
	h.addRawRoute(huma.Operation{
		OperationID: "conditions", Method: http.MethodGet, Path: "/v1/conditions/{path}", Tags: []string{"files"},
		Summary:     "Read the text of a search box as the where and the name of a search.",
		Description: "docs/reference/queries.md has the rules. For a link, no text is a condition.",
		Parameters:  parameters,
		Responses:   h.responses(h.schema(conditions{}), "200"),
	}, serveQuery(h, readConditions))
	h.addRawRoute(huma.Operation{
		OperationID: "suggestions", Method: http.MethodGet, Path: "/v1/suggestions/{path}", Tags: []string{"files"},
		Summary: "Suggest up to eight values that finish the text of a search box, the commonest first.",
		Description: "A text that ends like owner=a or owner!=a gets the values of that attribute which contain the typed part. " +
			"A text without a comparison gets values of the attribute labels.",
		Parameters: parameters,
		Responses:  h.responses(h.schema([]suggestion{}), "200"),
	}, serveQuery(h, suggest))
}

func readConditions(r *http.Request, q *queryRequest) (*conditions, error) {
	box := newSearchBox(r, q)
	reading, err := box.read(r.Context(), r.URL.Query().Get("text"))
	if err != nil {
		return nil, err
	}
	options := box.optionsOf(reading)
	parsed, err := parseAllowedQuery(r.Context(), options)
	if err != nil {
		return nil, err
	}
	names := slices.Compact(slices.Sorted(slices.Values(parsed.AttributeNames())))
	var unmet []comparison
	for _, c := range reading.Unmet {
		unmet = append(unmet, comparison{c.Attribute, c.Sign, c.Value})
	}
	return &conditions{
		Where: append([]string{}, reading.Where...), Name: reading.NamePart, Words: reading.Words, Kind: options.Kind,
		Attributes: append([]string{}, names...), Missing: reading.Missing, Unmet: unmet, Exclusions: reading.Exclusions(), Revision: q.revision,
		HasRange: reading.HasRange(),
	}, nil
}

// searchBox reads what a person has typed, for one request.
type searchBox struct {
	*queryRequest

	asWords bool
}

func newSearchBox(r *http.Request, q *queryRequest) searchBox {
	return searchBox{q, boolParam(r, "asWords")}
}

// optionsOf returns the query of a reading.
func (b searchBox) optionsOf(reading query.Reading) *stardust.FindOptions {
	o := &stardust.FindOptions{Where: reading.Where, OmitAttributes: true, FrontEnd: b.options.FrontEnd}
	o.FrontEnd.NamePart, o.FrontEnd.Words = reading.NamePart, reading.Words
	// A directory has no labels, so it would meet labels!=keep. An action on the results would then take the files that
	// the condition leaves out.
	if b.asWords && len(reading.Where) > 0 {
		o.Kind = string(stardust.KindFile)
	}
	return o
}

// read returns what a text means. It refuses a reading that the request may not run.
func (b searchBox) read(ctx context.Context, text string) (query.Reading, error) {
	switch {
	case isShareLinkRequest(ctx) && b.asWords:
		return query.Reading{Words: query.WordsOf(text)}, nil
	case isShareLinkRequest(ctx):
		return query.Reading{NamePart: strings.TrimSpace(text)}, nil
	}
	finds := func(reading query.Reading) (bool, error) { return b.findsAny(ctx, b.top, reading) }
	isStored := func(condition string) bool {
		found, err := b.findsAny(ctx, b.options.FrontEnd.Root, query.Reading{Where: []string{condition}})
		return found && err == nil
	}
	now := time.Now().In(b.options.FrontEnd.Zone) //nolint:forbidigo // "yesterday" is relative to the time of the request
	if !b.asWords {
		return query.ReadSearchBox(text, now, finds)
	}
	reading, err := query.ReadSearchBoxAsWords(text, now, finds, isStored)
	refused, isRefused := errors.AsType[*tree.RefusedError](err)
	if isRefused && refused.Reason == tree.Invalid {
		err = badRequest(refused.Message)
	}
	return reading, err
}

// findsAny reports whether a reading has a match beneath a path of the database.
func (b searchBox) findsAny(ctx context.Context, top string, reading query.Reading) (bool, error) {
	o := b.optionsOf(reading)
	o.Limit = 1
	if _, err := parseAllowedQuery(ctx, o); err != nil {
		return false, err
	}
	for _, err := range b.tree.Find(top, nil, o) {
		return true, err
	}
	return false, nil
}

func suggest(r *http.Request, q *queryRequest) ([]suggestion, error) {
	for _, c := range query.Completions(r.URL.Query().Get("text"), labelsAttribute) {
		found, err := newSearchBox(r, q).complete(r.Context(), &c)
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
func (b searchBox) complete(ctx context.Context, c *query.Completion) ([]suggestion, error) {
	if err := checkReadable(ctx, c.Attribute); err != nil {
		return nil, err
	}
	reading, err := b.read(ctx, c.Earlier)
	if err != nil {
		return nil, err
	}
	options := b.optionsOf(reading)
	if b.asWords { // the finished text has a condition
		options.Kind = string(stardust.KindFile)
	}
	options.Limit, options.FrontEnd.ValuePart = maxSuggestions, c.Part
	values, err := b.tree.Facets(c.Attribute, b.top, nil, options)
	var found []suggestion
	for _, f := range values {
		shown := fmt.Sprint(f.Value)
		if len(shown) > maxSuggestedBytes {
			continue
		}
		found = append(found, suggestion{c.Head + b.typedForm(f.Value), c.Attribute, shown, f.Count})
	}
	return found, err
}

// A text means itself without quotes if it matches plainWords, and not syntaxWord. The page's chips follow the same rule.
var (
	plainWords = regexp.MustCompile(`^[\pL\pN][\pL\pM\pN_&/.+#@-]*( [\pL\pN][\pL\pM\pN_&/.+#@-]*)*$`)
	syntaxWord = regexp.MustCompile(`(?i)(^| )(and|or|not)( |$)|^(true|false|null|none|\PL*|\d+e\d+)$`)
)

// typedForm returns what to type for a value that finishes a comparison.
func (b searchBox) typedForm(value any) string {
	isLoose := b.options.FrontEnd.LooseAccents
	text, isText := value.(string)
	if isLoose && isText && plainWords.MatchString(text) && !syntaxWord.MatchString(text) {
		return text // quotes would leave out its other spellings
	}
	var literal strings.Builder
	encoder := json.NewEncoder(&literal)
	encoder.SetEscapeHTML(false) // a person reads the text
	_ = encoder.Encode(value)    // a facet's value always has a JSON form
	if isLoose {
		return query.ClearNumber(strings.TrimSpace(literal.String()))
	}
	return strings.TrimSpace(literal.String())
}

package client

import (
	"context"
	"net/http"
	"net/url"
)

// Conditions are what the text of a search box means.
type Conditions struct {
	// Where and Name are for [FindOptions].
	Where []string
	Name  string
	// Words and Kind are for [FindOptions] too. Only [Client.ConditionsAsWords] sets them, Missing and Unmet.
	Words []string
	Kind  string
	// Attributes are the attributes that Where tests, and Missing are those of them that no file has.
	Attributes, Missing []string
	// Unmet are the comparisons of the other attributes that no file meets. One by != is given with the sign =.
	Unmet []struct{ Attribute, Sign, Value string }
	// Revision is the revision in which the readings were tried.
	Revision int64
}

// Conditions returns the first reading of a search box's text that finds something beneath a path, at a revision
// (zero: the latest). It has the errors of [Client.Count]. It is safe for concurrent use.
func (c *Client) Conditions(ctx context.Context, path, text string, at int64) (conditions Conditions, err error) {
	err = c.call(ctx, searchBoxRequest("conditions", path, text, at), &conditions)
	return conditions, err
}

// ConditionsAsWords is like [Client.Conditions], but reads the text as the page does. What is no condition is words
// rather than a name, and conditions find only files.
func (c *Client) ConditionsAsWords(ctx context.Context, path, text string, at int64) (conditions Conditions, err error) {
	r := searchBoxRequest("conditions", path, text, at)
	r.query.Set("asWords", "true")
	err = c.call(ctx, r, &conditions)
	return conditions, err
}

// Suggestion is a way to finish the text of a search box.
type Suggestion struct {
	Text             string // the finished text
	Attribute, Value string // for people to read
	Count            int64  // the nodes that have the value, and meet the text's earlier conditions
}

// Suggestions returns up to eight values that finish a text such as "owner=a", the commonest first. Otherwise it is
// like [Client.Conditions].
func (c *Client) Suggestions(ctx context.Context, path, text string, at int64) (suggestions []Suggestion, err error) {
	err = c.call(ctx, searchBoxRequest("suggestions", path, text, at), &suggestions)
	return suggestions, err
}

func searchBoxRequest(route, path, text string, at int64) *request {
	query := url.Values{"text": {text}}
	setRevision(query, "at", at)
	return &request{method: http.MethodGet, path: under(route, path), query: query}
}

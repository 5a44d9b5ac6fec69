package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
	"strconv"

	"github.com/stardustdb/stardust"
)

// findPageSize is how many matches [Client.Find] asks for in one request.
const findPageSize = 1000

// FindOptions are the options of [Client.Find], [Client.Count] and [Client.Facets]. Nil means the zero value.
type FindOptions struct {
	// Where, OrderBy and Limit are as in [stardust.FindOptions]. A typed time without a zone is in the server's.
	Where   []string
	OrderBy string
	Limit   int
	// At is the revision to search. Zero means the present.
	At int64
	// Kind is "file", "directory" or "symlink". Empty means all.
	Kind string
	// Name is a part of the name in any case, or a pattern with * or ?.
	Name string
	// Words must each be in the name or in an attribute that the account may read, in any case. There may be 100.
	Words []string
}

// findings is one answer of the server to a search.
type findings struct {
	Found    []Found
	Complete bool
	Next     string
}

// UnmarshalJSON implements [json.Unmarshaler].
func (f *Found) UnmarshalJSON(text []byte) error {
	type withoutMethods Found
	wire := struct {
		*withoutMethods
		Attributes json.RawMessage
	}{withoutMethods: (*withoutMethods)(f)}
	err := json.Unmarshal(text, &wire)
	if err == nil && wire.Attributes != nil && string(wire.Attributes) != "null" {
		f.Attributes, err = stardust.Parse(wire.Attributes, stardust.JSON)
	}
	return err
}

// Find is [stardust.Tree.Find] of the nodes beneath a directory. All matches come from one revision. It ends at the
// first error. That is StatusUnavailable with the code "forbidden" for an attribute that the account may not read,
// and StatusUnavailable if the server has searched for ten seconds without a match. It is safe for concurrent use.
func (c *Client) Find(ctx context.Context, path string, filter stardust.Filter, options *FindOptions) iter.Seq2[Found, error] {
	var o FindOptions
	if options != nil {
		o = *options
	}
	return func(yield func(Found, error) bool) {
		err := c.find(ctx, path, filter, &o, func(f Found) bool { return yield(f, nil) })
		if err != nil {
			yield(Found{}, err)
		}
	}
}

func (c *Client) find(ctx context.Context, path string, filter stardust.Filter, o *FindOptions, yield func(Found) bool) error {
	query, err := o.query(filter)
	if err != nil {
		return err
	}
	query.Set("limit", strconv.Itoa(min(cmp.Or(o.Limit, findPageSize), findPageSize)))
	for count := 0; ; {
		var page findings
		err := c.call(ctx, &request{method: http.MethodGet, path: under("search", path), query: query}, &page)
		if err != nil {
			return err
		}
		for _, found := range page.Found {
			count++
			if !yield(found) || count == o.Limit {
				return nil
			}
		}
		if page.Complete {
			return nil
		}
		if page.Next == "" {
			return &stardust.Error{Status: stardust.StatusUnavailable, Op: "find", Message: "the search takes too long; search a smaller directory"}
		}
		query.Set("after", page.Next)
	}
}

// Count is [stardust.Tree.Count] of the nodes beneath a directory. It has the errors of [Client.Find], and returns
// StatusUnavailable if the server has counted for ten seconds. It is safe for concurrent use.
func (c *Client) Count(ctx context.Context, path string, filter stardust.Filter, options *FindOptions) (int64, error) {
	query, err := cmp.Or(options, new(FindOptions)).query(filter)
	if err != nil {
		return 0, err
	}
	var out struct{ Count int64 }
	err = c.call(ctx, &request{method: http.MethodGet, path: under("count", path), query: query}, &out)
	return out.Count, err
}

// Facets is [stardust.Tree.Facets] of the nodes beneath a directory. It has the errors of [Client.Count]. It is safe
// for concurrent use.
func (c *Client) Facets(ctx context.Context, attribute, path string, filter stardust.Filter, options *FindOptions) (facets []stardust.Facet, _ error) {
	query, err := cmp.Or(options, new(FindOptions)).query(filter)
	if err != nil {
		return nil, err
	}
	query.Set("attribute", attribute)
	var out struct{ Facets json.RawMessage }
	err = c.call(ctx, &request{method: http.MethodGet, path: under("facets", path), query: query}, &out)
	if err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(out.Facets))
	decoder.UseNumber()
	err = decoder.Decode(&facets)
	return facets, err
}

// query returns a filter and the options as a query string.
func (o *FindOptions) query(filter stardust.Filter) (url.Values, error) {
	if filter == nil {
		filter = stardust.Filter{}
	}
	text, err := json.Marshal(filter)
	if err != nil {
		return nil, invalid("filter: %v", err)
	}
	query := url.Values{"where": append([]string{string(text)}, o.Where...)}
	query["words"] = o.Words
	if o.Limit != 0 {
		query.Set("limit", strconv.Itoa(o.Limit))
	}
	for name, value := range map[string]string{"orderBy": o.OrderBy, "kind": o.Kind, "name": o.Name} {
		if value != "" {
			query.Set(name, value)
		}
	}
	setRevision(query, "at", o.At)
	return query, nil
}

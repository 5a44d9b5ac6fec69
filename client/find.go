package client

import (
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

// FindOptions are the options of [Client.Find]. Nil means the zero value.
type FindOptions struct {
	// Where, OrderBy and Limit are as in [stardust.FindOptions].
	Where   []string
	OrderBy string
	Limit   int
	// At is the revision to search. Zero means the present.
	At int64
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

// query returns the query string of the first request.
func (o *FindOptions) query(filter stardust.Filter) (url.Values, error) {
	if filter == nil {
		filter = stardust.Filter{}
	}
	text, err := json.Marshal(filter)
	if err != nil {
		return nil, invalid("filter: %v", err)
	}
	limit := findPageSize
	if o.Limit != 0 {
		limit = min(limit, o.Limit)
	}
	query := url.Values{"where": append([]string{string(text)}, o.Where...), "limit": {strconv.Itoa(limit)}}
	if o.OrderBy != "" {
		query.Set("orderBy", o.OrderBy)
	}
	setRevision(query, "at", o.At)
	return query, nil
}

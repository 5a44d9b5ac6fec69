package client

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
)

// Entry is a record with its modification time.
type Entry struct {
	stardust.Record
	Modified time.Time
	Symlink  bool
	// Attributes has the attribute that [ListingOptions.Select] names. Without that option it is nil.
	Attributes *stardust.Document `json:",omitempty"`
}

// UnmarshalJSON reads an entry.
func (e *Entry) UnmarshalJSON(text []byte) error {
	if err := json.Unmarshal(text, &e.Record); err != nil {
		return err
	}
	var rest Found // has an entry's other members
	err := json.Unmarshal(text, &rest)
	e.Modified, e.Symlink, e.Attributes = rest.Modified, rest.Symlink, rest.Attributes
	return err
}

// Listing is a part of a sorted directory.
type Listing struct {
	Revision           int64 // of the database; pass it as At for other parts
	Node               Entry // what is at the path; a file has no entries
	Count, Directories int   // all children, and the directories, which come first
	Bytes              int64 // of the files among them
	Incomplete         bool  // with At, and no Offset: a run at the path was unfinished then
	Entries            []Entry
	Names              []string // in place of Entries, if they were asked for
	Position           *int     // the offset of the child to find; nil if there is none
}

// ListingOptions select a part of a directory. Nil means the zero value.
type ListingOptions struct {
	// At is the revision; zero means the latest.
	At int64
	// Sort is "name", the default, which puts 2 before 10; "size"; or "time".
	Sort       string
	Descending bool
	// Offset children are skipped, and at most Limit returned (zero: 100).
	Offset, Limit int
	// Names asks for names alone, and Find for the position of one.
	Names bool
	Find  string
	// Select names an attribute to return with each entry.
	Select string
}

// Listing returns a part of a directory, in an order for people.
func (c *Client) Listing(ctx context.Context, path string, options *ListingOptions) (listing Listing, err error) {
	query := url.Values{}
	if o := options; o != nil {
		query = url.Values{
			"sort": {o.Sort}, "descending": {strconv.FormatBool(o.Descending)}, "offset": {strconv.Itoa(o.Offset)},
			"names": {strconv.FormatBool(o.Names)}, "find": {o.Find},
		}
		setRevision(query, "at", o.At)
		if o.Select != "" {
			query.Set("select", o.Select)
		}
		if o.Limit != 0 {
			query.Set("limit", strconv.Itoa(o.Limit))
		}
	}
	err = c.call(ctx, &request{method: http.MethodGet, path: under("listing", path), query: query}, &listing)
	return listing, err
}

// ArchiveOf opens some paths within a directory, at a revision (zero: the latest), as one
// stream of the format "tar" or "zip". The caller closes it.
func (c *Client) ArchiveOf(ctx context.Context, directory, format string, at int64, paths ...string) (io.ReadCloser, error) {
	only, _ := json.Marshal(paths) // never fails for strings
	query := url.Values{"format": {format}}
	setRevision(query, "at", at)
	resp, err := c.do(ctx, &request{
		method: http.MethodPost, path: under("archive", directory), query: query,
		header: http.Header{"Content-Type": {"application/x-www-form-urlencoded"}},
		body:   strings.NewReader(url.Values{"only": {string(only)}}.Encode()),
	})
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

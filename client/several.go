package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// RemoveAll removes files and directories with everything in them, in one commit.
func (c *Client) RemoveAll(ctx context.Context, paths ...string) error {
	return c.post(ctx, "/v1/remove", map[string]any{"paths": paths, "recursive": true}, nil)
}

// MoveInto moves files and directories into a directory in one commit, keeping their
// names.
func (c *Client) MoveInto(ctx context.Context, into string, paths ...string) error {
	return c.post(ctx, "/v1/move-into", map[string]any{"paths": paths, "into": into}, nil)
}

// CopyInto copies files and directories, as they were at a revision (zero: now), into a
// directory, keeping their names.
func (c *Client) CopyInto(ctx context.Context, into string, at int64, paths ...string) error {
	return c.post(ctx, "/v1/copy-into", map[string]any{"paths": paths, "at": at, "into": into}, nil)
}

// Tally says how many files some paths stand for.
type Tally struct {
	Files, Directories int64 // among the paths themselves
	FilesBeneath       int64 // beneath those directories, at any depth
}

// Tally counts the files that a removal, a move or a copy of 1 to 4,096 paths would take, at a revision (zero: now). It
// changes nothing, but needs an account that may write. It is safe for concurrent use.
func (c *Client) Tally(ctx context.Context, at int64, paths ...string) (tally Tally, err error) {
	err = c.post(ctx, "/v1/tally", map[string]any{"paths": paths, "at": at}, &tally)
	return tally, err
}

// Outline says how much is in a directory and where its pages begin.
type Outline struct {
	Revision int64    `json:"revision"` // the database's latest revision, which the outline describes
	Count    int      `json:"count"`
	Bytes    int64    `json:"bytes"` // of the files among the children
	Step     int      `json:"step"`  // how many children a page has
	After    []string `json:"after"` // the name after which each page but the first begins
}

// Outline returns the outline of a directory at a revision; zero means the latest.
func (c *Client) Outline(ctx context.Context, path string, at int64) (outline Outline, err error) {
	query := url.Values{}
	setRevision(query, "at", at)
	err = c.call(ctx, &request{method: http.MethodGet, path: under("outline", path), query: query}, &outline)
	return outline, err
}

// Largest finds the largest files beneath a path. complete reports whether all files
// were looked at.
func (c *Client) Largest(ctx context.Context, path string, limit int) (found []Found, complete bool, err error) {
	var out struct {
		Found    []Found
		Complete bool
	}
	query := url.Values{"limit": {strconv.Itoa(limit)}}
	err = c.call(ctx, &request{method: http.MethodGet, path: under("largest", path), query: query}, &out)
	return out.Found, out.Complete, err
}

// GrowthPoint is the database after a commit.
type GrowthPoint struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
	Files    int64     `json:"files"`
	Bytes    int64     `json:"bytes"`   // total size of the files at that point
	Written  int64     `json:"written"` // of all versions up to then
}

// Growth tells how the database grew over its revisions. complete reports whether the
// last point is the present.
func (c *Client) Growth(ctx context.Context) (points []GrowthPoint, complete bool, err error) {
	var out struct {
		Points   []GrowthPoint
		Complete bool
	}
	err = c.call(ctx, &request{method: http.MethodGet, path: "/v1/growth"}, &out)
	return out.Points, out.Complete, err
}

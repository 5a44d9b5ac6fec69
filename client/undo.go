package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/stardustdb/stardust"
)

// Deletion is a file or directory that was deleted.
type Deletion struct {
	Path     string // where it would be now
	From     string // where the revision At has it
	At       int64
	Kind     stardust.RecordKind
	Size     int64
	Revision int64 // the one that deleted it
	Time     time.Time
	Author   string
}

// Deleted returns at most limit (zero: 1000) of the files and directories that were deleted
// beneath a directory, the latest first. complete reports whether those are all.
func (c *Client) Deleted(ctx context.Context, path string, limit int) (deleted []Deletion, complete bool, err error) {
	var out struct {
		Deleted  []Deletion
		Complete bool
	}
	query := url.Values{}
	if limit != 0 {
		query.Set("limit", strconv.Itoa(limit))
	}
	err = c.call(ctx, &request{method: http.MethodGet, path: under("deleted", path), query: query}, &out)
	return out.Deleted, out.Complete, err
}

// Restore gives paths the state that they had at a revision. What was added since stays.
func (c *Client) Restore(ctx context.Context, at int64, paths ...string) error {
	return c.post(ctx, "/v1/restore", map[string]any{"paths": paths, "at": at}, nil)
}

// RestoreDeleted brings deleted files and directories back, a directory with what was deleted from
// it just before. A path that exists is left as it is. It returns StatusNotFound, and restores
// nothing, if a path never existed or was moved away.
func (c *Client) RestoreDeleted(ctx context.Context, paths ...string) error {
	return c.post(ctx, "/v1/restore-deleted", map[string]any{"paths": paths}, nil)
}

// Undone says what an undo has changed.
type Undone struct {
	Commit int64 // the revision that it made, or the last of several
	// Changes have their action, paths and kind.
	Changes []Change
}

// TakeBack undoes what the commit of a revision, and all other commits of its run, did at and beneath a path. It returns
// StatusConflict if that has changed since, or was taken back already. After conflicts, the error's cause is a
// history.ConflictError that lists them.
func (c *Client) TakeBack(ctx context.Context, revision int64, path string) (undone Undone, err error) {
	err = c.post(ctx, "/v1/undo", map[string]any{"revision": revision, "path": path, "run": true, "report": true}, &undone)
	return undone, err
}

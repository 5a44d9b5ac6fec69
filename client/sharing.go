package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
)

// Sharing says which other files have a file's chunks.
type Sharing struct {
	Chunks   []SharedChunk // the file's first 8192, in order
	Files    []SharedFile  // up to eight of different content, those that share the most first
	Copies   []string      // the paths of up to eight files of the same content
	Compared int           // how many other files were looked at
	Complete bool          // every chunk was compared with every file that the client may see
}

// SharedChunk is a chunk of the file in question.
type SharedChunk struct {
	Size   int64 // in bytes
	Shared bool  // a file of different content has it too
}

// SharedFile is a file that has chunks of the file in question.
type SharedFile struct {
	Path  string
	Bytes int64 // how much of the file in question it has
}

// Sharing finds the files that share chunks with a file at a revision (zero: the latest).
// The server looks at no more than effort nodes and chunks (zero: its limit of 100,000).
func (c *Client) Sharing(ctx context.Context, path string, at int64, effort int) (sharing Sharing, err error) {
	query := url.Values{}
	setRevision(query, "at", at)
	if effort > 0 {
		query.Set("effort", strconv.Itoa(effort))
	}
	err = c.call(ctx, &request{method: http.MethodGet, path: under("sharing", path), query: query}, &sharing)
	return sharing, err
}

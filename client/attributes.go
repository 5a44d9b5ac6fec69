package client

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/stardustdb/stardust"
)

// Attributes is [stardust.Tree.Attributes] of the node at a path, at a revision, zero being the
// present. A confined account gets those that docs/reference/attributes.md lists for it.
func (c *Client) Attributes(ctx context.Context, path string, at int64) (*stardust.Document, error) {
	query := url.Values{}
	setRevision(query, "at", at)
	return c.document(ctx, &request{method: http.MethodGet, path: under("attributes", path), query: query})
}

// Patch is [stardust.DB.Patch] of the node at a path. It also returns StatusUnavailable, with
// the code "forbidden", for an attribute that docs/reference/attributes.md does not list for the account.
func (c *Client) Patch(ctx context.Context, path string, patch *stardust.Document, expectedRevision int64) (*stardust.Document, error) {
	text, err := patch.JSON()
	if err != nil {
		return nil, err
	}
	query := url.Values{}
	setRevision(query, "expectedRevision", expectedRevision)
	return c.document(ctx, &request{
		method: http.MethodPatch, path: under("attributes", path), query: query,
		header: http.Header{"Content-Type": {"application/merge-patch+json"}}, body: bytes.NewReader(text),
	})
}

// PatchRequest says how [Client.PatchAll] changes attributes. The keys of its maps are the names of attributes.
type PatchRequest struct {
	// Paths has 1 to 40,000 files and directories.
	Paths []string `json:"paths"`
	// Patch is a merge patch (RFC 7396) for each node.
	Patch map[string]any `json:"patch,omitempty"`
	// Add has texts to append to an array that lacks them, and Remove has texts to take out. An attribute that loses
	// its last element is removed.
	Add    map[string][]string `json:"add,omitempty"`
	Remove map[string][]string `json:"remove,omitempty"`
	// Expected has the values that each node must still have. Nil stands for a missing attribute.
	Expected map[string]any `json:"expected,omitempty"`
	// Types says what an attribute's text in Patch is read as, or the texts in its array: "number", "boolean", "date",
	// "time" or "localTime". The texts are spelled as in a typed condition, such as 1250,50 or 31.12.2019.
	Types map[string]string `json:"types,omitempty"`
	// Zone is the time zone of those texts, such as Europe/Berlin. Empty means the server's.
	Zone string `json:"zone,omitempty"`
}

// PatchAll changes the attributes of several nodes in one commit. It has the errors of [Client.Patch], and returns
// StatusConflict with the code "stale_attribute" if a value is not as expected. It is safe for concurrent use.
func (c *Client) PatchAll(ctx context.Context, request *PatchRequest) error {
	return c.post(ctx, "/v1/patch", request, nil)
}

// document makes a request and returns the answer as a document.
func (c *Client) document(ctx context.Context, r *request) (*stardust.Document, error) {
	var text json.RawMessage
	if err := c.call(ctx, r, &text); err != nil {
		return nil, err
	}
	return stardust.Parse(text, stardust.JSON)
}

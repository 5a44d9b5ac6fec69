package api

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
)

// Codes of problems that only this interface has.
const (
	codeBounded     = "bounded"      // the request may see a part of the database only
	codeForbidden   = "forbidden"    // the request may read only
	codeStaleDigest = "stale_digest" // the file has another digest than a condition names
	codeBody        = "body"         // the body did not arrive whole
	codeTooLarge    = "too_large"    // the body exceeds the limit
)

// mayWrite refuses a change if the request is read-only.
func mayWrite(ctx context.Context) error {
	if !grant.From(ctx).Write {
		return newProblem(stardust.StatusUnavailable, codeForbidden, "this user, token or link is read-only", http.StatusForbidden)
	}
	return nil
}

// whole refuses calls by entity or digest from a request that is bounded to a
// part of the tree: only paths can be checked.
func whole(ctx context.Context) error {
	if grant.From(ctx).Bounded() {
		return newProblem(stardust.StatusUnavailable, codeBounded,
			"this user, token or link is limited to part of the database: use paths rather than entities, digests and transactions", http.StatusForbidden)
	}
	return nil
}

// isLink reports whether a request comes by a share link.
func isLink(ctx context.Context) bool {
	g := grant.From(ctx)
	return g.At != 0 || g.HideRemoved
}

// revisionFor returns the revision that a request sees when it asks for one, zero being
// the present.
func revisionFor(ctx context.Context, asked int64) (int64, error) {
	revision, ok := grant.From(ctx).Revision(asked)
	if !ok {
		return 0, hiddenRevision(asked)
	}
	return revision, nil
}

func hiddenRevision(revision int64) error {
	return newProblem(stardust.StatusUnavailable, codeBounded, "this link does not show revision "+strconv.FormatInt(revision, 10), http.StatusForbidden)
}

// view returns the operations at the revision that a request asks for, zero
// being the present.
func (h *Handler) view(ctx context.Context, asked int64) (stardust.Objects, error) {
	revision, err := revisionFor(ctx, asked)
	if err != nil {
		return stardust.Objects{}, err
	}
	if revision == 0 {
		return h.db.Objects().WithContext(ctx), nil
	}
	snapshot, err := h.past(ctx, revision)
	if err != nil {
		return stardust.Objects{}, err
	}
	return snapshot.Objects().WithContext(ctx), nil
}

// now returns the current tree, for writes.
func (h *Handler) now(ctx context.Context) stardust.Tree { return h.db.Tree().WithContext(ctx) }

// at returns the tree at the revision that a request asks for.
func (h *Handler) at(r *http.Request) (stardust.Tree, error) {
	revision, err := h.revisionOf(r, "at")
	if err != nil {
		return stardust.Tree{}, err
	}
	objects, err := h.view(r.Context(), revision)
	return objects.Tree(), err
}

// snapshot is like at, for a response that takes several reads of one revision.
func (h *Handler) snapshot(r *http.Request) (*stardust.Snapshot, error) {
	at, err := h.revisionOf(r, "at")
	if err != nil {
		return nil, err
	}
	return h.snapshotAt(r.Context(), at)
}

func (h *Handler) snapshotAt(ctx context.Context, asked int64) (*stardust.Snapshot, error) {
	switch at, err := revisionFor(ctx, asked); {
	case err != nil:
		return nil, err
	case at == 0:
		return h.db.Snapshot()
	default:
		return h.past(ctx, at)
	}
}

// pathOf returns the path in the tree that a request is about.
func pathOf(r *http.Request) string { return grant.From(r.Context()).Path(r.PathValue("path")) }

// resolve returns the record at a request's path, and the tree it is in.
func (h *Handler) resolve(r *http.Request) (stardust.Tree, stardust.Record, error) {
	tree, err := h.at(r)
	if err != nil {
		return tree, stardust.Record{}, err
	}
	record, err := tree.Resolve(pathOf(r))
	return tree, record, err
}

func trim(path string) string { return strings.Trim(path, "/") }

package api

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/nodes"
)

// Codes of problems that only this interface has.
const (
	codeBounded     = "bounded"      // the request may see a part of the database only
	codeForbidden   = "forbidden"    // the request may read only
	codeStaleDigest = "stale_digest" // the file has another digest than a condition names
	codeBody        = "body"         // the body did not arrive whole
	codeTooLarge    = "too_large"    // the body exceeds the limit
)

// checkMayWrite refuses a change if the request is read-only.
func checkMayWrite(ctx context.Context) error {
	if !grant.From(ctx).Write {
		return newProblem(stardust.StatusUnavailable, codeForbidden, "this user, token or link is read-only", http.StatusForbidden)
	}
	return nil
}

// requireWholeTree refuses calls by entity or digest from a request that is confined to a part of
// the tree: only paths can be checked.
func requireWholeTree(ctx context.Context) error {
	if grant.From(ctx).Bounded() {
		return newProblem(stardust.StatusUnavailable, codeBounded,
			"this user, token or link is limited to part of the database: use paths rather than entities, digests and transactions", http.StatusForbidden)
	}
	return nil
}

// isShareLinkRequest reports whether a request comes by a share link.
func isShareLinkRequest(ctx context.Context) bool { return grant.From(ctx).HidesHistory() }

// effectiveRevision returns the revision that a request sees when it asks for one, zero being
// the present.
func (h *Handler) effectiveRevision(ctx context.Context, asked int64) (int64, error) {
	g := grant.From(ctx)
	if revision, ok := g.Revision(asked); ok {
		return revision, nil
	}
	if g.At == 0 { // a link to the present may name that by its number
		now, err := h.db.Snapshot()
		if err != nil || now.Revision() == asked {
			return asked, err
		}
	}
	return 0, hiddenRevisionError(asked)
}

func hiddenRevisionError(revision int64) error {
	return newProblem(stardust.StatusUnavailable, codeBounded, "this link does not show revision "+strconv.FormatInt(revision, 10), http.StatusForbidden)
}

// objectsAt returns the database's operations at the revision that a request asks for, zero being
// the present.
func (h *Handler) objectsAt(ctx context.Context, asked int64) (stardust.Objects, error) {
	revision, err := h.effectiveRevision(ctx, asked)
	if err != nil {
		return stardust.Objects{}, err
	}
	if revision == 0 {
		return stardust.Objects(h.db.Tree().WithContext(ctx)), nil
	}
	snapshot, err := h.pastSnapshot(ctx, revision)
	if err != nil {
		return stardust.Objects{}, err
	}
	return stardust.Objects(snapshot.Tree().WithContext(ctx)), nil
}

// currentTree returns the current tree, for writes.
func (h *Handler) currentTree(ctx context.Context) stardust.Tree { return h.db.Tree().WithContext(ctx) }

// requestedTree returns the tree at the revision that a request asks for.
func (h *Handler) requestedTree(r *http.Request) (stardust.Tree, error) {
	revision, err := h.revisionParam(r, "at")
	if err != nil {
		return stardust.Tree{}, err
	}
	objects, err := h.objectsAt(r.Context(), revision)
	return stardust.Tree(objects), err
}

// snapshot returns a snapshot of the revision that a request asks for, for a response that takes several reads.
func (h *Handler) snapshot(r *http.Request) (*stardust.Snapshot, error) {
	at, err := h.revisionParam(r, "at")
	if err != nil {
		return nil, err
	}
	return h.snapshotAt(r.Context(), at)
}

func (h *Handler) snapshotAt(ctx context.Context, asked int64) (*stardust.Snapshot, error) {
	switch at, err := h.effectiveRevision(ctx, asked); {
	case err != nil:
		return nil, err
	case at == 0:
		return h.db.Snapshot()
	default:
		return h.pastSnapshot(ctx, at)
	}
}

// pathOf returns the path in the tree that a request is about.
func pathOf(r *http.Request) string { return grant.From(r.Context()).Path(r.PathValue("path")) }

// resolve returns the record at a request's path, and the tree it is in.
func (h *Handler) resolve(r *http.Request) (stardust.Tree, stardust.Record, error) {
	tree, err := h.requestedTree(r)
	if err != nil {
		return tree, stardust.Record{}, err
	}
	record, err := nodes.Resolve(tree, pathOf(r))
	return tree, record, err
}

func trimSlashes(path string) string { return strings.Trim(path, "/") }

// revisionName is a revision in a query, as history.Resolve takes it.
type revisionName string

// Schema implements huma.SchemaProvider.
func (revisionName) Schema(huma.Registry) *huma.Schema { return revisionSchema() }

func revisionSchema() *huma.Schema {
	return &huma.Schema{AnyOf: []*huma.Schema{
		integerSchema(0),
		{Type: "string", Description: "A tag, latest, or a time such as 2026-12-26T14:30:05Z; without an offset, in the server's zone."},
	}}
}

// resolveRevision returns the number of a revision, zero if none is named. Whether the request may
// see it is for the caller to check. A name that cannot be read gets the given HTTP status.
func (h *Handler) resolveRevision(parameter string, name revisionName, refusal int) (int64, error) {
	if name == "" {
		return 0, nil
	}
	number, err := history.Resolve(h.db, string(name), time.Now()) //nolint:forbidigo // "yesterday" is relative to the time of the request
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Status == stardust.StatusInvalidArgument {
		return 0, newProblem(e.Status, "", parameter+": "+e.Message, refusal)
	}
	return number, err
}

// revisionParam resolves the revision named by a query parameter, on a route that huma does not parse.
func (h *Handler) revisionParam(r *http.Request, parameter string) (int64, error) {
	return h.resolveRevision(parameter, revisionName(r.URL.Query().Get(parameter)), http.StatusBadRequest)
}

// pastSnapshot returns the tree at a revision, if a request may see its root there.
func (h *Handler) pastSnapshot(ctx context.Context, revision int64) (*stardust.Snapshot, error) {
	then, err := h.db.AsOf(revision)
	if err != nil || grant.From(ctx).At != 0 {
		return then, err
	}
	top, err := h.grantRoot(ctx)
	if err != nil {
		return nil, err
	}
	switch same, err := top.isIn(then.Tree().WithContext(ctx)); {
	case err != nil:
		return nil, err
	case !same:
		return nil, newProblem(stardust.StatusNotFound, "", `"/" does not exist at revision `+strconv.FormatInt(revision, 10), http.StatusNotFound)
	}
	return then, nil
}

// historyRoot returns the node whose history a request may read. Each route that tells of other revisions than
// one asks here first, so that a share link reveals no earlier version or name.
func (h *Handler) historyRoot(ctx context.Context) (grantRoot, error) {
	if isShareLinkRequest(ctx) {
		return grantRoot{}, newProblem(stardust.StatusUnavailable, codeBounded, "a link shows one state, and no history", http.StatusForbidden)
	}
	return h.grantRoot(ctx)
}

// grantRoot is the node that a grant is confined to. It is known by its entity, since an earlier node at the same path may
// have been somebody else's.
type grantRoot struct {
	path   string // empty for the whole tree
	entity int64  // noEntity if nothing is there
}

const noEntity = -1

func (h *Handler) grantRoot(ctx context.Context) (grantRoot, error) {
	top := grantRoot{path: grant.From(ctx).Path("")}
	if top.path == "" {
		return top, nil
	}
	var err error
	top.entity, err = entityAt(h.currentTree(ctx), top.path)
	return top, err
}

// isIn reports whether a tree has the grant's root node at the grant's path.
func (r grantRoot) isIn(tree stardust.Tree) (bool, error) {
	if r.path == "" {
		return true, nil
	}
	entity, err := entityAt(tree, r.path)
	return entity == r.entity && entity != noEntity, err
}

// scope returns the part of a path's history that a request may see, given its grant's root.
func (r grantRoot) scope(path string) history.Scope {
	if r.path == "" {
		return history.Scope{Path: path}
	}
	return history.Scope{Path: path, Visible: r.isIn}
}

func entityAt(tree stardust.Tree, path string) (int64, error) {
	record, err := nodes.Resolve(tree, path)
	if isNotFound(err) || errors.Is(err, stardust.StatusInvalidArgument) { // a file may be in the way
		return noEntity, nil
	}
	return record.Entity, err
}

package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
	"github.com/stardustdb/stardust/history"
)

// past returns the tree at a revision, if a request may see its root there.
func (h *Handler) past(ctx context.Context, revision int64) (*stardust.Snapshot, error) {
	then, err := h.db.AsOf(revision)
	if err != nil || grant.From(ctx).At != 0 {
		return then, err
	}
	top, since, err := h.visible(ctx, revision)
	if err != nil {
		return nil, err
	}
	switch same, err := top.in(then.Tree().WithContext(ctx)); {
	case err != nil:
		return nil, err
	case since > revision:
		return nil, hiddenRevision(revision)
	case !same:
		return nil, newProblem(stardust.StatusNotFound, "", `"/" does not exist at revision `+strconv.FormatInt(revision, 10), http.StatusNotFound)
	}
	return then, nil
}

// visible returns a request's root, and [Handler.since] for it.
func (h *Handler) visible(ctx context.Context, after int64) (top root, since int64, err error) {
	if top, err = h.root(ctx); err == nil {
		since, err = h.since(ctx, top, after)
	}
	return top, since, err
}

// root is the node that a grant is confined to. Another that had its path earlier may have
// been somebody else's.
type root struct {
	path   string // empty for the whole tree
	entity int64  // noEntity if nothing is there
}

const noEntity = -1

func (h *Handler) root(ctx context.Context) (root, error) {
	g := grant.From(ctx)
	top, tree := root{path: g.Path("")}, h.now(ctx)
	if top.path == "" {
		return top, nil
	}
	if g.At != 0 {
		pinned, err := h.db.AsOf(g.At)
		if err != nil {
			return top, err
		}
		tree = pinned.Tree().WithContext(ctx)
	}
	var err error
	top.entity, err = entityAt(tree, top.path)
	return top, err
}

// in reports whether the root is at its path in a tree.
func (r root) in(tree stardust.Tree) (bool, error) {
	if r.path == "" {
		return true, nil
	}
	entity, err := entityAt(tree, r.path)
	return entity == r.entity && entity != noEntity, err
}

// scope returns what the root lets a request see of the history of a path beneath it.
func (r root) scope(path string) history.Scope {
	if r.path == "" {
		return history.Scope{Path: path}
	}
	return history.Scope{Path: path, Visible: r.in}
}

func entityAt(tree stardust.Tree, path string) (int64, error) {
	record, err := tree.Resolve(path)
	if isNotFound(err) || errors.Is(err, stardust.StatusInvalidArgument) { // a file may be in the way
		return noEntity, nil
	}
	return record.Entity, err
}

// since returns the first revision that a request may see. Only the commits after a revision
// are looked at, so a result up to that revision may be too low.
func (h *Handler) since(ctx context.Context, top root, after int64) (int64, error) {
	g := grant.From(ctx)
	since := g.Since
	if !g.HideRemoved {
		return since, nil
	}
	after = max(after, since)
	for t, err := range h.db.Transactions(after + 1) {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return 0, err
		}
		if removes, err := h.removes(ctx, &t, after, top); err != nil {
			return 0, err
		} else if removes {
			kept, err := h.db.KeptFrom(t.ID)
			if err != nil {
				return 0, err
			}
			since = kept.Revision()
		}
		after = t.ID
	}
	return since, nil
}

// attributeParent is the attribute that a node loses when it is removed, and changes when it moves.
const attributeParent = "stardust/object/parent"

// removes reports whether a transaction, which follows a revision, deleted something beneath
// a root or moved it out.
func (h *Handler) removes(ctx context.Context, t *stardust.Transaction, previous int64, top root) (bool, error) {
	moves := func(fact stardust.Fact) bool { return fact.Attribute == attributeParent && fact.Entity <= previous }
	if !slices.ContainsFunc(t.Facts, moves) {
		return false, nil
	}
	changes, err := history.ChangesOf(ctx, h.db, t, &history.ChangesOptions{Scope: top.scope(top.path), Limit: 1})
	return changes.Counts[history.Removed] > 0, err
}

package api

import (
	"context"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
)

// Change is what a commit did to one node.
type Change struct {
	Action string `json:"action" enum:"created,changed,moved,removed,patched" doc:"patched: an attribute other than its name and content."`
	Entity int64  `json:"entity"`
	Kind   string `json:"kind" enum:"file,directory"`
	Path   string `json:"path" doc:"The path after the commit, or before it for a removed node. It begins with a slash."`
	From   string `json:"from,omitempty" doc:"The previous path of a moved node."`
	Size   int64  `json:"size,omitempty" doc:"A file's size in bytes."`
}

// Commit is what one transaction did, by path.
type Commit struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time" doc:"By the writer's clock; nothing is ordered by it."`
	Changes  []Change  `json:"changes"`
	More     int       `json:"more,omitempty" doc:"How many changes are left out."`
}

const actionRemoved = "removed"

// maxChanges bounds how many changes of a commit are listed.
const maxChanges = 200

// tellChanges returns what a transaction did beneath a path within a root, with
// paths relative to the path. ok reports whether it did anything there.
func (h *Handler) tellChanges(ctx context.Context, t *stardust.Transaction, top root, path string) (c Commit, ok bool, err error) {
	c = Commit{Revision: t.ID, Time: t.Time.UTC(), Changes: []Change{}}
	before, after, err := h.visibleAround(ctx, t, top)
	if err != nil {
		return c, false, err
	}
	seen := map[int64]bool{0: true} // tags and messages are facts of entity 0, which is no node
	for i := range t.Facts {
		entity := t.Facts[i].Entity
		if seen[entity] {
			continue
		}
		seen[entity] = true
		if path == "" && len(c.Changes) == maxChanges {
			c.More++ // all are beneath the root: there is no need to look
			continue
		}
		change, there, err := compare(before, after, entity, path)
		switch {
		case err != nil:
			return c, false, err
		case !there:
		case len(c.Changes) == maxChanges:
			c.More++
		default:
			c.Changes = append(c.Changes, change)
		}
	}
	return c, len(c.Changes) > 0, nil
}

// around returns the trees before and after a transaction, as far as they were
// not forgotten.
func (h *Handler) around(ctx context.Context, t *stardust.Transaction) (before, after stardust.Tree, err error) {
	old, err := h.db.KeptBefore(t.ID)
	if err != nil {
		return before, after, err
	}
	now, err := h.db.KeptFrom(t.ID)
	if err != nil {
		return before, after, err
	}
	return old.Tree().WithContext(ctx), now.Tree().WithContext(ctx), nil
}

// visibleAround is around for a request with a root: a tree that lacks it is empty.
func (h *Handler) visibleAround(ctx context.Context, t *stardust.Transaction, top root) (before, after *paths, err error) {
	old, now, err := h.around(ctx, t)
	if err == nil {
		before, err = newPaths(old, top)
	}
	if err == nil {
		after, err = newPaths(now, top)
	}
	return before, after, err
}

// compare says what happened to a node.
func compare(before, after *paths, entity int64, root string) (c Change, there bool, err error) {
	old, oldPath, err := before.find(entity)
	if err != nil {
		return c, false, err
	}
	now, path, err := after.find(entity)
	if err != nil {
		return c, false, err
	}
	oldPath, wasIn := beneath(oldPath, root)
	path, isIn := beneath(path, root)
	wasIn, isIn = wasIn && old != nil, isIn && now != nil
	shown := now
	c = Change{Entity: entity, Path: path}
	switch {
	case !wasIn && !isIn:
		return c, false, nil
	case !wasIn: // or moved in from where the reader may not look
		c.Action = "created"
	case !isIn:
		c.Action, c.Path, shown = actionRemoved, oldPath, old
	case oldPath != path:
		c.Action, c.From = "moved", oldPath
	case old.Digest != now.Digest:
		c.Action = "changed"
	default:
		c.Action = "patched"
	}
	c.Kind, c.Size = string(shown.Kind), shown.Size
	return c, true, nil
}

// beneath returns the part of a path beneath a root, and whether it lies there.
func beneath(path, root string) (string, bool) {
	if root == "" {
		return path, true
	}
	rest, ok := strings.CutPrefix(path, "/"+root)
	if !ok || rest != "" && rest[0] != '/' {
		return "", false
	}
	return rest, true
}

// paths finds nodes and their paths at one revision, and remembers those of
// directories.
type paths struct {
	tree    stardust.Tree
	known   map[int64]string
	visible bool // the tree has the request's root; otherwise nothing is found
}

func newPaths(tree stardust.Tree, top root) (*paths, error) {
	visible, err := top.in(tree)
	return &paths{tree, map[int64]string{0: ""}, visible}, err
}

// find returns a node, nil when there is none, and its path.
func (p *paths) find(entity int64) (*stardust.Record, string, error) {
	if !p.visible {
		return nil, "", nil
	}
	record, err := p.tree.Get(entity)
	if isNotFound(err) {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", err
	}
	parent, ok := p.known[record.Parent]
	if !ok {
		names, err := p.tree.Path(record.Parent)
		if err != nil {
			return nil, "", err
		}
		parent = "/" + strings.Join(names, "/")
		p.known[record.Parent] = parent
	}
	return &record, parent + "/" + record.Name, nil
}

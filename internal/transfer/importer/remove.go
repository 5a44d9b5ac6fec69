package importer

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust/internal/transfer"
)

// vanishedNode is a node of the tree that the file system no longer has.
type vanishedNode struct {
	Gone
	path string
}

// noteVanished notes a node that the file system no longer has.
func (im *importer) noteVanished(at *pendingDirectory, child Child) {
	if len(im.o.Protected) > 0 { // a protected node may stay, so the next import must find it again
		im.markIncomplete(transfer.Join(at.path, child.Name))
	}
	im.gone = append(im.gone, newVanishedNode(at.entity, at.path, &child))
}

// newVanishedNode returns the vanishedNode for a child to be removed from a directory.
func newVanishedNode(directory int64, path string, child *Child) vanishedNode {
	return vanishedNode{
		Entity: child.Entity, Parent: directory, Name: child.Name, File: child.File,
		path: transfer.Join(path, child.Name),
	}
}

// removeVanished deletes the nodes that the file system no longer has, and then imports the
// files that they blocked.
func (im *importer) removeVanished(ctx context.Context) error {
	for _, item := range im.blocked {
		var beneath []vanishedNode
		top := vanishedNode{Entity: item.inTheWay, path: item.path}
		if err := im.appendChildren(ctx, &top, &beneath); err != nil {
			return err
		}
		im.gone = append(im.gone, beneath...)
	}
	r := remover{importer: im, occupied: make(map[int64]bool)}
	if err := r.removeAll(ctx); err != nil {
		return err
	}
	if err := r.flush(ctx); err != nil {
		return err
	}
	im.blocked = slices.DeleteFunc(im.blocked, func(item *Item) bool {
		if r.occupied[item.inTheWay] {
			item.Err = errors.New("is a file, and a directory in the database that has excluded files in it")
			im.reportOutcome(item)
		}
		return r.occupied[item.inTheWay]
	})
	if im.o.DryRun {
		for _, item := range im.blocked { // a dry run removes nothing, but these would be created
			item.Err, item.Outcome = nil, transfer.Created
			im.reportOutcome(item)
		}
		return nil
	}
	for len(im.blocked) > 0 {
		n := min(len(im.blocked), batchItems)
		if err := im.commit(ctx, im.blocked[:n], nil); err != nil {
			return err
		}
		im.blocked = im.blocked[n:]
	}
	return nil
}

// appendChildren appends the children of a directory of the tree.
func (im *importer) appendChildren(ctx context.Context, of *vanishedNode, to *[]vanishedNode) error {
	for child, err := range im.to.Children(ctx, of.Entity) {
		if err != nil {
			return err
		}
		*to = append(*to, newVanishedNode(of.Entity, of.path, &child))
	}
	return nil
}

// remover removes nodes, innermost first, many per commit.
type remover struct {
	*importer
	batch []vanishedNode
	// limit, when not zero, makes it collect up to limit+1 nodes without removing any.
	limit int
	// occupied, when not nil, collects the directories in which something gone is kept.
	occupied map[int64]bool
}

// removeAll removes each vanished node with all its descendants.
func (r *remover) removeAll(ctx context.Context) error {
	slices.SortFunc(r.gone, func(a, b vanishedNode) int { return cmp.Compare(a.path, b.path) })
	for i := range r.gone {
		if err := r.removeTree(ctx, r.gone[i]); err != nil || r.limit > 0 && len(r.batch) > r.limit {
			return err
		}
	}
	return nil
}

// removeTree removes a node and all beneath it, without recursion.
func (r *remover) removeTree(ctx context.Context, top vanishedNode) error {
	type step struct {
		vanishedNode
		entered bool
		stays   bool // something in the directory is kept
		parent  int
	}
	stack := []step{{vanishedNode: top, parent: -1}}
	for len(stack) > 0 {
		at := len(stack) - 1
		s := &stack[at]
		if !r.o.DeleteExcluded && r.isExcluded(s.path, !s.File) || r.isProtected(s.path) {
			s.entered, s.stays = true, true
		}
		if !s.File && !s.entered {
			s.entered = true
			var inside []vanishedNode
			if err := r.appendChildren(ctx, &s.vanishedNode, &inside); err != nil {
				return err
			}
			for _, child := range inside {
				stack = append(stack, step{vanishedNode: child, parent: at})
			}
			continue
		}
		if s.stays {
			if s.parent >= 0 {
				stack[s.parent].stays = true
			} else if r.occupied != nil {
				r.occupied[s.Parent] = true
			}
		} else {
			r.batch = append(r.batch, s.vanishedNode)
		}
		stack = stack[:at]
		if r.limit > 0 {
			if len(r.batch) > r.limit {
				return nil
			}
		} else if len(r.batch) >= batchItems {
			if err := r.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// flush commits the removals.
func (r *remover) flush(ctx context.Context) error {
	if len(r.batch) == 0 {
		return nil
	}
	gone := r.nodes()
	if err := r.to.Remove(ctx, gone); err != nil {
		return err
	}
	r.report(gone)
	r.batch = r.batch[:0]
	return nil
}

// nodes returns the nodes to remove.
func (r *remover) nodes() []Gone {
	gone := make([]Gone, len(r.batch))
	for i := range r.batch {
		gone[i] = r.batch[i].Gone
	}
	return gone
}

// report reports the outcome of removals.
func (r *remover) report(gone []Gone) {
	for i := range gone {
		path := r.batch[i].path
		switch {
		case gone[i].Err != nil:
			r.fail(path, gone[i].Err)
		case gone[i].Removed && !r.left[path]:
			r.Update(func(rep *transfer.Report) { rep.Removed++ })
			r.Changed(transfer.Change{Action: transfer.ActionRemoved, Path: path, Directory: !gone[i].File})
		}
	}
}

// isGone reports whether a path that was imported before is no longer in the
// file system, so that a file may have moved away from it.
func (im *importer) isGone(path string) bool {
	return im.isMissing(path) && !im.isProtected(path) && !im.o.Exclude.MatchAny(path, false) && !im.sources.excludes(path, false, true)
}

// isProtected reports whether a path lies in a directory that is never removed.
func (im *importer) isProtected(path string) bool {
	return slices.ContainsFunc(im.o.Protected, func(directory string) bool {
		_, inside := transfer.Beneath(directory, path)
		return inside
	})
}

package history

// What went with a directory?
//
// Most programs delete a directory file by file, and the directory last. The last revision that
// has the directory then shows it empty, and nothing in the log ties those commits together. So
// their times decide:
//
//  1. Take the revisions that removed something beneath the directory, the latest first.
//  2. Stop at the first pause of more than maxPause, and at the first revision of another author.
//  3. Stop also at maxPause before the last write beneath the directory. Otherwise a directory in
//     which files come and go all day would come back with all that it ever had.
//
// No single revision need have all of these nodes: some may have been written after others were
// deleted, and the revision before the first deletion may be forgotten. An earlier one may have
// files that were deleted long before. So nodes are restored one by one, each from a kept revision
// that has it. A forget leaves the time of a removal in the log as long as the node has a version.

import (
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// maxPause is the longest time between two deletions that belong together.
const maxPause = time.Minute

// removal is the deletion of a node, together with the descendants that were deleted along with it.
type removal struct {
	Deletion
	top *deletedNode
	// first is the revision of the earliest deletion that belongs to the removal.
	first int64
	// tree is the tree at the revision Deletion.At.
	tree stardust.Tree
}

// includes reports whether a node was deleted as part of this removal, and not earlier.
func (r *removal) includes(node *deletedNode) bool { return node.last.Until >= r.first }

// hasLastContentOf reports whether a node is part of this removal, and the revision r.At has the node's last content.
func (r *removal) hasLastContentOf(node *deletedNode) bool {
	return r.includes(node) && node.last.Until > r.At
}

// removalOf returns the removal of a deleted node, or nil if the node was deleted outside the scope.
func (s Scope) removalOf(ctx context.Context, db *stardust.DB, top *deletedNode) (*removal, error) {
	path, within := s.relativePath(top.path)
	if !within {
		return nil, nil
	}
	r := &removal{Path: path, Revision: top.last.Until, top: top, first: top.last.Until}
	seen, err := s.setRevisionBefore(ctx, db, r, r.Revision)
	if err != nil || !seen {
		return nil, err
	}
	if len(top.children) == 0 {
		return r, nil
	}

	revisions, written := removalsAndLastWrite(top)
	revisions, err = revisionsOfLastDeletion(db, revisions, written)
	if err != nil {
		return nil, err
	}
	r.first = revisions[0]

	// The earliest revision that has the last write lacks nothing that was removed after it.
	complete, err := db.KeptFrom(written)
	if err != nil {
		return nil, err
	}
	i, _ := slices.BinarySearch(revisions, complete.Revision()+1)
	if i < len(revisions) {
		_, err = s.setRevisionBefore(ctx, db, r, revisions[i])
	}
	return r, err
}

// setRevisionBefore sets r.At to the last kept revision before the given one, if the removed node was within the scope then.
func (s Scope) setRevisionBefore(ctx context.Context, db *stardust.DB, r *removal, revision int64) (seen bool, err error) {
	then, node, err := s.findBefore(ctx, db, r.top.last.Record.Entity, revision)
	if node == nil {
		return false, err
	}
	r.Record, r.From = node.record, node.path
	r.At, r.tree = then.Revision(), then.Tree().WithContext(ctx)
	return true, nil
}

// findBefore finds a node in the last kept revision before the given one. It returns nil if the
// node was not within the scope then.
func (s Scope) findBefore(ctx context.Context, db *stardust.DB, entity, revision int64) (*stardust.Snapshot, *locatedNode, error) {
	then, err := db.KeptBefore(revision)
	if err != nil {
		return nil, nil, err
	}
	view, err := s.view(ctx, then)
	if err != nil {
		return nil, nil, err
	}
	node, err := view.find(entity)
	return then, node, err
}

// removalsAndLastWrite returns the revisions that removed a directory and its contents, in order,
// and the last one that wrote any of them.
func removalsAndLastWrite(top *deletedNode) (removed []int64, written int64) {
	for node := range top.all() {
		removed = append(removed, min(node.last.Until, top.last.Until))
		written = max(written, node.written)
	}
	slices.Sort(removed)
	return slices.Compact(removed), written
}

// revisionsOfLastDeletion returns the tail of some ascending revisions that counts as one deletion. The tail has one author and no
// pause longer than maxPause, and begins at most maxPause before the revision written.
func revisionsOfLastDeletion(db *stardust.DB, revisions []int64, written int64) ([]int64, error) {
	lastWrite, err := reads.CommitTime(db, written)
	if err != nil {
		return nil, err
	}
	var following time.Time
	var followingAuthor string
	for i, revision := range slices.Backward(revisions) {
		at, err := reads.CommitTime(db, revision)
		if err != nil {
			return nil, err
		}
		author, err := (*core.DB)(db).RevisionAuthor(revision)
		if err != nil {
			return nil, err
		}
		paused := following.Sub(at).Abs() > maxPause
		inUse := revision < written && lastWrite.Sub(at).Abs() > maxPause
		if i < len(revisions)-1 && (paused || inUse || author != followingAuthor) {
			return revisions[i+1:], nil
		}
		following, followingAuthor = at, author
	}
	return revisions, nil
}

// removedNodes yields the nodes of a removal that the scope had when they were removed.
func (s Scope) removedNodes(ctx context.Context, db *stardust.DB, r *removal) iter.Seq2[sourceNode, error] {
	return func(yield func(sourceNode, error) bool) {
		for stack := []*deletedNode{r.top}; len(stack) > 0; {
			node := stack[len(stack)-1]
			stack = stack[:len(stack)-1]
			tree := r.tree
			if !r.hasLastContentOf(node) {
				then, found, err := s.findBefore(ctx, db, node.last.Record.Entity, node.last.Until)
				if err != nil {
					yield(sourceNode{}, err)
					return
				}
				if found == nil {
					continue
				}
				tree = then.Tree().WithContext(ctx)
			}
			entry := stardust.Entry{Path: strings.TrimPrefix(node.path[len(r.top.path):], "/"), Record: node.last.Record}
			if !yield(readSourceNode(tree, entry), nil) {
				return
			}
			for _, child := range slices.Backward(node.children) {
				if r.includes(child) {
					stack = append(stack, child)
				}
			}
		}
	}
}

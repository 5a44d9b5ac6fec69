package backups

import (
	"cmp"
	"maps"
	"path"
	"slices"

	"github.com/stardustdb/stardust"
)

// A plan compares paths, and so finds a moved file as one that leaves and one that arrives. Joining the two keeps the
// file's entity, which its attributes, its versions and later purges follow.

// placedNode is a node with its path. edit is the index of the edit that creates an arriving file.
type placedNode struct {
	Node
	at   string
	edit int
}

// removedFiles indexes the files that a plan removes.
type removedFiles struct {
	byEntity map[int64]placedNode
	// byContent has the entities of the files that backup covers. An import takes equal content for a move.
	byContent map[stardust.Digest][]int64
	backup    *Commit
}

// planMoves turns the creations of files that the target has elsewhere into moves, and reports whether there were any.
func (e *editor) planMoves(s *Commit) (hasMoves bool, _ error) {
	if len(e.arriving) == 0 {
		return false, nil
	}
	leaving := removedFiles{make(map[int64]placedNode), make(map[stardust.Digest][]int64), s}
	for _, n := range e.leaving {
		if err := leaving.add(n); err != nil {
			return false, err
		}
	}
	origins := make([]placedNode, len(e.arriving))
	for i, to := range e.arriving {
		origins[i] = leaving.take(e.entityInTarget(to.Node))
	}
	for i, to := range e.arriving {
		from := origins[i]
		if !from.Exists() && !e.restoresTargetNodes && s.Covers(to.at) {
			from = leaving.takeByContent(to.Digest)
		}
		if !from.Exists() {
			continue
		}
		write, err := writeEdit(to.at, from.Node, to.Node)
		if err != nil {
			return false, err
		}
		hasMoves = true
		e.edits[to.edit] = edit{bytes: len(from.at) + write.bytes, add: func(b *stardust.Batch) error {
			return cmp.Or(b.Rename(from.at, to.at, nil), write.add(b))
		}}
	}
	return hasMoves, nil
}

// entityInTarget returns the target's entity for a node of either replica, or zero.
func (r *Restorer) entityInTarget(n Node) int64 {
	if n.db == r.Target || n.Entity <= r.Common && r.Counterparts[n.Entity] == 0 {
		return n.Entity
	}
	return r.Counterparts[n.Entity]
}

// add indexes the files at and beneath a node.
func (l removedFiles) add(n placedNode) error {
	if !n.isDirectory() {
		l.byEntity[n.Entity] = n
		if n.Size > 0 && l.backup.Covers(n.at) {
			l.byContent[n.Digest] = append(l.byContent[n.Digest], n.Entity)
		}
		return nil
	}
	children, err := n.children(nil)
	for _, name := range slices.Sorted(maps.Keys(children)) {
		if err := l.add(placedNode{Node: children[name], at: path.Join(n.at, name)}); err != nil {
			return err
		}
	}
	return err
}

// take returns the removed file that has an entity, and takes it out of the index. It returns the
// zero value if there is none.
func (l removedFiles) take(entity int64) placedNode {
	defer delete(l.byEntity, entity)
	return l.byEntity[entity]
}

func (l removedFiles) takeByContent(content stardust.Digest) (file placedNode) {
	for !file.Exists() && len(l.byContent[content]) > 0 {
		file = l.take(l.byContent[content][0])
		l.byContent[content] = l.byContent[content][1:]
	}
	return file
}

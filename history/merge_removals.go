package history

// A removal that a merge cannot apply, because the target has the node under another path.

import (
	"cmp"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/follow"
	"github.com/stardustdb/stardust/internal/nodes"
)

// pathAfterRename returns the relative path under which the target has a node that the source has removed, and that the
// target lacks at its old path. It is empty if there is none. A target that is a branch may have been made with the new
// path, so the renames of its ancestors count too.
func (p *mergePlan) pathAfterRename(n *mergedNode) string {
	g := p.graph
	if p.targetAndAncestors == nil {
		target, err := g.now.EntityAt(p.target)
		p.Fail(err)
		p.targetAndAncestors, p.files = append([]int64{target}, g.ancestorsOf(target)...), follow.New(g.ctx, g.db, g.committed)
	}
	defer func() { p.Fail(cmp.Or(p.files.Err, g.Err)) }()
	for i, directory := range p.targetAndAncestors {
		at := g.renamedIn(directory, n.from, n.kind, &p.files)
		if at != n.from && i > 0 {
			at = g.renamedIn(p.targetAndAncestors[0], at, n.kind, &p.files)
		}
		if at != n.from && p.targetNode(at, n.kind) != nil && p.NodeOrNil(nodes.Resolve(p.head.tree, p.head.path+at)) == nil {
			return at
		}
	}
	return ""
}

// renamedIn returns the present path of the last node that a directory has had at a path. Both paths are relative. The
// path stays the same if there is no such node of that kind in the directory.
func (g *branchGraph) renamedIn(directory int64, at string, kind stardust.RecordKind, files *follow.Follower) string {
	top, exists := g.pathOf(directory)
	if !exists || directory < 0 { // the batch itself has made a directory with a negative entity
		return at
	}
	past, err := nodes.HistoryOfPath(g.committed, directory, at)
	g.Fail(err)
	versions := past.Versions()
	if len(versions) == 0 {
		return at
	}
	last := versions[len(versions)-1]
	node := &last.Record
	if node.Kind == stardust.KindFile { // a save gives a file another entity
		node, _ = files.Follow(node.Entity, last.Since)
	}
	if node == nil || node.Kind != kind {
		return at
	}
	now, exists := g.pathOf(node.Entity)
	if !exists || !isWithin(now, top) {
		return at
	}
	return now[len(top):]
}

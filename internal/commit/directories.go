package commit

import (
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/tree"
)

// MakeDirectories plans the directories of a path that are missing, at most limit, and
// returns the last one as it will be, and how many are made.
func (p *Plan) MakeDirectories(path string, names []string, limit int) (n catalog.Node, made int, err error) {
	at, err := tree.Find(p.state(), path, names)
	n = at.Node
	switch missing := names[at.Depth:]; {
	case n.File:
		return n, 0, tree.Refuse(tree.OtherKind, "path %s: entity %d is a file, not a directory", tree.Quote(path), n.Entity)
	case err != nil:
		return n, 0, err
	case len(missing) > limit:
		return n, 0, tree.Refuse(tree.Invalid, "path %s: %d directories are missing, at most %d fit in one commit", tree.Quote(path), len(missing), limit)
	}
	for _, name := range names[at.Depth:] {
		n = catalog.Node{Parent: n.Entity, Name: name}
		p.makeNode(&n)
	}
	return n, len(names) - at.Depth, nil
}

package commit

import (
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// move replaces a node of the same kind, and a directory only if it is empty. A target without names
// is a directory, in which the node keeps its name.
func (p *Plan) move(e *Edit) (catalog.Node, error) {
	n, err := e.require(p.state())
	if err != nil {
		return n, err
	}
	t := e.To
	if !t.ByPath && len(t.Names) == 0 {
		t.Names = []string{n.Name}
	}
	to, there, err := t.find(p.state())
	if err != nil {
		return n, err
	}
	other, parent := &to.Node, to.Node.Entity
	if there {
		parent = other.Parent
	}
	occupied := there && other.Entity != n.Entity
	switch inside := p.outside(&n, parent, &t); {
	case inside != nil && !t.ByPath: // the specification has this before a name that is taken
		return n, inside
	case occupied && e.New:
		return n, t.taken(other)
	case occupied && other.File != n.File:
		return n, t.wrongKind(other)
	case n.File && strings.HasSuffix(t.Path, "/"):
		return n, t.refuse(tree.NotDirectory, "names a directory, and what moves is a file")
	case len(t.Names) == 0:
		return n, t.refuse(tree.Invalid, "the root cannot be replaced")
	case inside != nil:
		return n, inside
	case to.Depth < len(t.Names)-1:
		return n, tree.Absent(t.Path, t.Names, to.Depth)
	case there && !occupied:
		return n, nil
	case occupied:
		if err := p.remove(other); err != nil {
			return n, err
		}
	}
	before := n
	n.Parent, n.Name = parent, t.name()
	p.facts = catalog.AppendNodeChange(p.facts, &before, &n)
	return n, p.leaveSettings(&n)
}

// leaveSettings removes the settings of a bucket from a directory that moves.
func (p *Plan) leaveSettings(n *catalog.Node) error {
	if n.File {
		return nil
	}
	return p.state().Attributes(n.Entity, func(name string, _ []byte) bool {
		if attributes.IsBucketSetting(name) {
			p.add(catalog.Retract(n.Entity, name))
		}
		return true
	})
}

// outside checks that a directory is not moved into itself or below: it walks
// from the destination up. It runs inside the commit, so two moves that race
// can't make a loop.
func (p *Plan) outside(n *catalog.Node, parent int64, to *Target) error {
	if n.File {
		return nil
	}
	return tree.Climb(p.state(), parent, func(above *catalog.Node) error {
		if above.Entity == n.Entity {
			return to.refuse(tree.Invalid, "lies inside "+tree.Quote(n.Name)+", which cannot move into itself")
		}
		return nil
	})
}

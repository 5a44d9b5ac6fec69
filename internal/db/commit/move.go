package commit

import (
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// move plans a Move edit. It may replace a node of the same kind, but a directory only if that directory is empty.
// A destination without names identifies a directory, into which the node moves under its current name.
func (p *Plan) move(e *Edit) (catalog.Node, error) {
	n, err := e.requireNode(p.state())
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
	switch errIntoItself := p.checkNotIntoItself(&n, parent, &t); {
	case errIntoItself != nil && !t.ByPath: // the specification ranks this error above a name that is taken
		return n, errIntoItself
	case occupied && e.New:
		return n, t.errNameTaken(other)
	case occupied && other.File != n.File:
		return n, t.errWrongKind(other)
	case n.File && strings.HasSuffix(t.Path, "/"):
		return n, t.refusalError(tree.NotDirectory, "names a directory, and what moves is a file")
	case len(t.Names) == 0:
		return n, t.refusalError(tree.Invalid, "the root cannot be replaced")
	case errIntoItself != nil:
		return n, errIntoItself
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
	return n, p.dropBucketSettings(&n)
}

// dropBucketSettings removes the S3 bucket settings from the attributes of a directory that is moved.
func (p *Plan) dropBucketSettings(n *catalog.Node) error {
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

// checkNotIntoItself refuses to move a directory into itself or into one of its descendants. It walks up from the
// destination. It runs inside the commit, so two concurrent moves cannot create a cycle.
func (p *Plan) checkNotIntoItself(n *catalog.Node, parent int64, to *Target) error {
	if n.File {
		return nil
	}
	return tree.Climb(p.state(), parent, func(above *catalog.Node) error {
		if above.Entity == n.Entity {
			return to.refusalError(tree.Invalid, "lies inside "+tree.Quote(n.Name)+", which cannot move into itself")
		}
		return nil
	})
}

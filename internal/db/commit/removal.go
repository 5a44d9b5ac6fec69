package commit

import (
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Removal is a node to remove from where it is expected.
type Removal struct {
	Entity, Parent int64
	Name           string

	// Set by RemoveAll: whether the node existed, and why its removal was refused, if
	// it was.
	Removed bool
	Err     error
}

// RemoveAll plans to remove nodes, children before their directory. A node that has
// since moved is kept. One that can't be removed gets its own error and does not stop
// the others.
func (p *Plan) RemoveAll(nodes []Removal) error {
	return p.removeNodes(nodes, make(map[int64]bool, len(nodes)), nil)
}

// removeNodes is RemoveAll combined with other changes: nodes in going need not be
// removed, and nodes in held must not be.
func (p *Plan) removeNodes(nodes []Removal, going, held map[int64]bool) error {
	for i := range nodes {
		r := &nodes[i]
		r.Removed, r.Err = false, nil
		n, found, err := p.tx.Node(r.Entity)
		if err != nil {
			return err
		}
		if !found || n.Parent != r.Parent || n.Name != r.Name || going[r.Entity] || p.left[r.Entity] {
			continue
		}
		if held[r.Entity] {
			err = errChangedMeanwhile()
		} else {
			err = p.removeAmong(&n, going)
		}
		if err != nil && !tree.Refused(err) {
			return err
		}
		r.Removed, r.Err = err == nil, err
		going[r.Entity] = err == nil
	}
	return nil
}

// errChangedMeanwhile refuses a change that conflicts with an earlier one.
func errChangedMeanwhile() error {
	return tree.Refuse(tree.Taken, "its file system changed meanwhile; import it again")
}

// removeAmong removes a node; a directory's children must all be in going.
func (p *Plan) removeAmong(n *catalog.Node, going map[int64]bool) error {
	if !n.File {
		var stays string
		err := p.tx.Children(n.Entity, "", func(child *catalog.Node) bool {
			if !going[child.Entity] && !p.left[child.Entity] {
				stays = child.Name
			}
			return stays == ""
		})
		if err != nil {
			return err
		}
		if stays != "" {
			return tree.Refuse(tree.NotEmpty, "directory %s is not empty: %s is in it", tree.Quote(n.Name), tree.Quote(stays))
		}
	}
	return p.retract(n)
}

package commit

import (
	"slices"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

func (p *Plan) delete(e *Edit) error {
	n, err := e.require(p.state())
	switch {
	case e.IfExists && tree.ReasonOf(err) == tree.Missing:
		return nil
	case err != nil:
		return err
	case e.OnlyFile && !n.File, e.OnlyDirectory && n.File:
		return e.At.wrongKind(&n)
	case e.Recursive:
		err := p.removeTree(&n, e.Part)
		reverseNodes(p.facts) // a commit lists a directory before what was in it
		return err
	}
	err = p.remove(&n)
	if e.At.ByPath && tree.ReasonOf(err) == tree.NotEmpty {
		return e.At.refuse(tree.NotEmpty, "is a directory that is not empty")
	}
	return err
}

// remove removes a file or an empty directory.
func (p *Plan) remove(n *catalog.Node) error {
	if !n.File {
		full, err := p.state().HasChildren(n.Entity)
		if err != nil {
			return err
		}
		if full {
			return tree.Refuse(tree.NotEmpty, "entity %d: directory %s is not empty", n.Entity, tree.Quote(n.Name))
		}
	}
	return p.retract(n)
}

// removeTree removes a node after all that is in it, so a part of the work leaves a whole tree. It does
// not recurse: how deep a tree is must not matter.
func (p *Plan) removeTree(root *catalog.Node, part bool) error {
	type visit struct {
		catalog.Node
		entered bool // its children are above it on the stack
	}
	for stack := []visit{{Node: *root}}; len(stack) > 0; {
		top := &stack[len(stack)-1]
		if !top.File && !top.entered {
			top.entered = true
			err := p.state().Children(top.Entity, "", func(child *catalog.Node) bool {
				stack = append(stack, visit{Node: *child})
				return true
			})
			if err != nil {
				return err
			}
			continue
		}
		fitting := len(p.facts)
		if err := p.retract(&top.Node); err != nil {
			return err
		}
		full := p.checkSize()
		if full != nil && part {
			p.dropFacts(fitting)
			p.unfinished = true
			return nil
		}
		if full != nil {
			return full
		}
		stack = stack[:len(stack)-1]
	}
	return nil
}

// retract plans the removal of a node.
func (p *Plan) retract(n *catalog.Node) error {
	p.add(catalog.NodeRemoval(n)...)
	return p.state().Attributes(n.Entity, func(name string, _ []byte) bool {
		p.add(catalog.Retract(n.Entity, name))
		return true
	})
}

// reverseNodes reverses the order of the nodes that facts are about, and keeps that of each node's facts.
func reverseNodes(facts []catalog.Fact) {
	slices.Reverse(facts)
	for first, end := 0, 1; first < len(facts); end++ {
		if end == len(facts) || facts[end].Entity != facts[first].Entity {
			slices.Reverse(facts[first:end])
			first = end
		}
	}
}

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

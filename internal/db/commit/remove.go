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

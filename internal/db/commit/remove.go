package commit

import (
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

func (p *Plan) planRemove(e *Edit) error {
	n, err := e.requireNode(p.state())
	switch {
	case e.IfExists && tree.ReasonOf(err) == tree.Missing:
		return nil
	case err != nil:
		return err
	case e.OnlyFile && !n.File, e.OnlyDirectory && n.File:
		return e.At.errWrongKind(&n)
	case e.Recursive:
		err := p.removeTree(&n, e.Part)
		reverseFactGroups(p.facts) // a commit lists a removed directory before its former contents
		return err
	}
	err = p.remove(&n)
	if e.At.ByPath && tree.ReasonOf(err) == tree.NotEmpty {
		return e.At.refusalError(tree.NotEmpty, "is a directory that is not empty")
	}
	return err
}

// remove plans the removal of a file or an empty directory.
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

// removeTree plans the removal of a subtree, children before their directory, so that stopping early leaves a valid
// tree. If part is set, it stops when the commit is full instead of failing. It uses an explicit stack, so the
// tree's depth does not matter.
func (p *Plan) removeTree(root *catalog.Node, part bool) error {
	type stackEntry struct {
		catalog.Node
		entered bool // the node's children have been pushed onto the stack
	}
	for stack := []stackEntry{{Node: *root}}; len(stack) > 0; {
		top := &stack[len(stack)-1]
		if !top.File && !top.entered {
			top.entered = true
			err := p.state().Children(top.Entity, "", func(child *catalog.Node) bool {
				stack = append(stack, stackEntry{Node: *child})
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
			p.truncateFacts(fitting)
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

// retract adds the facts that remove a node and all its attributes.
func (p *Plan) retract(n *catalog.Node) error {
	p.add(catalog.NodeRemoval(n)...)
	return p.state().Attributes(n.Entity, func(name string, _ []byte) bool {
		p.add(catalog.Retract(n.Entity, name))
		return true
	})
}

// reverseFactGroups reverses the order of the per-node groups in facts. The order within each group is preserved.
func reverseFactGroups(facts []catalog.Fact) {
	slices.Reverse(facts)
	for first, end := 0, 1; first < len(facts); end++ {
		if end == len(facts) || facts[end].Entity != facts[first].Entity {
			slices.Reverse(facts[first:end])
			first = end
		}
	}
}

// Removal identifies a node to remove, with the parent and name that the node is expected to have.
type Removal struct {
	Entity, Parent int64
	Name           string

	// RemoveAll sets these fields. Removed is true if the node's removal was planned. Err is the reason why the
	// removal was refused, if it was.
	Removed bool
	Err     error
}

// RemoveAll plans to remove nodes, in which children must precede their directory. A node that has moved in the
// meantime is kept. A node that cannot be removed gets its own error, and does not stop the others.
func (p *Plan) RemoveAll(nodes []Removal) error {
	return p.removeNodes(nodes, make(map[int64]bool, len(nodes)), nil)
}

// removeNodes implements RemoveAll for a plan that also has other changes. The nodes in leaving are already moved
// or removed by the plan, and are skipped. The nodes in retained must not be removed.
func (p *Plan) removeNodes(nodes []Removal, leaving, retained map[int64]bool) error {
	for i := range nodes {
		r := &nodes[i]
		r.Removed, r.Err = false, nil
		n, found, err := p.tx.Node(r.Entity)
		if err != nil {
			return err
		}
		if !found || n.Parent != r.Parent || n.Name != r.Name || leaving[r.Entity] || p.movedOrRemoved[r.Entity] {
			continue
		}
		if retained[r.Entity] {
			err = errChangedMeanwhile()
		} else {
			err = p.removeIfEmptied(&n, leaving)
		}
		if err != nil && !tree.Refused(err) {
			return err
		}
		r.Removed, r.Err = err == nil, err
		leaving[r.Entity] = err == nil
	}
	return nil
}

// errChangedMeanwhile returns the refusal for a change that conflicts with an earlier change of the same import.
func errChangedMeanwhile() error {
	return tree.Refuse(tree.Taken, "its file system changed meanwhile; import it again")
}

// removeIfEmptied plans the removal of a node. It refuses a directory unless all its children are in leaving, or
// were moved or removed earlier in a dry run.
func (p *Plan) removeIfEmptied(n *catalog.Node, leaving map[int64]bool) error {
	if !n.File {
		var remainingChild string
		err := p.tx.Children(n.Entity, "", func(child *catalog.Node) bool {
			if !leaving[child.Entity] && !p.movedOrRemoved[child.Entity] {
				remainingChild = child.Name
			}
			return remainingChild == ""
		})
		if err != nil {
			return err
		}
		if remainingChild != "" {
			return tree.Refuse(tree.NotEmpty, "directory %s is not empty: %s is in it", tree.Quote(n.Name), tree.Quote(remainingChild))
		}
	}
	return p.retract(n)
}

// annotateRemovals records the removal of directories that imports have written.
func (p *Plan) annotateRemovals() error {
	annotations, err := tree.RemovalAnnotations(&p.tx.View, p.facts)
	for _, name := range slices.Sorted(maps.Keys(annotations)) {
		p.Annotate(name, annotations[name])
	}
	return err
}

package commit

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// A batch commits only the net difference between the tree before its first edit and the tree after its last edit.
//
// The problem: a transaction is applied node by node, here and in every replica of every release. Two nodes must
// never share a name at any point while it is applied.
//
// Invariants:
//
//   - Each node has one group of facts.
//   - A node gives up its name before another node takes that name.
//
// Steps:
//
//  1. Nodes that take each other's names in a cycle, as in a swap, have no valid order. So one node of each cycle
//     is removed and recreated under a new entity, with its content, attributes and children.
//  2. Removals come first.
//  3. Each surviving node comes after the node whose name it takes.
//  4. New nodes come last, since they give up no name.
//  5. For each recreated file, an annotation records the file's original entity, so that a purge finds all its
//     versions.

// buildNetFacts replaces the plan's facts by the net difference between the tables and the overlay, in an order
// that never gives two nodes the same name.
func (p *Plan) buildNetFacts() error {
	o := p.overlay
	_, cycles := o.survivingNodes()
	for _, cycle := range cycles {
		// Prefer to recreate a file, since a file has no children to reparent.
		file := slices.IndexFunc(cycle, func(e *editedNode) bool { return e.now.File })
		if err := p.recreate(cycle[max(file, 0)]); err != nil {
			return err
		}
	}
	surviving, _ := o.survivingNodes()
	p.truncateFacts(0)
	p.facts = slices.Grow(p.facts, factsPerFile*len(o.order))
	for _, e := range o.order {
		if e.removed && !e.isNew() {
			p.addDifference(e)
		}
	}
	for _, e := range surviving {
		p.addDifference(e)
	}
	for _, e := range o.order {
		if !e.removed && e.isNew() {
			p.addDifference(e)
		}
	}
	for _, e := range o.order {
		if e.successor != nil && e.before.File {
			if err := p.annotateRecreated(e.before.Entity, e.successor.now.Entity); err != nil {
				return err
			}
		}
	}
	return nil
}

// annotateRecreated records the original entity of a file that is recreated under a new entity. If the file was
// recreated before, the annotation moves from the old entity to the new one.
func (p *Plan) annotateRecreated(old, recreated int64) error {
	annotation, err := p.tx.Annotation(tree.RemadeAnnotation(old))
	first := strconv.AppendInt(nil, old, 10)
	if annotation.Value != nil {
		first = annotation.Value
		p.Annotate(tree.RemadeAnnotation(old), nil) // the revisions that contain the old entity keep its annotation
	}
	p.Annotate(tree.RemadeAnnotation(recreated), first)
	return err
}

// survivingNodes returns the edited nodes that are neither new nor removed. Each comes after the node whose name it
// takes. It also returns the cycles of renames, for which no such order exists.
func (o *overlay) survivingNodes() (ordered []*editedNode, cycles [][]*editedNode) {
	waiting := make(map[slot]*editedNode) // keyed by the parent and name that each node had before the batch
	for _, e := range o.order {
		if !e.removed && !e.isNew() {
			waiting[slotOf(&e.before)] = e
		}
	}
	for _, first := range o.order {
		var chain []*editedNode
		for e := waiting[slotOf(&first.before)]; e != nil; e = waiting[slotOf(&e.now)] {
			delete(waiting, slotOf(&e.before))
			chain = append(chain, e)
		}
		slices.Reverse(chain)
		if len(chain) > 1 && slotOf(&chain[0].now) == slotOf(&first.before) {
			cycles = append(cycles, chain)
		}
		ordered = append(ordered, chain...)
	}
	return ordered, cycles
}

// recreate replaces a node by an identical node with a new entity, and moves the node's children to the new entity.
func (p *Plan) recreate(e *editedNode) error {
	o := p.overlay
	p.truncateFacts(0)
	if err := p.retract(&e.now); err != nil {
		return err
	}
	recreated := e.now
	p.makeNode(&recreated)
	for name, value := range e.attributes {
		p.add(catalog.JSONFact(recreated.Entity, name, value))
	}
	var children []catalog.Node
	err := o.Children(e.now.Entity, "", func(child *catalog.Node) bool {
		children = append(children, *child)
		return true
	})
	for i := 0; i < len(children) && err == nil; i++ {
		p.add(catalog.IntFact(children[i].Entity, catalog.AttributeParent, recreated.Entity))
		err = p.preserveModTime(&children[i])
	}
	if err := cmp.Or(err, o.applyFacts(p.facts)); err != nil {
		return err
	}
	e.successor = o.nodes[recreated.Entity]
	e.successor.now.Size = recreated.Size
	return nil
}

// preserveModTime stores the modification time of a node that gets a new revision only because its directory is
// recreated. A node without a stored time reports the time of its revision, which would change.
func (p *Plan) preserveModTime(n *catalog.Node) error {
	if p.overlay.nodes[n.Entity] != nil {
		return nil
	}
	value, err := p.tx.Attribute(n.Entity, attributes.NameFile)
	stored, bad := attributes.Decode(value)
	if err != nil || value != nil && (bad != nil || !stored.MTime.IsZero()) {
		return err
	}
	at, found, err := p.tx.CommitTime(n.Revision)
	if err != nil || !found {
		return err
	}
	value, err = (&attributes.File{MTime: at}).Encode()
	if err == nil {
		_, err = p.updateMetadata(n.Entity, value, 0, false)
	}
	return err
}

// addDifference adds the facts that turn an edited node's old state into its new state. If there are any, the
// node's revision is set to zero, until the commit assigns one.
func (p *Plan) addDifference(e *editedNode) {
	entity, known := e.now.Entity, len(p.facts)
	if e.removed {
		p.add(catalog.NodeRemoval(&e.before)...)
	} else {
		p.facts = catalog.AppendNodeChange(p.facts, &e.before, &e.now)
	}
	ofNode := len(p.facts)
	for name := range e.attributesBefore {
		if e.attributes[name] == nil {
			p.add(catalog.Retract(entity, name))
		}
	}
	for name, value := range e.attributes {
		if !bytes.Equal(value, e.attributesBefore[name]) {
			p.add(catalog.JSONFact(entity, name, value))
		}
	}
	slices.SortFunc(p.facts[ofNode:], func(a, b catalog.Fact) int { return cmp.Compare(a.Attribute, b.Attribute) })
	if len(p.facts) > known {
		e.now.Revision = 0
	}
}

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

// A batch commits only the difference between the tree before its first edit and after its last.
//
// The problem: a transaction is applied node by node, here and in every replica of every release,
// and no two nodes may share a name at any moment of that.
//
// Invariants:
//
//   - Each node has one group of facts.
//   - A node leaves its name before another takes it.
//
// Steps:
//
//  1. Nodes that take each other's names in a ring, as in a swap, have no such order. One node of
//     each ring is removed and made anew, with its content, attributes and children.
//  2. Removals come first.
//  3. Each node that stays comes after the one whose name it takes.
//  4. New nodes come last. They leave no name.
//  5. A note says of each file that was made anew which entity it had first, so that a purge finds all its versions.

// net replaces the plan's facts by that difference.
func (p *Plan) net() error {
	o := p.overlay
	_, rings := o.stayingNodes()
	for _, ring := range rings {
		// A file has no children to bring along.
		file := slices.IndexFunc(ring, func(e *editedNode) bool { return e.now.File })
		if err := p.makeAnew(ring[max(file, 0)]); err != nil {
			return err
		}
	}
	staying, _ := o.stayingNodes()
	p.dropFacts(0)
	p.facts = slices.Grow(p.facts, factsOfFile*len(o.order))
	for _, e := range o.order {
		if e.removed && !e.isNew() {
			p.addDifference(e)
		}
	}
	for _, e := range staying {
		p.addDifference(e)
	}
	for _, e := range o.order {
		if !e.removed && e.isNew() {
			p.addDifference(e)
		}
	}
	for _, e := range o.order {
		if e.successor != nil && e.before.File {
			if err := p.noteRemade(e.before.Entity, e.successor.now.Entity); err != nil {
				return err
			}
		}
	}
	return nil
}

// noteRemade passes a file's first entity on from one of its entities to the next.
func (p *Plan) noteRemade(old, anew int64) error {
	note, err := p.tx.Annotation(tree.RemadeAnnotation(old))
	first := strconv.AppendInt(nil, old, 10)
	if note.Value != nil {
		first = note.Value
		p.Annotate(tree.RemadeAnnotation(old), nil) // it stays with the revisions that have the old entity
	}
	p.Annotate(tree.RemadeAnnotation(anew), first)
	return err
}

// stayingNodes returns the edited nodes that are neither new nor removed, each after the one whose
// name it takes, and the rings in which that cannot hold.
func (o *overlay) stayingNodes() (ordered []*editedNode, rings [][]*editedNode) {
	waiting := make(map[slot]*editedNode) // by the name that they had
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
			rings = append(rings, chain)
		}
		ordered = append(ordered, chain...)
	}
	return ordered, rings
}

// makeAnew puts an equal node of a new entity in a node's place.
func (p *Plan) makeAnew(e *editedNode) error {
	o := p.overlay
	p.dropFacts(0)
	if err := p.retract(&e.now); err != nil {
		return err
	}
	anew := e.now
	p.makeNode(&anew)
	for name, value := range e.attributes {
		p.add(catalog.Raw(anew.Entity, name, value))
	}
	var children []catalog.Node
	err := o.Children(e.now.Entity, "", func(child *catalog.Node) bool {
		children = append(children, *child)
		return true
	})
	for i := 0; i < len(children) && err == nil; i++ {
		p.add(catalog.Int64(children[i].Entity, catalog.AttributeParent, anew.Entity))
		err = p.keepTime(&children[i])
	}
	if err := cmp.Or(err, o.absorb(p.facts)); err != nil {
		return err
	}
	e.successor = o.nodes[anew.Entity]
	e.successor.now.Size = anew.Size
	return nil
}

// keepTime stores the time of a node that gets a new revision only because its directory is made anew.
// Without a stored time, a node has that of its revision.
func (p *Plan) keepTime(n *catalog.Node) error {
	if p.overlay.nodes[n.Entity] != nil {
		return nil
	}
	value, err := p.tx.Attribute(n.Entity, attributes.NameFile)
	stored, bad := attributes.Decode(value)
	if err != nil || value != nil && (bad != nil || !stored.MTime.IsZero()) {
		return err
	}
	at, found, err := p.tx.Time(n.Revision)
	if err != nil || !found {
		return err
	}
	value, err = (&attributes.File{MTime: at}).Encode()
	if err == nil {
		_, err = p.describeNode(n.Entity, value, 0, false)
	}
	return err
}

// addDifference adds the facts that make a node what it now is. If there are any, the node loses
// its revision.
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
			p.add(catalog.Raw(entity, name, value))
		}
	}
	slices.SortFunc(p.facts[ofNode:], func(a, b catalog.Fact) int { return cmp.Compare(a.Attribute, b.Attribute) })
	if len(p.facts) > known {
		e.now.Revision = 0
	}
}

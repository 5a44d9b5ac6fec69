package commit

import (
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// overlay is the tree after the edits of a batch so far: the tables, with the facts of those edits applied in
// memory. It implements [tree.State]. An edited node keeps the revision that it has in the tables, and a new node
// has revision zero.
type overlay struct {
	tables *catalog.View
	// firstNew is the lowest entity that the batch may create. All entities in the tables are lower.
	firstNew int64

	nodes map[int64]*editedNode
	order []*editedNode // the edited nodes, in the order of their first edit
	// names indexes the edited nodes that are not removed, by parent and then by name.
	names map[int64]map[string]*editedNode
	// directories caches the directories that were read from the tables, since many paths lead through the same
	// directories.
	directories map[slot]catalog.Node
	// accessedDirs, if not nil, collects the directories that are listed, or in which a name is looked up.
	accessedDirs map[int64]bool
	// values indexes the attributes of the edited nodes. It is nil until a query needs it.
	values editedValues
	// hasMoves is true if an edit has given a node another parent.
	hasMoves bool

	// results holds the node of each edit so far, as that edit left it.
	results []catalog.Node
	// newContentSizes holds the size of each payload that the edits publish themselves; see [Edit.Brings].
	newContentSizes map[digest.Digest]int64
}

// slot identifies a directory entry, by the directory's entity and the entry's name.
type slot struct {
	parent int64
	name   string
}

func slotOf(n *catalog.Node) slot { return slot{n.Parent, n.Name} }

// editedNode is a node that a batch has created, changed or removed, with its state before and after the edits.
type editedNode struct {
	// before is the node as it is in the tables, or the zero Node if the batch created it. now is the node after
	// the edits so far.
	before, now catalog.Node
	removed     bool
	// The node's attributes before and after the edits, as compact JSON.
	attributesBefore, attributes map[string][]byte
	// successor is the node that replaces this node, if this node had to be recreated under a new entity.
	successor *editedNode
}

func (e *editedNode) isNew() bool { return e.before.Entity == 0 }

func newOverlay(tables *catalog.View, firstNew int64) *overlay {
	return &overlay{
		tables: tables, firstNew: firstNew, nodes: make(map[int64]*editedNode),
		names: make(map[int64]map[string]*editedNode), directories: make(map[slot]catalog.Node),
		newContentSizes: make(map[digest.Digest]int64),
	}
}

// recordAccess adds a directory to accessedDirs, if accesses are tracked and the directory exists in the tables.
func (o *overlay) recordAccess(directory int64) {
	if o.accessedDirs != nil && directory < o.firstNew {
		o.accessedDirs[directory] = true
	}
}

// Node implements tree.State.
func (o *overlay) Node(entity int64) (catalog.Node, bool, error) {
	e := o.nodes[entity]
	if e != nil {
		return e.now, !e.removed, nil
	}
	return o.tables.Node(entity)
}

// Child implements tree.State.
func (o *overlay) Child(parent int64, name string) (n catalog.Node, found bool, err error) {
	o.recordAccess(parent)
	e := o.names[parent][name]
	if e != nil {
		return e.now, true, nil
	}
	n, found = o.directories[slot{parent, name}]
	if !found && parent < o.firstNew {
		n, found, err = o.tables.Child(parent, name)
		if found && err == nil && !n.File {
			o.directories[slot{parent, name}] = n
		}
	}
	return n, found && o.nodes[n.Entity] == nil, err
}

// Children implements tree.State. It merges the edited children with the others.
func (o *overlay) Children(parent int64, after string, fn func(*catalog.Node) bool) error {
	o.recordAccess(parent)
	edited := o.names[parent]
	names := slices.DeleteFunc(slices.Collect(maps.Keys(edited)), func(name string) bool { return name <= after })
	slices.Sort(names)
	more := true
	err := o.tables.Children(parent, after, func(n *catalog.Node) bool {
		for more && len(names) > 0 && names[0] < n.Name {
			more, names = fn(&edited[names[0]].now), names[1:]
		}
		more = more && (o.nodes[n.Entity] != nil || fn(n))
		return more
	})
	for i := 0; err == nil && more && i < len(names); i++ {
		more = fn(&edited[names[i]].now)
	}
	return err
}

// HasChildren implements tree.State.
func (o *overlay) HasChildren(parent int64) (has bool, err error) {
	if len(o.names[parent]) > 0 {
		o.recordAccess(parent)
		return true, nil
	}
	err = o.Children(parent, "", func(*catalog.Node) bool {
		has = true
		return false
	})
	return has, err
}

// Attributes implements tree.State.
func (o *overlay) Attributes(entity int64, fn func(name string, value []byte) bool) error {
	e := o.nodes[entity]
	if e == nil {
		return o.tables.Attributes(entity, fn)
	}
	for _, name := range slices.Sorted(maps.Keys(e.attributes)) {
		if !fn(name, e.attributes[name]) {
			break
		}
	}
	return nil
}

// Attribute implements tree.State.
func (o *overlay) Attribute(entity int64, name string) ([]byte, error) {
	e := o.nodes[entity]
	if e != nil {
		return e.attributes[name], nil
	}
	return o.tables.Attribute(entity, name)
}

// edit returns the editedNode of an entity. The first call for an entity loads the node from the tables.
func (o *overlay) edit(entity int64) (e *editedNode, err error) {
	known := o.nodes[entity]
	if known != nil {
		return known, nil
	}
	e = &editedNode{now: catalog.Node{Entity: entity}}
	o.nodes[entity] = e
	o.order = append(o.order, e)
	if entity >= o.firstNew {
		return e, nil
	}
	e.before, err = tree.Node(o.tables, entity)
	if err != nil {
		return nil, err
	}
	e.now = e.before
	err = o.tables.Attributes(entity, func(name string, value []byte) bool {
		e.setAttribute(name, value)
		return true
	})
	e.attributesBefore = maps.Clone(e.attributes)
	return e, err
}

func (e *editedNode) setAttribute(name string, value []byte) {
	if e.attributes == nil {
		e.attributes = make(map[string][]byte)
	}
	e.attributes[name] = value
}

// applyFacts applies the facts of one edit to the overlay.
func (o *overlay) applyFacts(facts []catalog.Fact) error {
	for group := range catalog.ByEntity(facts) {
		e, err := o.edit(group[0].Entity)
		if err != nil {
			return err
		}
		delete(o.names[e.now.Parent], e.now.Name)
		o.values.remove(e)
		for i := range group {
			e.apply(&group[i])
		}
		if e.removed {
			continue
		}
		o.values.add(e)
		o.hasMoves = o.hasMoves || !e.isNew() && e.now.Parent != e.before.Parent
		if o.names[e.now.Parent] == nil {
			o.names[e.now.Parent] = make(map[string]*editedNode)
		}
		o.names[e.now.Parent][e.now.Name] = e
	}
	return nil
}

func (e *editedNode) apply(f *catalog.Fact) {
	switch {
	case f.Value.Kind == catalog.Retracted:
		e.removed = e.removed || f.Attribute == catalog.AttributeName
		delete(e.attributes, f.Attribute)
	case f.Attribute == catalog.AttributeParent:
		e.now.Parent = f.Value.Int
	case f.Attribute == catalog.AttributeName:
		e.now.Name = string(f.Value.Bytes)
	case f.Attribute == catalog.AttributeDigest:
		e.now.File, e.now.Digest = true, f.Value.Digest
	default:
		e.setAttribute(f.Attribute, f.Value.Bytes)
	}
}

// finalNode returns the state of n after all edits: its successor if it was recreated, or the zero Node if it was
// removed.
func (o *overlay) finalNode(n catalog.Node) catalog.Node {
	e := o.nodes[n.Entity]
	switch {
	case e == nil:
		return n
	case e.successor != nil:
		return e.successor.now
	case e.removed:
		return catalog.Node{}
	}
	return e.now
}

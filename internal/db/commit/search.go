package commit

import (
	"iter"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// A query in a batch reads the overlay, which therefore implements query.Edited.

// editedValues finds the edited nodes by an attribute's name and by the key of its value. It keeps a batch that
// alternates queries and edits from taking quadratic time. Methods that change a nil editedValues do nothing.
type editedValues map[string]map[string]map[*editedNode]bool

func (index editedValues) add(e *editedNode) {
	if index == nil {
		return
	}
	for name, value := range e.attributes {
		key := keyOf(value)
		if index[name] == nil {
			index[name] = make(map[string]map[*editedNode]bool)
		}
		if index[name][key] == nil {
			index[name][key] = make(map[*editedNode]bool)
		}
		index[name][key][e] = true
	}
}

func (index editedValues) remove(e *editedNode) {
	if index == nil {
		return
	}
	for name, value := range e.attributes {
		delete(index[name][keyOf(value)], e)
	}
}

// keyOf returns the key of an attribute's value, which is compact JSON.
func keyOf(json []byte) string {
	value, _ := dust.Parse(json, dust.JSON) // a query reports a damaged value when it loads the node
	return tree.ValueKey(value)
}

// editedWithKeys returns the edited nodes whose attribute has a value with a key in keys, as several sets.
func (o *overlay) editedWithKeys(name string, keys valuekey.Set) (sets []map[*editedNode]bool) {
	if o.values == nil {
		o.values = make(editedValues)
		for _, e := range o.order {
			o.values.add(e) // a removed node has no attributes
		}
	}
	byKey := o.values[name]
	for _, r := range keys {
		if r.IsSingle() {
			sets = append(sets, byKey[r.From])
			continue
		}
		for key, set := range byKey {
			if r.Contains(key) {
				sets = append(sets, set)
			}
		}
	}
	return sets
}

// IsEdited reports whether the batch has created, changed or removed a node.
func (o *overlay) IsEdited(entity int64) bool { return o.nodes[entity] != nil }

// EditCount implements query.Edited.
func (o *overlay) EditCount() int { return len(o.order) }

// EditedNodes implements query.Edited.
func (o *overlay) EditedNodes() iter.Seq[*catalog.Node] {
	return func(yield func(*catalog.Node) bool) {
		for _, e := range o.order {
			if !e.removed && !yield(&e.now) {
				return
			}
		}
	}
}

// EditedValues implements query.Edited.
func (o *overlay) EditedValues(name string, keys valuekey.Set) iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		for _, set := range o.editedWithKeys(name, keys) {
			for e := range set {
				if !yield(e.now.Entity, e.attributes[name]) {
					return
				}
			}
		}
	}
}

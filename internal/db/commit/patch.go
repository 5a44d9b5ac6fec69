package commit

import (
	"slices"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Change is the change of one attribute: one member of a JSON merge patch.
type Change struct {
	Name  string
	Value dust.Value // null removes the attribute
	// Digest is the file's new payload if Name is catalog.AttributeDigest. Value is ignored in that case.
	Digest digest.Digest
}

// MarshalBinary encodes the change, so that a guest can send it to the holder.
func (c *Change) MarshalBinary() ([]byte, error) {
	return dust.AppendJSON(slices.Clone(c.Digest[:]), dust.NewObject(dust.Member{Name: c.Name, Value: c.Value})), nil
}

// UnmarshalBinary decodes what MarshalBinary has encoded.
func (c *Change) UnmarshalBinary(data []byte) error {
	v, err := dust.Parse(data[copy(c.Digest[:], data):], dust.JSON)
	for _, m := range v.Members() {
		c.Name, c.Value = m.Name, m.Value
	}
	return err
}

// patch plans a Patch edit, which is a JSON merge patch (RFC 7396). The caller must have validated the attribute
// names.
func (p *Plan) patch(e *Edit) (catalog.Node, error) {
	n, err := e.requireNode(p.state())
	if err != nil {
		return n, err
	}
	changes := e.Changes
	i := slices.IndexFunc(changes, func(c Change) bool { return c.Name == catalog.AttributeDigest })
	if i >= 0 {
		changes = slices.Delete(slices.Clone(changes), i, i+1)
		if err := p.patchContent(&n, e.Changes[i].Digest, changes); err != nil {
			return n, err
		}
	}
	return n, p.setAttributes(n.Entity, changes, mergePatch)
}

// patchContent plans the part of a Patch that gives the file n the content d. others are the patch's remaining
// changes.
func (p *Plan) patchContent(n *catalog.Node, d digest.Digest, others []Change) (err error) {
	if !n.File {
		return (&Target{Entity: n.Entity}).errWrongKind(n)
	}
	n.Size, err = p.contentSize(&Edit{Digest: d})
	if err != nil || n.Digest == d {
		return err
	}
	n.Digest = d
	return p.setContent(n.Entity, d, others, false)
}

// combineFunc computes an attribute's new value from its old value and a change. It returns false to remove the
// attribute.
type combineFunc func(old, change dust.Value) (dust.Value, bool)

// replaceValue is the combineFunc that replaces the old value. A null change removes the attribute.
func replaceValue(_, change dust.Value) (dust.Value, bool) { return change, change.Kind() != dust.Null }

// setAttributes plans changes of the attributes of a node that exists.
func (p *Plan) setAttributes(entity int64, changes []Change, how combineFunc) error {
	if len(changes) == 0 {
		return nil
	}
	old, err := tree.Attributes(p.state(), entity)
	if err != nil {
		return err
	}
	return p.changeAttributes(entity, old, changes, how)
}

// changeAttributes plans the changes of a node's attributes, given their old values. It skips changes that have no
// effect.
func (p *Plan) changeAttributes(entity int64, old []dust.Member, changes []Change, how combineFunc) error {
	if len(changes) == 0 {
		return nil
	}
	now := make(map[string]dust.Value, len(old)+len(changes))
	for _, m := range old {
		now[m.Name] = m.Value
	}
	for i := range changes {
		c := &changes[i]
		before, existed := now[c.Name]
		after, keep := how(before, c.Value)
		switch {
		case keep && !(existed && dust.Equal(before, after)):
			now[c.Name] = after
			p.add(catalog.JSONFact(entity, c.Name, dust.AppendJSON(nil, after)))
		case !keep && existed:
			delete(now, c.Name)
			p.add(catalog.Retract(entity, c.Name))
		}
	}
	return checkAttributesSize(now)
}

func checkAttributesSize(attributes map[string]dust.Value) error {
	size := 0
	for name, value := range attributes {
		size += len(name) + len(dust.AppendJSON(nil, value))
	}
	if size > tree.MaxAttributesSize {
		return tree.Refuse(tree.Invalid, "the attributes would have %d bytes together, at most %d fit on an entity", size, tree.MaxAttributesSize)
	}
	return nil
}

// mergePatch applies RFC 7396's MergePatch to one value. It returns false if the value is to be removed. Documents
// are at most 128 levels deep, so the recursion is bounded.
func mergePatch(target, patch dust.Value) (dust.Value, bool) {
	if patch.Kind() == dust.Null {
		return dust.Value{}, false
	}
	if patch.Kind() != dust.Object {
		return patch, true
	}
	changes := patch.Members()
	merged := make([]dust.Member, 0, len(changes))
	at := make(map[string]int, len(changes))
	for _, m := range target.Members() {
		at[m.Name] = len(merged)
		merged = append(merged, m)
	}
	removed := make(map[int]bool)
	for _, m := range changes {
		i, existed := at[m.Name]
		var before dust.Value
		if existed {
			before = merged[i].Value
		}
		after, keep := mergePatch(before, m.Value)
		switch {
		case existed:
			merged[i].Value = after
			removed[i] = !keep
		case keep:
			merged = append(merged, dust.Member{Name: m.Name, Value: after})
		}
	}
	kept := merged[:0]
	for i, m := range merged {
		if !removed[i] {
			kept = append(kept, m)
		}
	}
	return dust.NewObject(kept...), true
}

package history

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
)

// attributeStates has the attributes of a node before the undone commit, after it, and now.
type attributeStates struct{ was, became, is attributeMap }

// attributesOf reads the attributes of a changed entity before the undone commit, after it, and now. now is the node
// that has the entity's path at present.
func (u *undo) attributesOf(entity int64, now *stardust.Record) (attributeStates, error) {
	was, errWas := otherAttributes(u.before, entity)
	became, errBecame := otherAttributes(u.after, entity)
	is, errIs := otherAttributes(u.now, now.Entity)
	return attributeStates{was, became, is}, cmp.Or(errWas, errBecame, errIs)
}

// onlyExplicit returns the states without the attributes that go with the content.
func (s attributeStates) onlyExplicit() attributeStates {
	return attributeStates{explicitAttributes(s.was), explicitAttributes(s.became), explicitAttributes(s.is)}
}

// takeBack returns the attributes that the undo must set; a nil value removes one. They are the attributes that the
// commit changed and that lack their former value. It refuses if a later commit has given one of them a third value
// on purpose (see isExplicitAttribute).
func (s attributeStates) takeBack(path string) (attributeMap, error) {
	back := make(attributeMap)
	for _, state := range []attributeMap{s.was, s.became} {
		for name := range state {
			if slices.Equal(s.was[name], s.became[name]) || slices.Equal(s.was[name], s.is[name]) {
				continue
			}
			if isExplicitAttribute(name) && !slices.Equal(s.is[name], s.became[name]) {
				return nil, changedSince(path)
			}
			back[name] = s.was[name]
		}
	}
	return back, nil
}

// keepLaterMembers amends back, the result of takeBack, so that a later mode, owner or metadata stays.
// Reserved attributes are compared member by member, since they mix such settings with members that describe the content.
// The undo is refused if the undone commit and a later one have both changed a setting, to different values.
func (s attributeStates) keepLaterMembers(path string, back attributeMap, contentReturns bool) error {
	for _, name := range attributes.SharedNames() {
		if isExplicitAttribute(name) || slices.Equal(s.became[name], s.is[name]) {
			continue
		}
		members := attributeStates{membersOf(s.was[name]), membersOf(s.became[name]), membersOf(s.is[name])}
		merged, ok := members.merge(name, contentReturns)
		if !ok {
			return changedSince(path)
		}
		switch {
		case !contentReturns && maps.EqualFunc(merged, members.is, slices.Equal[json.RawMessage]):
			delete(back, name)
		case len(merged) == 0:
			back[name] = nil
		default:
			text, err := json.Marshal(merged)
			if err != nil {
				return err
			}
			back[name] = text
		}
	}
	return nil
}

// merge takes the states of one reserved attribute's members. It returns the former members with the changes of later
// commits, or false for a conflict. A member that describes the content never conflicts. Such a member gets its
// former value if the undone commit changed the member, or if the former content returns.
func (s attributeStates) merge(attribute string, contentReturns bool) (attributeMap, bool) {
	merged := make(attributeMap)
	maps.Copy(merged, s.was)
	for _, state := range []attributeMap{s.became, s.is} {
		for member := range state {
			was, became, is := s.was[member], s.became[member], s.is[member]
			isUndone := !slices.Equal(was, became)
			switch {
			case slices.Equal(is, became), slices.Equal(is, was):
			case attributes.DescribesContent(attribute, member) && (isUndone || contentReturns):
			case isUndone:
				return nil, false
			case is == nil:
				delete(merged, member)
			default:
				merged[member] = is
			}
		}
	}
	return merged, true
}

// membersOf returns the members of an attribute's value. A value that is absent, or no object, has none.
func membersOf(value json.RawMessage) attributeMap {
	var members attributeMap
	err := json.Unmarshal(value, &members)
	if err != nil {
		return nil
	}
	return members
}

// isUnchangedSince reports whether the node's user attributes and tags are still as the undone commit left them.
func (s attributeStates) isUnchangedSince() bool {
	return maps.EqualFunc(explicitAttributes(s.became), explicitAttributes(s.is), slices.Equal[json.RawMessage])
}

// planState adds the edit that gives the node at a path the content of old, and the attributes in back. Each of those
// replaces the attribute of its name whole, since a merge patch cannot write a null within an object.
func (u *undo) planState(path string, now, old *stardust.Record, back attributeMap) error {
	source := originalIn(u.now, stardust.Entry{Record: *now})
	switch {
	case !sameKindAndContent(now, old):
		source = originalIn(u.before, stardust.Entry{Record: *old})
	case len(back) == 0:
		return nil
	}
	at := u.top + path
	if now.Kind == stardust.KindDirectory { // Mkdir takes no expected revision
		u.add(func(b *stardust.Batch) error { return b.Require(at, now.Revision) })
	}
	expected := stardust.PutOptions{ExpectedRevision: now.Revision, ExpectedEntity: now.Entity}
	return u.addCopy(&source, at, true, expected, func(set attributeMap) {
		// Later commits may have changed other user attributes, or the tags.
		maps.DeleteFunc(set, func(name string, _ json.RawMessage) bool { return isExplicitAttribute(name) })
		maps.Copy(set, back)
	})
}

// isBroughtBack reports whether an undo or a restore has made a node, which then continues an earlier node of its path.
// Entities and revisions come from one sequence, so the first commit after an entity has made it.
func (u *undo) isBroughtBack(entity int64) (bool, error) {
	if u.broughtBack[entity] {
		return true, nil
	}
	for t, err := range u.db.Transactions(entity) {
		run := t.Run()
		if err != nil || run == nil || run.Command != commandUndo && run.Command != commandRestore {
			return false, err
		}
		for _, c := range changesFromFacts(&t, u.revision) { // all at once, so that no commit is read twice
			if c.Action == Created {
				u.broughtBack[c.Record.Entity] = true
			}
		}
		break
	}
	return u.broughtBack[entity], nil
}

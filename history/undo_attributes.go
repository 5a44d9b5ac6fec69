package history

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/stardustdb/stardust"
)

// attributeStates has the attributes of a node before the undone commit, after it, and now.
type attributeStates struct{ was, became, is attributeMap }

// attributesOf reads the states of an entity that the commit has changed. now is the node that has its path now.
func (u *undo) attributesOf(entity int64, now *stardust.Record) (attributeStates, error) {
	was, errWas := otherAttributes(u.before, entity)
	became, errBecame := otherAttributes(u.after, entity)
	is, errIs := otherAttributes(u.now, now.Entity)
	return attributeStates{was, became, is}, cmp.Or(errWas, errBecame, errIs)
}

// onlyChosen returns the states without the attributes that go with the content.
func (s attributeStates) onlyChosen() attributeStates {
	return attributeStates{chosen(s.was), chosen(s.became), chosen(s.is)}
}

// takeBack returns the attributes to set, in which nil removes one. They are those that the commit changed and that lack
// their former value. It refuses if a later commit has given a chosen attribute among them a third value.
func (s attributeStates) takeBack(path string) (attributeMap, error) {
	back := make(attributeMap)
	for _, state := range []attributeMap{s.was, s.became} {
		for name := range state {
			if slices.Equal(s.was[name], s.became[name]) || slices.Equal(s.was[name], s.is[name]) {
				continue
			}
			if isChosen(name) && !slices.Equal(s.is[name], s.became[name]) {
				return nil, changedSince(path)
			}
			back[name] = s.was[name]
		}
	}
	return back, nil
}

// isAsLeft reports whether the node has just the chosen attributes that the commit left.
func (s attributeStates) isAsLeft() bool {
	return maps.EqualFunc(chosen(s.became), chosen(s.is), slices.Equal[json.RawMessage])
}

// planState adds the edit that gives the node at a path the content of old, and the attributes in back. Each of those
// replaces the attribute of its name whole, since a merge patch cannot write a null within an object.
func (u *undo) planState(path string, now, old *stardust.Record, back attributeMap) error {
	source := originalIn(u.now, stardust.Entry{Record: *now})
	switch {
	case !alike(now, old):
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
		// Later commits may have changed other chosen attributes.
		maps.DeleteFunc(set, func(name string, _ json.RawMessage) bool { return isChosen(name) })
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
		for _, c := range actions(&t, u.revision) { // all at once, so that no commit is read twice
			if c.Action == Created {
				u.broughtBack[c.Record.Entity] = true
			}
		}
		break
	}
	return u.broughtBack[entity], nil
}

package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// Action is what happened to a file or directory.
type Action string

// The actions. A node that moved and changed in one commit counts as moved.
const (
	Created Action = "created"
	Changed Action = "changed" // the file has new content
	Moved   Action = "moved"
	Removed Action = "removed"
	Patched Action = "patched" // only attributes have changed
)

// The attributes that make up the tree.
const (
	attributeParent = "stardust/object/parent"
	attributeName   = "stardust/object/name"
	attributeDigest = "stardust/object/digest"
)

// Change is what a commit did to one node.
type Change struct {
	Action Action
	// Record and Path are the node's after the commit, or before it for a removed one.
	// From is where a moved node was. Paths begin with a slash, and are relative to the scope's.
	Record     stardust.Record
	Path, From string
}

// Changes is what a commit did.
type Changes struct {
	// List has the first changes, in the order in which they were written.
	List []Change
	// Counts has the number of all changes, listed or not, by action. Total is their sum.
	Counts map[Action]int
	Total  int
	// Attributes has, by the entity of a listed change, the sorted names of the attributes that were set or removed.
	// It omits new and removed nodes. Beside new content or a move, it names only a program's attributes and the tags.
	Attributes map[int64][]string
	// Merges has the merges whose targets lie at, above or beneath the scope's path. Their paths are absolute, and may lie
	// outside the scope.
	Merges []LoggedMerge
}

// ChangesOptions are the options of [ChangesOf]. A nil pointer means the zero value.
type ChangesOptions struct {
	// Scope bounds what is seen. A node that moved into it counts as created, and one that
	// moved out as removed.
	Scope Scope
	// Limit bounds the list; zero lists all. Without a scope, counting the unlisted changes costs next to nothing.
	Limit int
	// OmitUnchanged makes [Runs] leave out the entries that have changed nothing in the scope, such as those of tags.
	OmitUnchanged bool
}

// ChangesOf returns what a transaction did. For a forgotten transaction it returns the changes that remain in the
// log, with the paths of the next kept revision.
//
// It returns the errors of reading a tree. It is safe for concurrent use.
func ChangesOf(ctx context.Context, db *stardust.DB, t *stardust.Commit, options *ChangesOptions) (Changes, error) {
	return readConsistently(ctx, db, func() (Changes, error) {
		changes, err := changesOf(ctx, db, t, options)
		if !errors.Is(err, stardust.StatusNotFound) {
			return changes, err
		}
		left, err := reads.CommitAt(db, t.ID) // a forget or a purge has changed the transaction since the caller read it
		if err != nil || left.ID == 0 {
			return Changes{Counts: make(map[Action]int)}, err
		}
		return changesOf(ctx, db, &left, options)
	})
}

func changesOf(ctx context.Context, db *stardust.DB, t *stardust.Commit, options *ChangesOptions) (Changes, error) {
	var o ChangesOptions
	if options != nil {
		o = *options
	}
	all := Changes{Counts: make(map[Action]int)}
	old, err := db.KeptBefore(t.ID)
	if err != nil {
		return all, err
	}
	now, err := db.KeptFrom(t.ID)
	if err != nil {
		return all, err
	}
	before, err := o.Scope.view(ctx, old)
	if err != nil {
		return all, err
	}
	after, err := o.Scope.view(ctx, now)
	if err != nil {
		return all, err
	}
	after.exact = now.Revision() == t.ID
	moved := false
	told := make(map[int64]bool)
	for _, c := range changesFromFacts(t, old.Revision()) {
		moved = moved || c.Action == Moved
		listed := o.Limit == 0 || len(all.List) < o.Limit
		if listed || !o.Scope.isUnrestricted() {
			switch seen, err := c.locate(before, after, listed); {
			case err != nil:
				return all, err
			case !seen && o.Scope.isUnrestricted():
				return all, &stardust.Error{
					Status: stardust.StatusNotFound, Code: stardust.CodeForgotten,
					Message: fmt.Sprintf("what revision %d changed was forgotten while the history was being read; try again", t.ID),
				}
			case !seen:
				continue
			}
		}
		if listed {
			all.List = append(all.List, c)
		}
		if !o.Scope.isUnrestricted() {
			told[c.Record.Entity] = true
		}
		all.Counts[c.Action]++
		all.Total++
	}
	if moved && (all.Total == 0 || before.visible == after.visible) {
		if err := all.addMoveOfAncestor(t, before, after, told, o.Limit); err != nil {
			return all, err
		}
	}
	all.addAttributesOf(t)
	all.Merges, err = mergesOf(t, old.Revision(), before, after)
	return all, err
}

// addAttributesOf adds the names of the attributes that a transaction wrote to the listed nodes.
func (all *Changes) addAttributesOf(t *stardust.Commit) {
	actions := make(map[int64]Action)
	for i := range all.List {
		c := &all.List[i]
		if c.Action != Created && c.Action != Removed {
			actions[c.Record.Entity] = c.Action
		}
	}
	written := make(map[int64][]string)
	for i := range t.Facts {
		fact := &t.Facts[i]
		action := actions[fact.Entity]
		if action == Patched || action != "" && attributes.IsExplicit(fact.Attribute) {
			written[fact.Entity] = append(written[fact.Entity], fact.Attribute)
		}
	}
	all.addAttributes(written)
}

func (all *Changes) addAttributes(more map[int64][]string) {
	for entity, names := range more {
		if all.Attributes == nil {
			all.Attributes = make(map[int64][]string)
		}
		names = append(names, all.Attributes[entity]...)
		slices.Sort(names)
		all.Attributes[entity] = slices.Compact(names)
	}
}

// addMoveOfAncestor reports the scope's top node as created or removed, if a move of one of its ancestors has brought the
// node to the scope's path or taken it away. told has the entities whose changes are counted already.
func (all *Changes) addMoveOfAncestor(t *stardust.Commit, before, after *scopeView, told map[int64]bool, limit int) error {
	old, errOld := before.top()
	now, errNow := after.top()
	err := cmp.Or(errOld, errNow)
	if err != nil || old != nil && now != nil && old.Entity == now.Entity {
		return err
	}
	hasLeft, errOld := hasMovedAncestor(t, old, before, after)
	hasArrived, errNow := hasMovedAncestor(t, now, after, before)
	if err := cmp.Or(errOld, errNow); err != nil {
		return err
	}
	if hasLeft && !told[old.Entity] {
		all.List = slices.Insert(all.List, 0, Change{Action: Removed, Record: *old})
		all.Counts[Removed]++
		all.Total++
	}
	if hasArrived && !told[now.Entity] {
		all.List = append(all.List, Change{Action: Created, Record: *now})
		all.Counts[Created]++
		all.Total++
	}
	if limit > 0 {
		all.List = all.List[:min(len(all.List), limit)]
	}
	return nil
}

// hasMovedAncestor reports whether a transaction is the reason why a node, which may be nil, has its path in one view
// and not in the other. Several forgotten transactions may lie between the views, and only one must tell of the
// difference. That is the one which gave the nearest moved directory its name, or else its parent.
func hasMovedAncestor(t *stardust.Commit, node *stardust.Record, in, other *scopeView) (bool, error) {
	if node == nil {
		return false, nil
	}
	for entity := node.Entity; entity != 0; {
		here, errHere := in.tree.Get(entity)
		there, errThere := other.tree.Get(entity)
		if errHere != nil || errThere != nil && !reads.IsAbsent(errThere) {
			return false, cmp.Or(errHere, errThere)
		}
		differing := attributeName
		if here.Name == there.Name {
			differing = attributeParent
		}
		if errThere != nil || here.Name != there.Name || here.Parent != there.Parent {
			return slices.ContainsFunc(t.Facts, func(f stardust.Fact) bool { return f.Entity == entity && f.Attribute == differing }), nil
		}
		entity = here.Parent
	}
	return !t.Forgotten, nil // nothing has moved, but only one of the views is visible
}

// unknownParent is the parent of a changed node if the commit's facts do not name the parent.
const unknownParent = -1

// changesFromFacts reads from a transaction's facts what it did to each entity. Entities and revisions
// come from one sequence, so an entity above the previous revision is new.
func changesFromFacts(t *stardust.Commit, previous int64) []Change {
	var changes []Change
	positions := make(map[int64]int)
	for i := range t.Facts {
		fact := &t.Facts[i]
		if fact.Entity == 0 {
			continue // a tag or a message
		}
		at, seen := positions[fact.Entity]
		if !seen {
			at, positions[fact.Entity] = len(changes), len(changes)
			changes = append(changes, Change{Action: Patched, Record: stardust.Record{Entity: fact.Entity, Parent: unknownParent}})
		}
		c := &changes[at]
		isPathFact := fact.Attribute == attributeParent || fact.Attribute == attributeName
		switch {
		case c.Action == Removed, isPathFact && fact.Retracted:
			c.Action = Removed
		case isPathFact && fact.Entity > previous:
			c.Action = Created
			if parent, ok := fact.Value.(int64); ok {
				c.Record.Parent = parent
			} else {
				c.Record.Name, _ = fact.Value.(string)
			}
		case isPathFact:
			c.Action = Moved
		case fact.Attribute == attributeDigest && c.Action == Patched:
			c.Action = Changed
		}
	}
	return changes
}

// locate fills in a change's record and paths, and reports whether the scope has the node.
// A new node's facts say where it is, so it is read only if its record is wanted.
func (c *Change) locate(before, after *scopeView, wanted bool) (seen bool, err error) {
	if c.Action == Created && after.exact && c.Record.Parent != unknownParent && c.Record.Name != "" {
		if node, err := after.locateByParent(c.Record); node == nil || !wanted {
			return node != nil, err
		}
	}
	var old, now *locatedNode
	entity := c.Record.Entity
	if c.Action != Removed {
		if now, err = after.find(entity); err != nil {
			return false, err
		}
	}
	if c.Action == Removed || c.Action == Moved {
		if old, err = before.find(entity); err != nil {
			return false, err
		}
	}
	switch {
	case now == nil && old == nil:
		return false, nil
	case now == nil:
		c.Action, now = Removed, old
	case c.Action == Moved && old == nil:
		c.Action = Created
	case c.Action == Moved:
		c.From = old.path
	}
	c.Record, c.Path = now.record, now.path
	return true, nil
}

package history

import (
	"cmp"
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/treepath"
)

// undo is the plan of an Undo. It compares paths, content and attributes rather than entities and
// revisions, which an earlier Undo does not bring back.
//
// The problem: one commit may have moved a directory, changed a file in it, and given the directory's
// old name to something else. So each path means one node before the commit, and another after it.
//
// Invariant: an edit names a node only while all directories above it are where its path says.
//
// Steps:
//
//  1. What the commit left in the tree is visited by its present path, children first. It is removed,
//     or gets its content and attributes back. What has moved is parked in the root.
//  2. What it moved or removed is visited by its former path, directories first, and put there.
//
// A batch commits only the difference that its edits make, so nobody sees a parked node.
type undo struct {
	*editor
	db                 *stardust.DB
	before, after, now stardust.Tree
	revision           int64  // the revision of the tree after
	top                string // the scope's path, to which the other paths are relative
	parking            string // the prefix of the temporary names that moved nodes get in the root

	freed    map[string]bool   // the present paths of the nodes that are removed or parked
	moved    map[string]string // the present path of each parked node, by its former one
	restored map[string]bool   // the former paths of the nodes that are created again

	broughtBack map[int64]bool // entities that a later undo or restore is known to have made
}

func (u *undo) plan(changes []Change) error {
	slices.SortFunc(changes, func(a, b Change) int { return treepath.Compare(a.Path, b.Path) })
	for _, c := range slices.Backward(changes) {
		if c.Action == Removed {
			continue
		}
		if err := u.planPresent(c); err != nil {
			return err
		}
	}
	slices.SortFunc(changes, func(a, b Change) int { return treepath.Compare(cmp.Or(a.From, a.Path), cmp.Or(b.From, b.Path)) })
	for _, c := range changes {
		var err error
		switch c.Action {
		case Moved:
			err = u.planMoveBack(c)
		case Removed:
			err = u.planRemoved(c)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// currentNode returns the node that has a path now, or nil.
func (u *undo) currentNode(path string) (*stardust.Record, error) {
	record, err := u.now.Resolve(u.top + path)
	switch {
	case isAbsent(err):
		return nil, nil
	case errors.Is(err, stardust.StatusInvalidArgument): // a file has taken the place of a directory
		return nil, changedSince(path)
	}
	return &record, err
}

// occupant returns the node that will be in the way when the plan puts something back at a former path, or nil.
func (u *undo) occupant(former string) (*stardust.Record, error) {
	was, is := "", ""
	stays := true // the plan leaves the node at the present path where it is
	for name := range strings.SplitSeq(former[1:], "/") {
		present, returned := u.moved[was]
		if returned {
			is, stays = present, true
		}
		was, is = was+"/"+name, is+"/"+name
		stays = stays && !u.freed[is]
	}
	if !stays {
		return nil, nil
	}
	return u.currentNode(is)
}

func sameKindAndContent(a, b *stardust.Record) bool { return a.Kind == b.Kind && a.Digest == b.Digest }

// planPresent plans the undo of a change to a node that is still in the tree: it removes, reverts or parks the node.
func (u *undo) planPresent(c Change) error {
	now, err := u.currentNode(c.Path)
	if err != nil {
		return err
	}
	if c.Action == Created {
		return u.planCreated(c, now)
	}
	if now == nil {
		return changedSince(c.Path)
	}
	err = u.planChanged(c, now)
	if err != nil {
		return err
	}
	if c.Action == Moved {
		u.freed[c.Path], u.moved[c.From] = true, c.Path
		u.rename(u.top+c.Path, u.parkedAt(c), now.Revision)
	}
	return u.commitIfFull()
}

// planChanged gives a node the content and attributes that the commit took from it.
func (u *undo) planChanged(c Change, now *stardust.Record) error {
	old, errOld := u.before.Get(c.Record.Entity)
	states, errStates := u.attributesOf(c.Record.Entity, now)
	err := cmp.Or(errOld, errStates)
	switch {
	case err != nil:
		return err
	case c.Action == Changed && sameKindAndContent(now, &old): // a later write has restored the content, with its times and checksums
		states = states.onlyExplicit()
	case c.Action == Moved && now.Entity == old.Entity && sameKindAndContent(&old, &c.Record): // content written since the move moves back with the node
		old = *now
	case !sameKindAndContent(now, &c.Record):
		return changedSince(c.Path)
	}
	back, err := states.takeBack(c.Path)
	if err == nil {
		err = states.keepLaterMembers(c.Path, back, !sameKindAndContent(now, &old))
	}
	if err != nil || len(back) == 0 && sameKindAndContent(now, &old) && c.Action != Moved {
		return err
	}
	if now.Entity != c.Record.Entity && !states.isUnchangedSince() {
		continues, err := u.isBroughtBack(now.Entity)
		if err != nil || !continues {
			return cmp.Or(err, changedSince(c.Path)) // another node has the path
		}
	}
	return u.planState(c.Path, now, &old, back)
}

// commitIfFull commits the collected edits if they fill a commit, unless a node has been parked under a temporary
// name.
func (u *undo) commitIfFull() error {
	if len(u.moved) > 0 {
		return nil
	}
	return u.editor.commitIfFull()
}

func (u *undo) parkedAt(c Change) string { return u.parking + strconv.FormatInt(c.Record.Entity, 10) }

func (u *undo) rename(from, to string, expected int64) {
	u.add(func(b *stardust.Batch) error {
		return b.Rename(from, to, &stardust.RenameOptions{New: true, ExpectedRevision: expected})
	})
}

func (u *undo) planCreated(c Change, now *stardust.Record) error {
	if now == nil {
		if _, err := u.now.Get(c.Record.Entity); !isAbsent(err) {
			return cmp.Or(err, changedSince(c.Path)) // the created node has been moved
		}
		return nil
	}
	if !sameKindAndContent(now, &c.Record) {
		return changedSince(c.Path)
	}
	became, errBecame := otherAttributes(u.after, c.Record.Entity)
	is, errIs := otherAttributes(u.now, now.Entity)
	err := cmp.Or(errBecame, errIs)
	isAsLeft := attributeStates{became: became, is: is}.isUnchangedSince()
	switch {
	case err != nil:
		return err
	case !isAsLeft && now.Kind == stardust.KindDirectory: // the directory stays, as it would if it had a new child
		return nil
	case !isAsLeft:
		return changedSince(c.Path)
	case now.Kind == stardust.KindDirectory:
		for child, err := range u.now.Children(now.Entity) {
			if err != nil || !u.freed[c.Path+"/"+child.Name] {
				return err
			}
		}
	}
	u.freed[c.Path] = true
	u.add(func(b *stardust.Batch) error {
		return b.Delete(u.top+c.Path, &stardust.DeleteOptions{ExpectedRevision: now.Revision, ExpectedEntity: now.Entity})
	})
	return nil
}

// planMoveBack moves a parked node to its former path.
func (u *undo) planMoveBack(c Change) error {
	other, err := u.occupant(c.From)
	if err != nil || other != nil {
		return cmp.Or(err, changedSince(c.From))
	}
	to := u.top + c.From
	u.add(func(b *stardust.Batch) error { return b.Mkdir(path.Dir(to), &stardust.MkdirOptions{Parents: true}) })
	u.rename(u.parkedAt(c), to, 0)
	return nil
}

// planRemoved creates a removed node again with all its descendants, except those that the undo moves back.
func (u *undo) planRemoved(c Change) error {
	if u.restored[c.Path] {
		return nil
	}
	now, err := u.occupant(c.Path)
	if err != nil {
		return err
	}
	if now != nil {
		return u.planRecreated(c, now)
	}
	for node, err := range walkOriginals(u.before, c.Record.Entity) {
		if err != nil {
			return err
		}
		at := path.Join(c.Path, node.Path)
		_, returns := u.moved[at]
		if returns || at != c.Path && !u.restored[path.Dir(at)] {
			continue
		}
		u.restored[at] = true
		if err := u.addCopy(&node, u.top+at, true, stardust.PutOptions{Parents: true, New: true}, nil); err != nil {
			return err
		}
		if err := u.commitIfFull(); err != nil {
			return err
		}
	}
	return nil
}

// planRecreated handles a removed node that a later commit has created again with the same content: the new node gets
// the user attributes and tags of the removed one.
func (u *undo) planRecreated(c Change, now *stardust.Record) error {
	if !sameKindAndContent(now, &c.Record) {
		return changedSince(c.Path)
	}
	was, errWas := otherAttributes(u.before, c.Record.Entity)
	is, errIs := otherAttributes(u.now, now.Entity)
	back, errBack := attributeStates{was: was, is: is}.onlyExplicit().takeBack(c.Path)
	err := cmp.Or(errWas, errIs, errBack)
	if err == nil {
		err = u.planState(c.Path, now, now, back)
	}
	if err != nil {
		return err
	}
	return u.commitIfFull()
}

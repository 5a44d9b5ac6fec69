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
	revision           int64  // of after
	top                string // the scope's path; the others are relative to it
	parking            string // begins the absolute paths of parked nodes

	freed    map[string]bool   // present paths, of what is removed or parked
	moved    map[string]string // the present path of each parked node, by its former one
	restored map[string]bool   // former paths, of what is made anew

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
			err = u.planReturn(c)
		case Removed:
			err = u.planRemoved(c)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// present returns the node that has a path now, or nil.
func (u *undo) present(path string) (*stardust.Record, error) {
	record, err := u.now.Resolve(u.top + path)
	switch {
	case isAbsent(err):
		return nil, nil
	case errors.Is(err, stardust.StatusInvalidArgument): // a file has taken the place of a directory
		return nil, changedSince(path)
	}
	return &record, err
}

// occupant returns the node that will have a former path when its turn comes in step 2, or nil.
func (u *undo) occupant(former string) (*stardust.Record, error) {
	was, is := "", ""
	stays := true // the node that is at is now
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
	return u.present(is)
}

func alike(a, b *stardust.Record) bool { return a.Kind == b.Kind && a.Digest == b.Digest }

// planPresent plans step 1 for a node.
func (u *undo) planPresent(c Change) error {
	now, err := u.present(c.Path)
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
	case c.Action == Changed && alike(now, &old): // a later write has brought the content back, with what goes with it
		states = states.onlyChosen()
	case c.Action == Moved && now.Entity == old.Entity && alike(&old, &c.Record): // later content moves along
		old = *now
	case !alike(now, &c.Record):
		return changedSince(c.Path)
	}
	back, err := states.takeBack(c.Path)
	if err == nil {
		err = states.keepLaterMembers(c.Path, back, !alike(now, &old))
	}
	if err != nil || len(back) == 0 && alike(now, &old) && c.Action != Moved {
		return err
	}
	if now.Entity != c.Record.Entity && !states.isAsLeft() {
		continues, err := u.isBroughtBack(now.Entity)
		if err != nil || !continues {
			return cmp.Or(err, changedSince(c.Path)) // another node has the path
		}
	}
	return u.planState(c.Path, now, &old, back)
}

// commitIfFull never leaves a node parked.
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
			return cmp.Or(err, changedSince(c.Path)) // it has moved
		}
		return nil
	}
	if !alike(now, &c.Record) {
		return changedSince(c.Path)
	}
	became, errBecame := otherAttributes(u.after, c.Record.Entity)
	is, errIs := otherAttributes(u.now, now.Entity)
	err := cmp.Or(errBecame, errIs)
	isAsLeft := attributeStates{became: became, is: is}.isAsLeft()
	switch {
	case err != nil:
		return err
	case !isAsLeft && now.Kind == stardust.KindDirectory: // it stays, as for a later child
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

// planReturn moves a parked node to its former path.
func (u *undo) planReturn(c Change) error {
	other, err := u.occupant(c.From)
	if err != nil || other != nil {
		return cmp.Or(err, changedSince(c.From))
	}
	to := u.top + c.From
	u.add(func(b *stardust.Batch) error { return b.Mkdir(path.Dir(to), &stardust.MkdirOptions{Parents: true}) })
	u.rename(u.parkedAt(c), to, 0)
	return nil
}

// planRemoved makes a node anew, with all that was in it and does not return by itself.
func (u *undo) planRemoved(c Change) error {
	if u.restored[c.Path] {
		return nil
	}
	now, err := u.occupant(c.Path)
	if err != nil {
		return err
	}
	if now != nil {
		return u.planMadeAgain(c, now)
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

// planMadeAgain gives the chosen attributes of a removed node to the like node that a later commit has put at its path.
func (u *undo) planMadeAgain(c Change, now *stardust.Record) error {
	if !alike(now, &c.Record) {
		return changedSince(c.Path)
	}
	was, errWas := otherAttributes(u.before, c.Record.Entity)
	is, errIs := otherAttributes(u.now, now.Entity)
	back, errBack := attributeStates{was: was, is: is}.onlyChosen().takeBack(c.Path)
	err := cmp.Or(errWas, errIs, errBack)
	if err == nil {
		err = u.planState(c.Path, now, now, back)
	}
	if err != nil {
		return err
	}
	return u.commitIfFull()
}

package history

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/treepath"
)

// undo is the plan of an Undo. It compares paths and content rather than entities and revisions,
// which an earlier Undo does not bring back.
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
	before, after, now stardust.Tree
	top                string // the scope's path; the others are relative to it
	parking            string // begins the absolute paths of parked nodes

	freed    map[string]bool   // present paths, of what is removed or parked
	moved    map[string]string // the present path of each parked node, by its former one
	restored map[string]bool   // former paths, of what is made anew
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
	old, err := u.before.Get(c.Record.Entity)
	switch {
	case err != nil:
		return err
	case now != nil && c.Action == Changed && alike(now, &old):
		return nil
	case now == nil, !alike(now, &c.Record) && (c.Action != Moved || now.Entity != old.Entity || !alike(&old, &c.Record)):
		return changedSince(c.Path)
	}
	at := u.top + c.Path
	if err := u.planAttributes(c.Path, old.Entity, now); err != nil {
		return err
	}
	if !alike(&old, &c.Record) {
		expected := stardust.PutOptions{ExpectedRevision: now.Revision, ExpectedEntity: now.Entity}
		err = u.addCopy(new(originalIn(u.before, stardust.Entry{Record: old})), at, true, expected, func(set attributeMap) {
			// A later commit may have changed a program's attributes. planAttributes takes back only this commit's.
			maps.DeleteFunc(set, func(name string, _ json.RawMessage) bool { return isUserAttribute(name) })
		})
	}
	if c.Action == Moved {
		u.freed[c.Path], u.moved[c.From] = true, c.Path
		u.rename(at, u.parkedAt(c), now.Revision)
	}
	return cmp.Or(err, u.commitIfFull())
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
	if now.Kind == stardust.KindDirectory {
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

// planAttributes gives the node at a path the attributes that the commit took from an entity. It refuses if a later
// commit has given one of a program's attributes among them a third value.
func (u *undo) planAttributes(path string, then int64, now *stardust.Record) error {
	was, errWas := otherAttributes(u.before, then)
	became, errBecame := otherAttributes(u.after, then)
	is, errIs := otherAttributes(u.now, now.Entity)
	back := mergePatch(is, was)
	maps.DeleteFunc(back, func(name string, _ any) bool { return slices.Equal(was[name], became[name]) })
	if err := cmp.Or(errWas, errBecame, errIs); err != nil || len(back) == 0 {
		return err
	}
	for name := range back {
		if isUserAttribute(name) && !slices.Equal(is[name], became[name]) {
			return changedSince(path)
		}
	}
	patch, err := documentOf(back)
	u.add(func(b *stardust.Batch) error { return b.Patch(u.top+path, patch, now.Revision) })
	return err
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
	if err != nil || now != nil && alike(now, &c.Record) {
		return err
	}
	if now != nil {
		return changedSince(c.Path)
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

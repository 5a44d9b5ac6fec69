package history

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/treepath"
)

// Codes of the conflicts that [Undo] returns.
const (
	// CodeChangedSince says that a later commit changed what the undone one touched.
	CodeChangedSince = "changed_since"
	// CodeNothingToUndo says that the commit did nothing there, or was taken back already.
	CodeNothingToUndo = "nothing_to_undo"
)

// UndoOptions are the options of [Undo]. A nil pointer means the zero value.
type UndoOptions struct {
	// Scope bounds what is seen and changed, as in [ChangesOptions].
	Scope Scope
	// Path, which is relative to the scope's, selects the changes at and beneath it. A move
	// into or out of it is taken back whole.
	Path string
}

// Undo takes back what the commit of a revision did, by new commits that make one run. A
// directory that it made stays if others have put something into it. Everything is checked
// before anything is written, but a write that comes in between can still end it part way.
//
// It returns StatusConflict with [CodeChangedSince] or [CodeNothingToUndo], StatusNotFound with
// CodeForgotten when the revision or the one before it is forgotten, and the errors of a commit.
// It is safe for concurrent use.
func Undo(ctx context.Context, db *stardust.DB, revision int64, options *UndoOptions) error {
	var o UndoOptions
	if options != nil {
		o = *options
	}
	after, err := db.AsOf(revision)
	if err != nil {
		return err
	}
	before, err := db.AsOf(max(revision-1, 0))
	if err != nil {
		return err
	}
	t, err := transaction(db, revision)
	if err != nil || t.ID == 0 {
		return cmp.Or(err, nothingToUndo(revision))
	}
	changes, err := ChangesOf(ctx, db, &t, &ChangesOptions{Scope: o.Scope})
	if err != nil {
		return err
	}
	u := undo{
		db: db, top: absolute(o.Scope.Path), freed: make(map[string]bool), missing: make(map[string]bool),
		before: before.Tree().WithContext(ctx), after: after.Tree().WithContext(ctx), now: db.Tree().WithContext(ctx),
	}
	selected := slices.DeleteFunc(changes.List, func(c Change) bool {
		_, to := Scope{Path: o.Path}.beneath(c.Path)
		_, from := Scope{Path: o.Path}.beneath(c.From)
		return !to && !from || c.Path == "" // the scope's own node is its owner's to change
	})
	if err := u.plan(selected); err != nil {
		return err
	}
	if len(u.remove)+len(u.moves)+len(u.restore)+len(u.patches) == 0 {
		return nothingToUndo(revision)
	}
	return db.Run(ctx, &stardust.RunOptions{Command: "undo"}, u.apply)
}

func nothingToUndo(revision int64) error {
	return &stardust.Error{
		Status: stardust.StatusConflict, Code: CodeNothingToUndo,
		Message: fmt.Sprintf("nothing that revision %d did here is left to undo", revision),
	}
}

func changedSince(path string) error {
	return &stardust.Error{Status: stardust.StatusConflict, Code: CodeChangedSince, Message: fmt.Sprintf("%q has changed since then", path)}
}

// undo is the plan of an Undo. It compares paths and content rather than entities and
// revisions, which an earlier Undo does not bring back.
type undo struct {
	db                 *stardust.DB
	before, after, now stardust.Tree
	top                string // the scope's path; the others are relative to it

	remove  []int64
	moves   []move
	restore []Pair
	patches []patch
	freed   map[string]bool // by remove and moves
	missing map[string]bool // what restore makes anew
}

type move struct {
	entity   int64
	name, to string
}

// patch is a merge patch of a present node's attributes.
type patch struct {
	entity  int64
	members map[string]any
}

func (u *undo) plan(changes []Change) error {
	slices.SortFunc(changes, func(a, b Change) int { return treepath.Compare(a.Path, b.Path) })
	for _, c := range slices.Backward(changes) { // a directory after its contents
		if c.Action != Removed {
			if err := u.planPresent(c); err != nil {
				return err
			}
		}
	}
	for _, m := range u.moves {
		if now, err := u.occupant(m.to); err != nil || now != nil {
			return cmp.Or(err, changedSince(m.to))
		}
	}
	for _, c := range changes {
		if c.Action == Removed {
			if err := u.planRemoved(c); err != nil {
				return err
			}
		}
	}
	return nil
}

// occupant returns the node that has a path and keeps it, or nil.
func (u *undo) occupant(path string) (*stardust.Record, error) {
	record, err := u.now.Resolve(u.top + path)
	if u.freed[path] || isAbsent(err) {
		return nil, nil
	}
	return &record, err
}

func alike(a, b *stardust.Record) bool { return a.Kind == b.Kind && a.Digest == b.Digest }

// planPresent plans for a node that the commit left in the tree.
func (u *undo) planPresent(c Change) error {
	now, err := u.occupant(c.Path)
	if err != nil {
		return err
	}
	if c.Action == Created {
		return u.planCreated(c, now)
	}
	old, err := u.before.Get(c.Record.Entity)
	if err != nil {
		return err
	}
	from := cmp.Or(c.From, c.Path)
	switch {
	case now != nil && c.Action == Changed && alike(now, &old):
		return nil
	case now == nil, !alike(now, &c.Record) && (c.Action != Moved || now.Entity != old.Entity || !alike(&old, &c.Record)):
		return changedSince(c.Path)
	case c.Action == Moved:
		u.moves, u.freed[c.Path] = append(u.moves, move{now.Entity, now.Name, from}), true
	case c.Action == Patched:
		return u.planPatched(old.Entity, now.Entity)
	}
	if !alike(&old, &c.Record) {
		u.restore = append(u.restore, Pair{u.top + from, u.top + from})
	}
	return nil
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
	u.remove, u.freed[c.Path] = append(u.remove, now.Entity), true
	return nil
}

// planPatched gives a present node the attributes that the commit took from another, or the same.
func (u *undo) planPatched(then, now int64) error {
	was, errWas := otherAttributes(u.before, then)
	became, errBecame := otherAttributes(u.after, then)
	is, errIs := otherAttributes(u.now, now)
	back := mergePatch(is, was)
	touched := mergePatch(became, was)
	maps.DeleteFunc(back, func(name string, _ any) bool { _, ok := touched[name]; return !ok })
	if len(back) > 0 {
		u.patches = append(u.patches, patch{now, back})
	}
	return cmp.Or(errWas, errBecame, errIs)
}

func (u *undo) planRemoved(c Change) error {
	if u.missing[path.Dir(c.Path)] {
		u.missing[c.Path] = true
		return nil
	}
	switch now, err := u.occupant(c.Path); {
	case err != nil:
		return err
	case now == nil:
		u.restore, u.missing[c.Path] = append(u.restore, Pair{u.top + c.Path, u.top + c.Path}), true
	case !alike(now, &c.Record):
		return changedSince(c.Path)
	}
	return nil
}

func (u *undo) apply(ctx context.Context) error {
	u.now = u.now.WithContext(ctx)
	err := u.moveBack()
	if err == nil && len(u.remove) > 0 {
		err = u.now.RemoveAll(u.remove...)
	}
	if err == nil && len(u.restore) > 0 {
		var report *CopyReport
		if report, err = CopyAll(ctx, u.db, u.before, u.restore, &CopyOptions{Merge: true, Parents: true}); err == nil && len(report.Conflicts) > 0 {
			err = report.Conflicts[0]
		}
	}
	for i := 0; err == nil && i < len(u.patches); i++ {
		err = u.patchBack(ctx, u.patches[i])
	}
	return err
}

// moveBack moves what keeps its name in one commit for each directory.
func (u *undo) moveBack() error {
	slices.SortFunc(u.moves, func(a, b move) int { return strings.Compare(path.Dir(a.to), path.Dir(b.to)) })
	for rest := u.moves; len(rest) > 0; {
		above := path.Dir(rest[0].to)
		parent, _, err := u.now.MakeDirectories(u.top + above)
		var together []int64
		for ; err == nil && len(rest) > 0 && path.Dir(rest[0].to) == above; rest = rest[1:] {
			if m := rest[0]; m.name == path.Base(m.to) {
				together = append(together, m.entity)
			} else {
				_, err = u.now.Move(m.entity, parent.Entity, path.Base(m.to), 0, false)
			}
		}
		if err == nil && len(together) > 0 {
			err = u.now.MoveInto(parent.Entity, together...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (u *undo) patchBack(ctx context.Context, p patch) error {
	text, err := json.Marshal(p.members)
	if err != nil {
		return err
	}
	document, err := stardust.Parse(text, stardust.JSON)
	if err != nil {
		return err
	}
	defer func() { _ = document.Close() }() // always nil
	_, err = u.db.PatchContext(ctx, p.entity, document, 0)
	return err
}

// mergePatch returns the patch (RFC 7396) that makes one object of another.
func mergePatch(from, to map[string]json.RawMessage) map[string]any {
	patch := make(map[string]any)
	for name := range from {
		if to[name] == nil {
			patch[name] = nil
		}
	}
	for name, value := range to {
		var was, is map[string]json.RawMessage
		switch {
		case slices.Equal(from[name], value):
		case json.Unmarshal(from[name], &was) == nil && json.Unmarshal(value, &is) == nil:
			patch[name] = mergePatch(was, is)
		default:
			patch[name] = value
		}
	}
	return patch
}

package history

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust"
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

// Undo takes back what the commit of a revision did, in one new commit. A directory that it made
// stays if others have put something into it. Only where more than 32,768 nodes come back, it is a
// run of commits, which a conflict can end part way.
//
// It returns StatusConflict with [CodeChangedSince] or [CodeNothingToUndo], StatusNotFound with
// CodeForgotten when the revision or the one before it is forgotten, and the errors of a commit.
// It is safe for concurrent use.
func Undo(ctx context.Context, db *stardust.DB, revision int64, options *UndoOptions) error {
	if err := db.Replica().BeforeDecision(ctx); err != nil {
		return err
	}
	var o UndoOptions
	if options != nil {
		o = *options
	}
	unpin, err := db.PinHistory(ctx)
	if err != nil {
		return err
	}
	defer unpin()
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
		top: absolute(o.Scope.Path), parking: "/" + rand.Text(),
		freed: make(map[string]bool), moved: make(map[string]string), restored: make(map[string]bool),
		before: before.Tree().WithContext(ctx), after: after.Tree().WithContext(ctx), now: db.Tree().WithContext(ctx),
	}
	selected := slices.DeleteFunc(changes.List, func(c Change) bool {
		_, to := Scope{Path: o.Path}.beneath(c.Path)
		_, from := Scope{Path: o.Path}.beneath(c.From)
		return !to && !from || c.Path == "" // the scope's own node is its owner's to change
	})
	err = withEditor(ctx, db, "undo", true, func(e *editor) error {
		u.editor = e
		err := u.plan(selected)
		if err == nil && len(e.edits) == 0 && !e.several {
			return nothingToUndo(revision)
		}
		return err
	})
	refused, ok := errors.AsType[*stardust.Error](err)
	if ok && slices.Contains([]string{stardust.CodeStaleRevision, stardust.CodeNameTaken, stardust.CodeNotEmpty}, refused.Code) {
		return &stardust.Error{Status: stardust.StatusConflict, Code: CodeChangedSince, Message: "another write came in between"}
	}
	return err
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

package history

import (
	"cmp"
	"context"
	"crypto/rand"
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
	// Run takes back all commits of the revision's run. Those of others that came between them stay. If commits
	// of an import, or just before it, are forgotten, its destinations go back to the kept state before it.
	Run bool
}

// Undo takes back what the commit of a revision did, in one new commit. A directory that it made
// stays if others have put something into it or changed its attributes. A removed node returns to its
// former path, also if its directory has moved since. Only where more than 32,768 nodes come back, it
// is a run of commits, which a conflict can end part way.
//
// It returns StatusConflict with [CodeChangedSince] or [CodeNothingToUndo], StatusNotFound with
// CodeForgotten when the revision is forgotten or, except for the run of an import, the one before it, and the errors of a commit.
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
	before, after, changes, err := undoneChanges(ctx, db, revision, &o)
	if err != nil {
		return err
	}
	ctx, err = contextForUndo(ctx, db, before.Revision(), revision, &o)
	if err != nil {
		return err
	}
	selected := slices.DeleteFunc(changes, func(c Change) bool {
		_, to := Scope{Path: o.Path}.relativePath(c.Path)
		_, from := Scope{Path: o.Path}.relativePath(c.From)
		return !to && !from || c.Path == "" // a caller who is confined to a scope may not change its top node
	})
	for range undoTries {
		u := undo{
			db: db, revision: after.Revision(), top: absolute(o.Scope.Path), parking: "/" + rand.Text(),
			before: before.Tree().WithContext(ctx), after: after.Tree().WithContext(ctx), now: db.Tree().WithContext(ctx),
			freed: make(map[string]bool), moved: make(map[string]string), restored: make(map[string]bool),
			broughtBack: make(map[int64]bool),
		}
		err = withEditor(ctx, db, commandUndo, true, func(e *editor) error {
			u.editor = e
			err := u.plan(selected)
			if err == nil && len(e.edits) == 0 && !e.hasCommittedPart {
				return nothingToUndo(revision)
			}
			return err
		})
		if !isLostRace(err) {
			return err
		}
		if u.editor == nil || u.hasCommittedPart { // a new plan would take the committed part for later work
			break
		}
	}
	return &stardust.Error{Status: stardust.StatusConflict, Code: CodeChangedSince, Message: "another write came in between"}
}

// undoTries is how often an undo is planned, while other writers change its nodes between the plan and the commit.
const undoTries = 16

// isLostRace reports whether a commit was refused because the tree is no longer as its plan found it.
func isLostRace(err error) bool {
	refused, ok := errors.AsType[*stardust.Error](err)
	return ok && slices.Contains([]string{stardust.CodeStaleRevision, stardust.CodeNameTaken, stardust.CodeNotEmpty}, refused.Code)
}

// undoneChanges returns the changes of a commit or of its run, and the trees around them.
func undoneChanges(ctx context.Context, db *stardust.DB, revision int64, o *UndoOptions) (before, after *stardust.Snapshot, _ []Change, err error) {
	var runs runIndex
	if o.Run {
		runs, err = db.RunRevisions()
	}
	run := runs.revisionsOfRun(revision)
	after, errAfter := db.AsOf(run[len(run)-1])
	before, errBefore := db.KeptBefore(run[0])
	first, errFirst := transactionAt(db, run[0])
	last, errLast := transactionAt(db, run[len(run)-1])
	err = cmp.Or(err, errAfter, errBefore, errFirst, errLast)
	if err != nil || first.ID == 0 {
		return nil, nil, nil, cmp.Or(err, nothingToUndo(revision))
	}
	// Only an import says where it wrote. Any other run could take back forgotten commits of others with its own.
	info := last.Run()
	isImport := o.Run && info != nil && len(info.Destinations) > 0
	if !isImport {
		_, err = db.AsOf(max(run[0]-1, 0))
		if err == nil && o.Run && info != nil && info.Commits > int64(len(run)) {
			err = &stardust.Error{Status: stardust.StatusNotFound, Code: stardust.CodeForgotten, Message: "a part of the run is forgotten"}
		}
	}
	if err != nil {
		return nil, nil, nil, err
	}
	if o.Run && info != nil {
		changes, err := changesOfRun(ctx, db, run, info.Destinations, before, after, o.Scope)
		return before, after, changes, err
	}
	changes, err := ChangesOf(ctx, db, &first, &ChangesOptions{Scope: o.Scope})
	return before, after, changes.List, err
}

// joinedRun holds the facts of all commits of a run, as if they were one transaction.
type joinedRun struct {
	stardust.Transaction
	// ofKept has the entities that the run's kept commits wrote. ofOthers has the entities that other writers changed
	// during the run.
	ofKept, ofOthers map[int64]bool
}

func joinRun(db *stardust.DB, run []int64) (*joinedRun, error) {
	joined := &joinedRun{ofKept: make(map[int64]bool), ofOthers: make(map[int64]bool)}
	own := make(map[int64]bool)
	for t, err := range commitsOfRun(db, run, 0) {
		if err != nil {
			return nil, err
		}
		own[t.ID] = true
		joined.Facts = append(joined.Facts, t.Facts...)
		for _, fact := range t.Facts {
			joined.ofKept[fact.Entity] = joined.ofKept[fact.Entity] || !t.Forgotten
		}
	}
	for t, err := range transactionsBetween(db, run[0], run[len(run)-1]) {
		if err != nil {
			return nil, err
		}
		for _, fact := range t.Facts {
			joined.ofOthers[fact.Entity] = joined.ofOthers[fact.Entity] || !own[t.ID]
		}
	}
	return joined, nil
}

// changesOfRun returns a run's net change of each node. It refuses if another writer changed one of those nodes
// during the run. Changes of forgotten commits outside the run's destinations were made by others, and are left out.
func changesOfRun(ctx context.Context, db *stardust.DB, run []int64, destinations []string, before, after *stardust.Snapshot, scope Scope) (changes []Change, _ error) {
	joined, errJoin := joinRun(db, run)
	old, errOld := scope.view(ctx, before)
	now, errNow := scope.view(ctx, after)
	if err := cmp.Or(errJoin, errOld, errNow); err != nil {
		return nil, err
	}
	isOwn := func(c *Change) bool {
		at, from := scope.Path+"/"+c.Path, scope.Path+"/"+cmp.Or(c.From, c.Path)
		return joined.ofKept[c.Record.Entity] || slices.ContainsFunc(destinations, func(top string) bool {
			return isWithin(at, top) || isWithin(from, top) || c.Action == Created && isWithin(top, at)
		})
	}
	for _, c := range changesFromFacts(&joined.Transaction, before.Revision()) {
		seen, errSeen := c.locate(old, now, true)
		was, errWas := old.find(c.Record.Entity)
		switch {
		case errSeen != nil, errWas != nil:
			return nil, cmp.Or(errSeen, errWas)
		case !seen, !isOwn(&c):
		case joined.ofOthers[c.Record.Entity], was == nil && c.Action != Created:
			return nil, changedSince(c.Path)
		default:
			changes = append(changes, c)
		}
	}
	return changes, nil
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

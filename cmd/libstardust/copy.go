//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"cmp"
	"context"
	"errors"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// snapshotOf returns the snapshot of a handle, which must be one of this database. It returns nil for 0.
func (d *database) snapshotOf(handle C.stardust_snapshot) (*stardust.Snapshot, error) {
	if handle == 0 {
		return nil, nil //nolint:nilnil // no snapshot is a valid argument
	}
	s, err := lookUpHandle[*snapshot](table, uint64(handle))
	if err != nil {
		return nil, err
	}
	if s.database.db != d.db {
		return nil, newError(stardust.StatusInvalidArgument, "the snapshot is of another database")
	}
	return s.view, nil
}

// treeAt returns the tree of a snapshot, or the latest tree if the snapshot is nil.
func (d *database) treeAt(ctx context.Context, at *stardust.Snapshot) stardust.Tree {
	if at == nil {
		return d.db.Tree().WithContext(ctx)
	}
	return at.Tree().WithContext(ctx)
}

// historyCall has the arguments that the calls on a path's history share.
type historyCall struct {
	objectPath
	ctx context.Context    //nolint:containedctx // it lives only as long as the call
	at  *stardust.Snapshot // nil if the snapshot's handle is 0
}

func newHistoryCall(handle C.stardust_db, path *C.stardust_const_char, at C.stardust_snapshot, cancel C.stardust_cancel) (c historyCall, err error) {
	c.objectPath, err = pathInDatabase(handle, path, 0, 0)
	if err != nil {
		return c, err
	}
	var badSnapshot, badCancel error
	c.at, badSnapshot = c.of.snapshotOf(at)
	c.ctx, badCancel = c.of.contextOf(cancel)
	if _, err := tree.SplitPath(c.path); err != nil {
		return c, newError(stardust.StatusInvalidArgument, err.Error())
	}
	return c, cmp.Or(badSnapshot, badCancel)
}

// copyTo copies the call's path to the path to, and returns the result that answer makes of the report. The error of
// an incomplete copy has the counts, and the paths that were left out.
func (c *historyCall) copyTo(to string, options *history.CopyOptions, answer func(*history.CopyReport) any) C.stardust_result {
	report, err := history.Copy(c.ctx, c.db, c.of.treeAt(c.ctx, c.at), c.path, to, options)
	incomplete, ok := errors.AsType[*history.IncompleteError](err)
	if !ok {
		return valueResult(answer(report), err)
	}
	details := copyCounts(report)
	details["conflicts"] = incomplete.Paths
	document, _ := documentOf(details) // without the report, the error's text still names the first conflict
	return newResult(document, err)
}

func copyCounts(report *history.CopyReport) map[string]any {
	return map[string]any{"created": report.Created, "changed": report.Changed, "unchanged": report.Unchanged}
}

func copyOptions(flags C.stardust_flags) *history.CopyOptions {
	return &history.CopyOptions{Merge: flags&C.STARDUST_EXCLUSIVE == 0, Parents: true, Exact: flags&C.STARDUST_EXACT != 0}
}

//export stardust_db_copy
func stardust_db_copy(handle C.stardust_db, from, to *C.stardust_const_char, source C.stardust_snapshot, flags C.stardust_flags, cancel C.stardust_cancel) C.stardust_result {
	c, badSource := newHistoryCall(handle, from, source, cancel)
	target, badTarget := pathInDatabase(handle, to, flags, C.STARDUST_EXCLUSIVE|C.STARDUST_EXACT)
	if err := cmp.Or(badSource, badTarget); err != nil {
		return fail(err)
	}
	return c.of.run(func() C.stardust_result {
		return c.copyTo(target.path, copyOptions(flags), func(report *history.CopyReport) any { return nodeJSON(report.Top) })
	})
}

//export stardust_batch_copy
func stardust_batch_copy(handle C.stardust_batch, from, to *C.stardust_const_char, source C.stardust_snapshot, flags C.stardust_flags) C.stardust_result {
	return editBatch(handle, from, flags, C.STARDUST_EXCLUSIVE, func(b *batch, p objectPath) error {
		target, badTarget := b.database.checkedPath(to, 0, 0)
		at, badSnapshot := b.database.snapshotOf(source)
		if err := cmp.Or(badTarget, badSnapshot); err != nil {
			return err
		}
		var originals *stardust.Tree
		if at != nil {
			originals = new(at.Tree().WithContext(b.ctx))
		}
		return history.CopyInBatch(b.edits, originals, p.path, target.path, copyOptions(flags))
	})
}

//export stardust_db_restore
func stardust_db_restore(handle C.stardust_db, path *C.stardust_const_char, source C.stardust_snapshot, flags C.stardust_flags, cancel C.stardust_cancel) C.stardust_result {
	c, err := newHistoryCall(handle, path, source, cancel)
	if err == nil && c.at == nil {
		err = nullArgumentError("source")
	}
	if err := cmp.Or(err, checkFlags(flags, C.STARDUST_EXACT)); err != nil {
		return fail(err)
	}
	options := &history.CopyOptions{Merge: true, Parents: true, Exact: flags&C.STARDUST_EXACT != 0, Revision: c.at.Revision()}
	return c.of.run(func() C.stardust_result {
		return c.copyTo(c.path, options, func(report *history.CopyReport) any { return copyCounts(report) })
	})
}

//export stardust_db_take_back
func stardust_db_take_back(handle C.stardust_db, path, name *C.stardust_const_char, cancel C.stardust_cancel) C.stardust_result {
	return undoByName(handle, path, name, false, cancel)
}

//export stardust_db_take_back_dry_run
func stardust_db_take_back_dry_run(handle C.stardust_db, path, name *C.stardust_const_char, cancel C.stardust_cancel) C.stardust_result {
	return undoByName(handle, path, name, true, cancel)
}

func undoByName(handle C.stardust_db, path, name *C.stardust_const_char, isDryRun bool, cancel C.stardust_cancel) C.stardust_result {
	c, badPath := newHistoryCall(handle, path, 0, cancel)
	_, text, badName := databaseAndName(handle, name)
	err := cmp.Or(badPath, badName)
	if err != nil {
		return fail(err)
	}
	return c.of.run(func() C.stardust_result {
		revision, err := history.ResolveUndo(c.ctx, c.db, text, c.path)
		if err != nil {
			return fail(err)
		}
		return outcomeResult(history.TakeBack(c.ctx, c.db, revision, &history.UndoOptions{Path: c.path, Run: true, DryRun: isDryRun}))
	})
}

func outcomeResult(o history.Outcome, err error) C.stardust_result {
	return valueOrConflictsResult(newOutcome(o), err)
}

// outcomeJSON is the JSON form of a [history.Outcome].
type outcomeJSON struct {
	Commit  int64            `json:"commit"`
	Changes []differenceJSON `json:"changes"`
}

func newOutcome(o history.Outcome) outcomeJSON {
	return outcomeJSON{o.Commit, newDifferences(o.Changes)}
}

// valueOrConflictsResult returns a result with a value as its document, or with the error. An error that
// has conflicts comes with a report of them.
func valueOrConflictsResult(value any, err error) C.stardust_result {
	refused, ok := errors.AsType[*history.ConflictError](err)
	if !ok {
		return valueResult(value, err)
	}
	report, _ := documentOf(map[string]any{"conflicts": refused.Paths(), "details": refused.Conflicts}) // the error's text names the first ones too
	return newResult(report, err)
}

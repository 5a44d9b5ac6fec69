//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"cmp"

	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/request"
)

//export stardust_db_merge
func stardust_db_merge(handle C.stardust_db, from, into, options *C.stardust_const_char, cancel C.stardust_cancel) C.stardust_result {
	c, badSource := newHistoryCall(handle, from, 0, cancel)
	target, badTarget := pathInDatabase(handle, into, 0, 0)
	given, badOptions := parseMergeOptions(options)
	if err := cmp.Or(badSource, badTarget, badOptions); err != nil {
		return fail(err)
	}
	return c.of.run(func() C.stardust_result { return mergeResult(history.Merge(c.ctx, c.db, c.path, target.path, given)) })
}

//export stardust_batch_merge
func stardust_batch_merge(handle C.stardust_batch, from, into, options *C.stardust_const_char) C.stardust_result {
	b, err := lookUpHandle[*batch](table, uint64(handle))
	if err != nil {
		return fail(err)
	}
	source, badSource := b.database.checkedPath(from, 0, 0)
	target, badTarget := b.database.checkedPath(into, 0, 0)
	given, badOptions := parseMergeOptions(options)
	if err := cmp.Or(badSource, badTarget, badOptions); err != nil {
		return b.editResult(err)
	}
	return b.database.run(func() C.stardust_result {
		merged, err := history.MergeInBatch(b.ctx, b.database.db, b.edits, source.path, target.path, given)
		if err != nil && !status.HasCode(err, history.CodeChangedSince) {
			return b.editResult(err)
		}
		return mergeResult(merged, err)
	})
}

func parseMergeOptions(text *C.stardust_const_char) (o history.MergeOptions, _ error) {
	if text == nil || *text == 0 {
		return o, nil
	}
	object, err := dust.Parse([]byte(C.GoString(text)), dust.DUST)
	given := request.New("", object)
	if object.Kind() != dust.Object {
		given.Fail("%v, want an object", object.Kind())
	}
	revision := func(member string) string {
		value, _ := object.Member(member)
		digits, isNumber := value.Literal()
		if isNumber {
			given.Integer(member)
			return digits
		}
		name, isGiven := given.Text(member)
		if isGiven && name == "" {
			given.Fail("%s: is empty", member)
		}
		return name
	}
	o = history.MergeOptions{Since: revision("since"), At: revision("at"), Skip: given.Texts("skip")}
	o.Message, _ = given.Text("message")
	o.DryRun, _ = given.Boolean("dryRun")
	given.End()
	if err := cmp.Or(err, given.Err()); err != nil {
		return o, newError(status.InvalidArgument, "options: "+err.Error())
	}
	return o, nil
}

func mergeResult(merged history.Merged, err error) C.stardust_result {
	return valueOrConflictsResult(struct {
		outcomeJSON
		At int64 `json:"at"`
	}{newOutcome(merged.Outcome), merged.At}, err)
}

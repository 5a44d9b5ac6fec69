//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"cmp"
	"encoding/json/v2"

	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/status"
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

// mergeOptions are the options of a merge.
type mergeOptions struct {
	Since   revisionName `json:"since"`
	At      revisionName `json:"at"`
	Skip    []string     `json:"skip"`
	Message string       `json:"message"`
	DryRun  bool         `json:"dryRun"`
}

// revisionName is a revision as a number or a string.
type revisionName string

// UnmarshalJSON implements json.Unmarshaler.
func (r *revisionName) UnmarshalJSON(text []byte) error {
	var number int64
	if string(text) != "null" && json.Unmarshal(text, &number) == nil {
		*r = revisionName(text)
	} else if json.Unmarshal(text, (*string)(r)) != nil || *r == "" {
		return optionReason("must be a whole number, or a name that is not empty")
	}
	return nil
}

func parseMergeOptions(text *C.stardust_const_char) (history.MergeOptions, error) {
	var o mergeOptions
	err := parseOptions(text, &o)
	return history.MergeOptions{Since: string(o.Since), At: string(o.At), Skip: o.Skip, Message: o.Message, DryRun: o.DryRun}, err
}

func mergeResult(merged history.Merged, err error) C.stardust_result {
	return valueOrConflictsResult(struct {
		outcomeJSON
		At int64 `json:"at"`
	}{newOutcome(merged.Outcome), merged.At}, err)
}

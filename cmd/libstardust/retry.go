//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"context"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/clock"
)

//export libstardust_db_atomically
func libstardust_db_atomically(handle C.stardust_db, build C.stardust_build_fn, own C.uintptr_t, milliseconds C.int64_t, revision *C.int64_t) C.stardust_result {
	d, err := openDatabase(handle)
	switch {
	case err != nil:
		return fail(err)
	case build == nil:
		return fail(isNull("build"))
	case milliseconds < 0:
		return fail(refused(stardust.StatusInvalidArgument, "milliseconds: it cannot be negative"))
	}
	ctx := d.ctx
	if milliseconds > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, duration(milliseconds))
		defer cancel()
	}
	var returned C.stardust_result // by the last call of build
	var itsError error
	result, err := d.db.Tree().WithContext(ctx).Atomically(func(edits *stardust.Batch) error {
		C.stardust_result_release(returned)
		returned = 0
		b := newBatch(ctx, d, edits)
		var lent C.stardust_batch
		if hand(&lent, b) != 0 {
			return errorOf(noRoom)
		}
		defer func() { _, _ = end[*batch](table, uint64(lent)) }() // build may have ended it
		returned = C.stardust_run_build(build, own, lent)
		itsError = errorOf(returned)
		if itsError != nil {
			return itsError
		}
		return b.incomplete()
	})
	if err != nil && err == itsError { // this very one, whose result may have a report
		return returned
	}
	C.stardust_result_release(returned)
	if err == nil && revision != nil {
		*revision = C.int64_t(result.Revision)
	}
	return failEdit(err)
}

// errorOf returns the error of a result, which stays live.
func errorOf(handle C.stardust_result) error {
	status := stardust.Status(C.stardust_result_error(handle, nil))
	if status == C.STARDUST_OK {
		return nil
	}
	r, err := get[*result](table, uint64(handle))
	if err != nil {
		return refused(status, C.GoString(C.stardust_text_result(C.stardust_status(status))))
	}
	return r.err
}

//export stardust_batch_backoff
func stardust_batch_backoff(handle C.stardust_batch, conflicts C.int32_t, microseconds *C.int64_t) C.stardust_result {
	if microseconds == nil {
		return fail(isNull("microseconds"))
	}
	b, err := get[*batch](table, uint64(handle))
	if err != nil {
		return fail(err)
	}
	now, err := b.of.db.Snapshot()
	if err != nil {
		return fail(err)
	}
	*microseconds = -1
	if now.Revision() != b.began {
		*microseconds = C.int64_t(clock.ConflictPause(int(conflicts)).Microseconds())
	}
	return 0
}

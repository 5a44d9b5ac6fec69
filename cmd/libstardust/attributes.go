//go:build cgo

package main

// #include "cgo.h"
import "C"

//export stardust_db_attributes
func stardust_db_attributes(handle C.stardust_db, entity C.int64_t) C.stardust_result {
	d, err := openDatabase(handle)
	if err != nil {
		return fail(err)
	}
	return give(d.db.Attributes(int64(entity)))
}

//export stardust_snapshot_attributes
func stardust_snapshot_attributes(handle C.stardust_snapshot, entity C.int64_t) C.stardust_result {
	s, err := get[*snapshot](table, uint64(handle))
	if err != nil {
		return fail(err)
	}
	return give(s.view.Tree().Attributes(int64(entity)))
}

//export stardust_db_patch
func stardust_db_patch(handle C.stardust_db, entity C.int64_t, patch C.stardust_document, expectedRevision C.int64_t) C.stardust_result {
	d, err := openDatabase(handle)
	if err != nil {
		return fail(err)
	}
	given, err := borrow(patch, false)
	if err != nil {
		return fail(err)
	}
	return d.run(func() C.stardust_result {
		return give(d.db.PatchContext(d.ctx, int64(entity), given, int64(expectedRevision)))
	})
}

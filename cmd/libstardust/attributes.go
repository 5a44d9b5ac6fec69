//go:build cgo

package main

// #include "cgo.h"
import "C"

import "github.com/stardustdb/stardust"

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

//export stardust_db_path_attributes
func stardust_db_path_attributes(handle C.stardust_db, path *C.stardust_const_char) C.stardust_result {
	p, err := inDatabase(handle, path, 0, 0)
	if err != nil {
		return fail(err)
	}
	return give(p.tree().PathAttributes(p.path))
}

//export stardust_snapshot_path_attributes
func stardust_snapshot_path_attributes(handle C.stardust_snapshot, path *C.stardust_const_char) C.stardust_result {
	p, err := inSnapshot(handle, path)
	if err != nil {
		return fail(err)
	}
	return give(p.tree().PathAttributes(p.path))
}

//export stardust_db_patch_path
func stardust_db_patch_path(handle C.stardust_db, path *C.stardust_const_char, patch C.stardust_document, expectedRevision C.int64_t) C.stardust_result {
	p, err := inDatabase(handle, path, 0, 0)
	if err != nil {
		return fail(err)
	}
	given, err := borrow(patch, false)
	if err != nil {
		return fail(err)
	}
	options := &stardust.PatchOptions{ExpectedRevision: int64(expectedRevision)}
	return p.of.run(func() C.stardust_result { return give(p.tree().Patch(p.path, given, options)) })
}

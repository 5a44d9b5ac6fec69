//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"cmp"

	"github.com/stardustdb/stardust/history"
)

//export stardust_db_branch
func stardust_db_branch(handle C.stardust_db, from, to, tag *C.stardust_const_char, cancel C.stardust_cancel) C.stardust_result {
	c, badSource := newHistoryCall(handle, from, 0, cancel)
	target, badTarget := pathInDatabase(handle, to, 0, 0)
	if err := cmp.Or(badSource, badTarget); err != nil {
		return fail(err)
	}
	name := C.GoString(tag)
	return c.of.run(func() C.stardust_result { return valueResult(history.Branch(c.ctx, c.db, c.path, target.path, name)) })
}

//export stardust_batch_branch
func stardust_batch_branch(handle C.stardust_batch, from, to, tag *C.stardust_const_char) C.stardust_result {
	b, err := lookUpHandle[*batch](table, uint64(handle))
	if err != nil {
		return fail(err)
	}
	source, badSource := b.database.checkedPath(from, 0, 0)
	target, badTarget := b.database.checkedPath(to, 0, 0)
	if err := cmp.Or(badSource, badTarget); err != nil {
		return b.editResult(err)
	}
	name := C.GoString(tag)
	return b.database.run(func() C.stardust_result {
		return b.editResult(history.BranchInBatch(b.ctx, b.database.db, b.edits, source.path, target.path, name))
	})
}

//export stardust_db_branches
func stardust_db_branches(handle C.stardust_db, cancel C.stardust_cancel) C.stardust_result {
	d, err := lookUpHandle[*database](table, uint64(handle))
	if err != nil {
		return fail(err)
	}
	ctx, err := d.contextOf(cancel)
	if err != nil {
		return fail(err)
	}
	return d.run(func() C.stardust_result { return branchesResult(history.Branches(ctx, d.db)) })
}

//export stardust_batch_branches
func stardust_batch_branches(handle C.stardust_batch) C.stardust_result {
	b, err := lookUpHandle[*batch](table, uint64(handle))
	if err != nil {
		return fail(err)
	}
	return b.database.run(func() C.stardust_result {
		return branchesResult(history.BranchesInBatch(b.ctx, b.database.db, b.edits))
	})
}

func branchesResult(branches []history.BranchInfo, err error) C.stardust_result {
	return valueResult(append([]history.BranchInfo{}, branches...), err) // an array, also if it is empty
}

//export stardust_db_delete_branch
func stardust_db_delete_branch(handle C.stardust_db, path *C.stardust_const_char, flags C.stardust_flags, cancel C.stardust_cancel) C.stardust_result {
	c, err := newHistoryCall(handle, path, 0, cancel)
	if err := cmp.Or(err, checkFlags(flags, C.STARDUST_FORCE)); err != nil {
		return fail(err)
	}
	return c.of.run(func() C.stardust_result {
		_, err := history.DeleteBranch(c.ctx, c.db, c.path, deleteBranchOptions(flags))
		return fail(err)
	})
}

//export stardust_batch_delete_branch
func stardust_batch_delete_branch(handle C.stardust_batch, path *C.stardust_const_char, flags C.stardust_flags) C.stardust_result {
	b, err := lookUpHandle[*batch](table, uint64(handle))
	if err != nil {
		return fail(err)
	}
	branch, err := b.database.checkedPath(path, flags, C.STARDUST_FORCE)
	if err != nil {
		return b.editResult(err)
	}
	return b.database.run(func() C.stardust_result {
		return b.editResult(history.DeleteBranchInBatch(b.ctx, b.database.db, b.edits, branch.path, deleteBranchOptions(flags)))
	})
}

func deleteBranchOptions(flags C.stardust_flags) *history.DeleteBranchOptions {
	return &history.DeleteBranchOptions{Force: flags&C.STARDUST_FORCE != 0}
}

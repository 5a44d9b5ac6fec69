//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"cmp"
	"strconv"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

//export stardust_db_bind
func stardust_db_bind(handle C.stardust_db, cancel C.stardust_cancel, flags C.stardust_flags, into *C.stardust_db) C.stardust_result {
	if into == nil {
		return fail(isNull("bound"))
	}
	d, badDatabase := openDatabase(handle)
	ctx, badCancel := contextOf(cancel)
	if err := cmp.Or(badDatabase, badCancel, checkFlags(flags, C.STARDUST_BACKGROUND|C.STARDUST_AT_ONCE|C.STARDUST_IF_FREE)); err != nil {
		return fail(err)
	}
	if flags&C.STARDUST_AT_ONCE != 0 {
		ctx = catalog.WithMemoryOnly(ctx)
	}
	bound := &database{opened: d.opened, bound: true, background: flags&C.STARDUST_BACKGROUND != 0}
	bound.skipsJobIfFree = bound.background && flags&C.STARDUST_IF_FREE != 0
	bound.ctx = bound.knowingOwner(ctx)
	return hand(into, bound)
}

func checkFlags(flags, allowed C.stardust_flags) error {
	if flags&^allowed == 0 {
		return nil
	}
	return refused(stardust.StatusInvalidArgument, "flags: this call does not take "+strconv.Itoa(int(flags&^allowed)))
}

// objects returns the operations of a database, which end with its cancel handle.
func (d *database) objects() stardust.Objects { return d.db.Objects().WithContext(d.ctx) }

//export stardust_db_is_guest
func stardust_db_is_guest(handle C.stardust_db) C.int {
	d, err := openDatabase(handle)
	if err == nil && d.db.IsGuest() {
		return 1
	}
	return 0
}

//export stardust_db_catch_up
func stardust_db_catch_up(handle C.stardust_db) C.stardust_result {
	d, err := openDatabase(handle)
	if err != nil {
		return fail(err)
	}
	return d.run(func() C.stardust_result { return fail(d.db.Replica().BeforeUpdate(d.ctx)) })
}

//export stardust_db_hurry
func stardust_db_hurry(handle C.stardust_db) C.stardust_status {
	d, err := openDatabase(handle)
	if err == nil {
		d.db.Hurry()
	}
	return statusOf(err)
}

//export stardust_db_leave
func stardust_db_leave(handle C.stardust_db) C.stardust_status {
	d, err := openDatabase(handle)
	if err != nil {
		return statusOf(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopLeaving == nil && !d.closed.Load() {
		d.stopLeaving = d.db.Leaving()
	}
	return C.STARDUST_OK
}

//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
)

// withName checks the arguments that the calls of this file share.
func withName(handle C.stardust_db, name *C.stardust_const_char) (*database, string, error) {
	d, err := openDatabase(handle)
	if err != nil {
		return nil, "", err
	}
	if name == nil {
		return nil, "", isNull("name")
	}
	return d, C.GoString(name), nil
}

//export stardust_db_find_revision
func stardust_db_find_revision(handle C.stardust_db, name *C.stardust_const_char, into *C.int64_t) C.stardust_result {
	if into == nil {
		return fail(isNull("revision"))
	}
	d, text, err := withName(handle, name)
	if err != nil {
		return fail(err)
	}
	revision, err := history.Resolve(d.db, text, time.Now())
	if err != nil {
		return fail(err)
	}
	*into = C.int64_t(revision)
	return 0
}

//export stardust_db_set_tag
func stardust_db_set_tag(handle C.stardust_db, name *C.stardust_const_char, revision C.int64_t) C.stardust_result {
	d, tag, err := withName(handle, name)
	if err != nil {
		return fail(err)
	}
	return d.run(func() C.stardust_result { return fail(d.db.SetTag(d.ctx, tag, int64(revision))) })
}

//export stardust_db_remove_tag
func stardust_db_remove_tag(handle C.stardust_db, name *C.stardust_const_char) C.stardust_result {
	d, tag, err := withName(handle, name)
	if err != nil {
		return fail(err)
	}
	return d.run(func() C.stardust_result { return fail(d.db.RemoveTag(d.ctx, tag)) })
}

//export stardust_db_tags
func stardust_db_tags(handle C.stardust_db) C.stardust_result {
	d, err := openDatabase(handle)
	if err != nil {
		return fail(err)
	}
	tags, err := d.db.Tags()
	return giveValue(append([]stardust.Tag{}, tags...), err) // an array, also when there are none
}

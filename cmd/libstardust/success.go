//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"sync/atomic"
	"unsafe"

	"github.com/stardustdb/stardust"
)

// successes returns the results that have a document and no error. They are kept in C's
// memory, so that asking for the error, taking the document and releasing the result do not
// enter Go. The handle of one is its document's with the kind changed. Its place holds that
// handle, plus STARDUST_TAKEN once the document is taken, and 0 after the release.
func successes() *[C.STARDUST_SUCCESSES]atomic.Uint64 {
	return (*[C.STARDUST_SUCCESSES]atomic.Uint64)(unsafe.Pointer(&C.libstardust_successes))
}

// succeed returns the handle of a new success, or 0 when its place is in use.
func succeed(d *stardust.Document) C.stardust_result {
	held := table.put(&document{value: d})
	if held == 0 {
		return 0
	}
	handle := held - uint64(kindDocument) + uint64(kindResult)
	if successes()[indexOf(handle)%C.STARDUST_SUCCESSES].CompareAndSwap(0, handle) {
		return C.stardust_result(handle)
	}
	_, _ = end[*document](table, held) // nobody else knows the handle
	return 0
}

// takenSuccesses counts the successes for which no document stands in the table.
func takenSuccesses() (n int) {
	for i := range successes() {
		if successes()[i].Load()&C.STARDUST_TAKEN != 0 {
			n++
		}
	}
	return n
}

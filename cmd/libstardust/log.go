//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"strings"
	"time"
	"unsafe"

	"github.com/stardustdb/stardust/internal/base/logqueue"
)

//export libstardust_db_set_log
func libstardust_db_set_log(handle C.stardust_db, log C.stardust_log_fn, context C.uintptr_t) C.stardust_result {
	d, err := databaseOf(handle)
	if err != nil {
		return fail(err)
	}
	if log == nil {
		d.log.Forward(nil)
		return 0
	}
	d.log.Forward(func(entry logqueue.Entry) {
		message := C.CString(entry.Message)
		defer C.free(unsafe.Pointer(message))
		C.stardust_run_log(log, context, C.stardust_level(entry.Level), message)
	})
	return 0
}

// logEntry is the JSON form of a log message.
type logEntry struct {
	Time    time.Time `json:"time"`
	Level   string    `json:"level"`
	Message string    `json:"message"`
}

//export stardust_db_take_log
func stardust_db_take_log(handle C.stardust_db) C.stardust_result {
	d, err := databaseOf(handle)
	if err != nil {
		return fail(err)
	}
	var entries []logEntry
	for _, entry := range d.log.Take() {
		entries = append(entries, logEntry{entry.Time.UTC(), strings.ToLower(entry.Level.String()), entry.Message})
	}
	if entries == nil {
		return 0
	}
	return newResult(documentOf(entries))
}

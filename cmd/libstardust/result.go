//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// result is the outcome of a call: a document, an error, or both.
type result struct {
	handleEntry
	mu       sync.Mutex
	document *document // gets a handle when it is taken
	err      *stardust.Error
	texts    *errorTexts // the error's C strings, made on first use
	released bool
}

func (*result) kind() handleKind { return kindResult }

// newResult returns the result handle for a call's document and error. A success without a document
// needs no handle.
func newResult(d *stardust.Document, err error) C.stardust_result {
	if d == nil && err == nil {
		return 0
	}
	if err == nil {
		if handle := newSuccess(d); handle != 0 {
			return handle
		}
	}
	r := &result{err: asError(err)}
	if d != nil {
		r.document = &document{value: d}
	}
	handle := table.put(r)
	if handle == 0 {
		return tableFullResult
	}
	return C.stardust_result(handle)
}

// tableFullResult is the result of calls for which the table has no handle left. It is
// not in the table, and needs no release.
const tableFullResult C.stardust_result = 1<<60 | C.stardust_result(kindResult)

// issueHandle adds an object to the handle table, and stores its handle in the output argument into.
func issueHandle[T ~uint64](into *T, o interface {
	handleObject
	discard()
},
) C.stardust_result {
	handle := table.put(o)
	if handle == 0 {
		o.discard()
		return tableFullResult
	}
	*into = T(handle)
	return 0
}

// fail returns the result of a call that has only an error, or 0 for nil.
func fail(err error) C.stardust_result { return newResult(nil, err) }

// asError converts any error to a *stardust.Error, so that it has a status.
func asError(err error) *stardust.Error {
	if err == nil {
		return nil
	}
	if errors.Is(err, catalog.ErrWouldWait) {
		return &stardust.Error{Status: stardust.StatusUnavailable, Code: "would_wait", Err: catalog.ErrWouldWait}
	}
	if e, ok := errors.AsType[*stardust.Error](err); ok {
		return withAccessCode(withTimeoutCode(e))
	}
	if system.IsFull(err) {
		return &stardust.Error{Status: stardust.StatusIO, Code: stardust.CodeNoSpace, Err: err}
	}
	return &stardust.Error{Status: stardust.StatusIO, Err: err}
}

// withTimeoutCode gives the code timed_out to an error that a deadline has caused.
func withTimeoutCode(e *stardust.Error) *stardust.Error {
	if e.Status != stardust.StatusCanceled || e.Code != "" || !errors.Is(e, context.DeadlineExceeded) {
		return e
	}
	named := *e
	named.Code = "timed_out"
	return &named
}

// errorTexts are the strings of a stardust_error, in C's memory.
type errorTexts struct{ code, operation, message *C.char }

func newErrorTexts(e *stardust.Error) *errorTexts {
	return &errorTexts{C.CString(e.Code), C.CString(e.Op), C.CString(e.Error())}
}

func (t *errorTexts) fill(into *C.stardust_error, status stardust.Status) {
	into.status = C.stardust_status(status)
	setCString(&into.code, t.code)
	setCString(&into.operation, t.operation)
	setCString(&into.message, t.message)
}

func (t *errorTexts) free() {
	if t != nil {
		C.free(unsafe.Pointer(t.code))
		C.free(unsafe.Pointer(t.operation))
		C.free(unsafe.Pointer(t.message))
	}
}

//export libstardust_result_error
func libstardust_result_error(handle C.stardust_result, into *C.stardust_error) C.stardust_status {
	if handle == tableFullResult {
		return statusWithGenericError(into, C.STARDUST_OUT_OF_MEMORY)
	}
	r, err := lookUpHandle[*result](table, uint64(handle))
	if err != nil {
		return statusWithGenericError(into, statusOf(err))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.released: // another thread has released the result since the lookup
		return statusWithGenericError(into, C.STARDUST_CLOSED)
	case r.err == nil:
		return statusWithGenericError(into, C.STARDUST_OK)
	case into != nil:
		if r.texts == nil {
			r.texts = newErrorTexts(r.err)
		}
		r.texts.fill(into, r.err.Status)
	}
	return C.stardust_status(r.err.Status)
}

// statusWithGenericError returns a status, and fills in a generic error for it if into is not nil. The check
// for nil saves a cgo call, which costs as much as all the rest.
func statusWithGenericError(into *C.stardust_error, status C.stardust_status) C.stardust_status {
	if into != nil {
		C.stardust_plain(into, status)
	}
	return status
}

//export libstardust_result_take_document
func libstardust_result_take_document(handle C.stardust_result) C.stardust_document {
	r, err := lookUpHandle[*result](table, uint64(handle))
	if err != nil {
		return 0
	}
	r.mu.Lock()
	d := r.document
	r.document = nil
	r.mu.Unlock()
	if d == nil {
		return 0
	}
	return C.stardust_document(table.put(d))
}

//export libstardust_result_release
func libstardust_result_release(handle C.stardust_result) C.stardust_status {
	if handle == tableFullResult {
		return C.STARDUST_OK
	}
	if kindOf(uint64(handle)) == kindJob {
		j, err := takeHandle[*job](table, uint64(handle))
		if err == nil {
			j.discard()
		}
		return statusOf(err)
	}
	r, err := takeHandle[*result](table, uint64(handle))
	if err != nil {
		return statusOf(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.released = true
	r.texts.free()
	if r.document != nil {
		r.document.discard()
		r.document = nil
	}
	return C.STARDUST_OK
}

// statusOf returns the status of an error, for the functions that return no result handle.
func statusOf(err error) C.stardust_status {
	if err == nil {
		return C.STARDUST_OK
	}
	return C.stardust_status(asError(err).Status)
}

// successSlots returns the results that have a document and no error. They are kept in C's memory, so that asking for
// the error, taking the document and releasing the result do not enter Go. Such a result's handle is its document's,
// with the kind changed. Its slot holds that handle, plus STARDUST_TAKEN once the document is taken, and 0 after the
// release.
func successSlots() *[C.STARDUST_SUCCESSES]atomic.Uint64 {
	return (*[C.STARDUST_SUCCESSES]atomic.Uint64)(unsafe.Pointer(&C.libstardust_successes))
}

// newSuccess stores a successful result in C's memory, and returns its handle. It returns 0 if the slot is in use.
func newSuccess(d *stardust.Document) C.stardust_result {
	held := table.put(&document{value: d})
	if held == 0 {
		return 0
	}
	handle := held - uint64(kindDocument) + uint64(kindResult)
	if successSlots()[slotIndexOf(handle)%C.STARDUST_SUCCESSES].CompareAndSwap(0, handle) {
		return C.stardust_result(handle)
	}
	_, _ = takeHandle[*document](table, held) // nobody else knows the handle
	return 0
}

// countTakenSuccesses counts the unreleased successful results whose document has been taken. The handle table does not
// count them.
func countTakenSuccesses() (n int) {
	for i := range successSlots() {
		if successSlots()[i].Load()&C.STARDUST_TAKEN != 0 {
			n++
		}
	}
	return n
}

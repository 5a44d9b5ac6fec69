//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"sync"
	"unsafe"

	"github.com/stardustdb/stardust"
)

// document is the object behind a stardust_document: a value, and the encodings of it that the
// caller has asked for.
type document struct {
	handleEntry
	value *stardust.Document

	mu       sync.Mutex
	texts    *[formatCount]cString // by format, once one is asked for
	released bool
}

// formatCount is the number of text formats in which a document can be encoded.
const formatCount = C.STARDUST_JSON_INDENTED + 1

// cString is a NUL-terminated string in C's memory.
type cString struct {
	data   *C.char
	length C.size_t
}

func (*document) kind() handleKind { return kindDocument }

func (d *document) discard() { _ = d.value.Close() }

// borrowDocument returns the document of a handle. If optional is true, the handle 0 gives nil.
func borrowDocument(handle C.stardust_document, optional bool) (*stardust.Document, error) {
	if handle == 0 && optional {
		return nil, nil
	}
	d, err := lookUpHandle[*document](table, uint64(handle))
	if err != nil {
		return nil, err
	}
	return d.value, nil
}

//export libstardust_document_parse
func libstardust_document_parse(data C.uintptr_t, length C.size_t, format C.stardust_format, into *C.stardust_document) C.stardust_result {
	if into == nil {
		return fail(nullArgumentError("document"))
	}
	source, err := callerBytes(data, length)
	if err != nil {
		return fail(err)
	}
	var written stardust.Format
	switch format {
	case C.STARDUST_DUST:
		written = stardust.DUST
	case C.STARDUST_JSON:
		written = stardust.JSON
	default:
		return fail(newError(stardust.StatusInvalidArgument, "format: documents are read as STARDUST_DUST or STARDUST_JSON"))
	}
	d, err := stardust.Parse(source, written)
	if err != nil {
		return fail(err)
	}
	return issueHandle(into, &document{value: d})
}

//export stardust_document_text
func stardust_document_text(handle C.stardust_document, format C.stardust_format, into **C.stardust_const_char, length *C.size_t) C.stardust_result {
	if into == nil {
		return fail(nullArgumentError("text"))
	}
	d, err := lookUpHandle[*document](table, uint64(handle))
	if err != nil {
		return fail(err)
	}
	t, err := d.text(format)
	if err != nil {
		return fail(err)
	}
	setCString(into, t.data)
	if length != nil {
		*length = t.length
	}
	return 0
}

func (d *document) text(format C.stardust_format) (cString, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.released {
		return cString{}, newError(stardust.StatusClosed, "a document was already closed or released")
	}
	if format < 0 || format >= formatCount {
		return cString{}, newError(stardust.StatusInvalidArgument, "format: must be STARDUST_DUST, STARDUST_JSON or STARDUST_JSON_INDENTED")
	}
	if d.texts == nil {
		d.texts = new([formatCount]cString)
	}
	t := &d.texts[format]
	if t.data == nil {
		encoded, err := encode(d.value, format)
		if err != nil {
			return cString{}, err
		}
		*t = newCString(encoded)
	}
	return *t, nil
}

func encode(d *stardust.Document, format C.stardust_format) ([]byte, error) {
	switch format {
	case C.STARDUST_JSON:
		return d.JSON()
	case C.STARDUST_JSON_INDENTED:
		return d.Indent()
	}
	return d.DUST()
}

func newCString(b []byte) cString {
	data := (*C.char)(C.malloc(C.size_t(len(b)) + 1))
	whole := unsafe.Slice((*byte)(unsafe.Pointer(data)), len(b)+1)
	copy(whole, b)
	whole[len(b)] = 0
	return cString{data, C.size_t(len(b))}
}

//export stardust_document_release
func stardust_document_release(handle C.stardust_document) C.stardust_status {
	d, err := takeHandle[*document](table, uint64(handle))
	if err != nil {
		return statusOf(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.released = true
	if d.texts != nil { // skip the calls of C.free, each of which costs as much as the rest of this function
		for _, t := range d.texts {
			C.free(unsafe.Pointer(t.data))
		}
	}
	return statusOf(d.value.Close())
}

//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"math"
	"strconv"
	"unsafe"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/documents"
)

// A pointer that C holds or passes need not be valid: memory that was never set, the
// address of an empty buffer, a context that is a number. Such a value may be an
// address in Go's own heap. Go ends the process when it finds one in a variable that is
// a pointer, and when it stores a pointer over one, since its write barrier looks at
// what was there. So these values are uintptr here, and pointers are stored in C's
// memory as numbers.

// setCString stores a pointer to a C string in an output argument. Both lie in C's memory.
func setCString(into **C.stardust_const_char, text *C.stardust_const_char) {
	*(*uintptr)(unsafe.Pointer(into)) = uintptr(unsafe.Pointer(text))
}

// addressOf converts a possibly invalid C pointer to an integer.
func addressOf(p unsafe.Pointer) C.uintptr_t { return C.uintptr_t(uintptr(p)) }

// callerBytes returns the caller's bytes without copying, valid for the duration of the call.
func callerBytes(data C.uintptr_t, length C.size_t) ([]byte, error) {
	switch {
	case length == 0:
		return nil, nil
	case data == 0:
		return nil, nullArgumentError("data")
	case uint64(length) > math.MaxInt:
		return nil, newError(stardust.StatusInvalidArgument, "length: exceeds the address space")
	}
	start := *(*unsafe.Pointer)(unsafe.Pointer(&data))
	return unsafe.Slice((*byte)(start), int(length)), nil
}

// nullArgumentError returns the error for an argument that is NULL.
func nullArgumentError(name string) error {
	return newError(stardust.StatusInvalidArgument, name+": it is NULL")
}

// readOptions calls set with each member of a document of options, which may be 0.
func readOptions(handle C.stardust_document, set func(name string, value dust.Value) error) error {
	given, err := borrowDocument(handle, true)
	if err != nil || given == nil {
		return err
	}
	root, err := documents.Root(given)
	if err != nil {
		return err
	}
	if root.Kind() != dust.Object {
		return newError(stardust.StatusInvalidArgument, "options: must be an object, not "+root.Kind().String())
	}
	for _, m := range root.Members() {
		if err := set(m.Name, m.Value); err != nil {
			return err
		}
	}
	return nil
}

func unknownOption(name string) error {
	return newError(stardust.StatusInvalidArgument, "options: "+strconv.Quote(name)+" is not known")
}

// checkOption returns an error that names an option and its value, unless ok is true.
func checkOption(name string, value dust.Value, ok bool) error {
	if ok {
		return nil
	}
	return newError(stardust.StatusInvalidArgument, "options: "+name+" can't be "+string(dust.AppendDUST(nil, value)))
}

// textsOf returns the texts of an array, and whether the value is an array of texts.
func textsOf(value dust.Value) (texts []string, ok bool) {
	for _, item := range value.Items() {
		text, ok := item.Text()
		if !ok {
			return nil, false
		}
		texts = append(texts, text)
	}
	return texts, value.Kind() == dust.Array
}

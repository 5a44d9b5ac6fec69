//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"math"
	"unsafe"

	"github.com/stardustdb/stardust"
)

// A pointer that C holds or passes need not be valid: memory that was never set, the
// address of an empty buffer, a context that is a number. Such a value may be an
// address in Go's own heap. Go ends the process when it finds one in a variable that is
// a pointer, and when it stores a pointer over one, since its write barrier looks at
// what was there. So these values are uintptr here, and pointers are stored in C's
// memory as numbers.

// setText stores a pointer to C's memory in C's memory.
func setText(into **C.stardust_const_char, text *C.stardust_const_char) {
	*(*uintptr)(unsafe.Pointer(into)) = uintptr(unsafe.Pointer(text))
}

// number converts a possibly invalid C pointer to an integer.
func number(p unsafe.Pointer) C.uintptr_t { return C.uintptr_t(uintptr(p)) }

// view returns the caller's bytes without copying, valid for the duration of the call.
func view(data C.uintptr_t, length C.size_t) ([]byte, error) {
	switch {
	case length == 0:
		return nil, nil
	case data == 0:
		return nil, isNull("data")
	case uint64(length) > math.MaxInt:
		return nil, refused(stardust.StatusInvalidArgument, "length: exceeds the address space")
	}
	start := *(*unsafe.Pointer)(unsafe.Pointer(&data))
	return unsafe.Slice((*byte)(start), int(length)), nil
}

// isNull returns the error for an argument that is NULL.
func isNull(name string) error {
	return refused(stardust.StatusInvalidArgument, name+": it is NULL")
}

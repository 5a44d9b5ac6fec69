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

//go:build cgo

package main

// #cgo linux LDFLAGS: -Wl,--wrap=pthread_getattr_np -Wl,--wrap=pthread_create -ldl
// #cgo windows LDFLAGS: -static-libgcc
//
// #include "cgo.h"
import "C"

import (
	"unsafe"

	"github.com/stardustdb/stardust/internal/base/release"
)

// main is never called: the package is built as a library.
func main() {}

// table is the table of all live handles. It is a variable of the package, since a C library has no
// other place for what its caller's numbers mean.
var table = newHandleTable()

//export stardust_abi_version
func stardust_abi_version() C.uint32_t { return C.STARDUST_ABI_VERSION }

// versionText is the library's version as a C string. It lies in static memory, so that a caller's
// leak checker finds nothing of ours.
var versionText = func() *C.char {
	text := (*[C.STARDUST_VERSION_ROOM]C.char)(unsafe.Pointer(C.stardust_version_room()))
	copy(bytesOfCharArray(text[:len(text)-1]), release.Version)
	return &text[0]
}()

//export stardust_library_version
func stardust_library_version() *C.stardust_const_char { return versionText }

//export stardust_status_name
func stardust_status_name(status C.stardust_status) *C.stardust_const_char {
	return C.stardust_text_status(status)
}

//export stardust_live_handles
func stardust_live_handles() C.uint64_t { return C.uint64_t(table.liveCount() + countTakenSuccesses()) }

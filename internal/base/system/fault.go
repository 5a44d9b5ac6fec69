package system

import (
	"errors"
	"runtime/debug"
)

// ErrMappingFault means that the kernel refused an access to a file that is mapped into memory. A file system that
// copies on write, such as btrfs after a snapshot, does that when it has no room for the page that is being written.
var ErrMappingFault = errors.New("a write to a memory-mapped file found no room, or that file was cut short")

// IsMappingFault reports whether a recovered panic is such a refusal. Go turns one into a panic only while
// debug.SetPanicOnFault is on, and otherwise ends the process with SIGBUS.
func IsMappingFault(cause any) bool {
	_, hasAddress := cause.(interface{ Addr() uintptr })
	return hasAddress
}

// CatchMappingFault calls fn. If the kernel refuses an access of fn to a mapped file, fn ends there, and
// CatchMappingFault returns ErrMappingFault.
func CatchMappingFault(fn func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		cause := recover()
		if IsMappingFault(cause) {
			err = ErrMappingFault
		} else if cause != nil {
			panic(cause)
		}
	}()
	return fn()
}

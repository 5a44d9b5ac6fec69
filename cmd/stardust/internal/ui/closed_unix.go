//go:build unix

package ui

import (
	"os"

	"golang.org/x/sys/unix"
)

// wasClosed reports whether a standard stream seems to have been closed when the program
// started. Go's runtime then opens /dev/null in its place for reading and writing, whereas
// a shell's redirection opens it for only one of them.
func wasClosed(f *os.File) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}
	if null, err := os.Stat(os.DevNull); err != nil || !os.SameFile(info, null) {
		return false
	}
	flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
	return err == nil && flags&unix.O_ACCMODE == unix.O_RDWR
}

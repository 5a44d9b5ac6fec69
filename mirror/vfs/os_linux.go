package vfs

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"
)

// Allocate implements Allocator.
func (w *osWriter) Allocate(size int64) error {
	for {
		err := unix.Fallocate(int(w.Fd()), 0, 0, size)
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, unix.EINTR):
			return &fs.PathError{Op: "allocate", Path: w.Name(), Err: err}
		}
	}
}

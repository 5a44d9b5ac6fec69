//go:build unix

package container

import "golang.org/x/sys/unix"

// writableDir reports whether files can be made in a directory.
func writableDir(dir string) bool {
	return unix.Access(dir, unix.W_OK|unix.X_OK) == nil
}

func writableFile(path string) bool { return unix.Access(path, unix.W_OK) == nil }

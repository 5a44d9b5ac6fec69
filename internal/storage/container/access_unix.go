//go:build unix

package container

import "golang.org/x/sys/unix"

// isWritableDir reports whether files can be created in a directory.
func isWritableDir(dir string) bool {
	return unix.Access(dir, unix.W_OK|unix.X_OK) == nil
}

func isWritableFile(path string) bool { return unix.Access(path, unix.W_OK) == nil }

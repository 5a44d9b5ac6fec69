//go:build !unix

package system

import "io/fs"

// isPrivate returns true, since each user of Windows has a temporary directory of their own.
func isPrivate(fs.FileInfo) bool { return true }

//go:build !linux

package system

import "io/fs"

// SurelyAt reports whether a path is known to name a file. Only Linux has a quicker way to know than os.Lstat.
func SurelyAt(fs.FileInfo, string) bool { return false }

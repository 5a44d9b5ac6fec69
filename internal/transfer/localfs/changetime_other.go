//go:build !linux

package localfs

import "io/fs"

// ChangeTime returns when a file or its metadata last changed, in nanoseconds, which no
// program can set; 0 when it is not known.
func ChangeTime(fs.FileInfo) int64 { return 0 }

//go:build !linux

package transfer

import "io/fs"

// changeTime returns when a file or its metadata last changed, in nanoseconds, which no
// program can set; 0 when it is not known.
func changeTime(fs.FileInfo) int64 { return 0 }

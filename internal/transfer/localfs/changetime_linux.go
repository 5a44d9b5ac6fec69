package localfs

import (
	"io/fs"
	"syscall"
)

// ChangeTime returns when a file or its metadata last changed, in nanoseconds, which no
// program can set; 0 when it is not known.
func ChangeTime(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Ctim.Nano()
	}
	return 0
}

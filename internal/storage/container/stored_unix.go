//go:build unix

package container

import (
	"io/fs"
	"syscall"
)

// StoredBytes returns the disk space that a file occupies, which excludes its holes.
func StoredBytes(info fs.FileInfo) int64 {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return s.Blocks * 512
	}
	return info.Size()
}

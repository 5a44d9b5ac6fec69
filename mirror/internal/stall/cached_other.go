//go:build !linux

package stall

import "github.com/stardustdb/stardust/mirror/vfs"

// readCached reads nothing: only Linux can say that a read would not wait.
func readCached(vfs.File, []byte, int64) int { return 0 }

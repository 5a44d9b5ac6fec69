//go:build !linux

package stall

import "github.com/stardustdb/stardust/mirror/vfs"

// readCached reads nothing on this platform: only Linux offers a file read that is guaranteed not to block.
func readCached(vfs.File, []byte, int64) int { return 0 }

//go:build unix

package localfs

import (
	"io/fs"
	"syscall"

	"github.com/stardustdb/stardust/internal/base/attributes"
)

// Owns reports whether a file belongs to an owner.
func (r *Restorer) Owns(info fs.FileInfo, o *attributes.Owner) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	uid, gid := r.Numbers(o)
	return ok && int(st.Uid) == uid && int(st.Gid) == gid
}

// DeviceOf returns the number of the device that a file is on.
func DeviceOf(info fs.FileInfo) uint64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(st.Dev) //nolint:unconvert // differs by system
	}
	return 0
}

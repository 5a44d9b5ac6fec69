//go:build unix

package transfer

import (
	"io/fs"
	"syscall"

	"github.com/stardustdb/stardust/internal/attributes"
)

// owns reports whether a file belongs to an owner.
func (r *restorer) owns(info fs.FileInfo, o *attributes.Owner) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	uid, gid := r.numbers(o)
	return ok && int(st.Uid) == uid && int(st.Gid) == gid
}

// deviceOf returns the number of the device that a file is on.
func deviceOf(info fs.FileInfo) uint64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(st.Dev) //nolint:unconvert // differs by system
	}
	return 0
}

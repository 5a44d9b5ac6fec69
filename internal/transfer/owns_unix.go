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

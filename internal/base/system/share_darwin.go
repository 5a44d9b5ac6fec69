package system

import (
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

func isShare(path string) bool {
	var s unix.Statfs_t
	if unix.Statfs(path, &s) != nil {
		return false
	}
	return s.Flags&unix.MNT_LOCAL == 0 || strings.Contains(unix.ByteSliceToString(s.Fstypename[:]), "fuse")
}

func hasMandatoryLocks(string) bool { return false }

// dropCaches has nothing to add to the open.
func dropCaches(*os.File) {}

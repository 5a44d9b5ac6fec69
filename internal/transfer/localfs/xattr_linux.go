package localfs

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

const errNoXattr = unix.ENODATA

// xattrNamespace is what a stored name has before the system's. Linux's names have their own.
const xattrNamespace = ""

// pathIn returns a path to a name in an open directory, for calls that take no descriptor.
func pathIn(dir *os.File, name string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), name)
}

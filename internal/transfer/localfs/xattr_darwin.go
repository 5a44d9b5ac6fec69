package localfs

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const errNoXattr = unix.ENOATTR

// xattrNamespace is what a stored name has before the system's. macOS has no namespaces, and a file's
// owner sets its attributes, so they are stored as those of users on Linux.
const xattrNamespace = "user."

// pathIn returns a path to a name in an open directory, for calls that take no descriptor.
func pathIn(dir *os.File, name string) string { return filepath.Join(dir.Name(), name) }

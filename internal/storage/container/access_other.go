//go:build !unix

package container

import (
	"os"

	"github.com/stardustdb/stardust/internal/base/system"
)

// isWritableDir reports whether files can be created in a directory. It tries to create one, because permission
// bits do not reflect access control lists.
func isWritableDir(dir string) bool {
	f, err := system.CreateNameless(dir, ".stardust-probe-")
	if err != nil {
		return !system.IsReadOnly(err)
	}
	return f.Close() == nil
}

func isWritableFile(path string) bool {
	f, err := system.OpenFile(path, os.O_RDWR, 0)
	return err == nil && f.Close() == nil
}

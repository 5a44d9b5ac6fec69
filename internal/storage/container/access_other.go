//go:build !unix

package container

import (
	"os"

	"github.com/stardustdb/stardust/internal/base/system"
)

// writableDir reports whether files can be made in a directory. Only a try tells, given access lists.
func writableDir(dir string) bool {
	f, err := system.CreateNameless(dir, ".stardust-probe-")
	if err != nil {
		return !system.IsReadOnly(err)
	}
	return f.Close() == nil
}

func writableFile(path string) bool {
	f, err := system.OpenFile(path, os.O_RDWR, 0)
	return err == nil && f.Close() == nil
}

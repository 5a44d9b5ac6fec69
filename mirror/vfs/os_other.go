//go:build !unix || solaris || aix

package vfs

import (
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/system"
)

func newStatter(*os.File) func(fs.DirEntry) (Info, error) {
	return func(name fs.DirEntry) (Info, error) {
		info, err := name.Info()
		if err != nil {
			return Info{}, err
		}
		return Info{Size: info.Size(), ModTime: info.ModTime()}, nil
	}
}

// OpenFileLimit returns how many files this process may have open.
func OpenFileLimit() int {
	if system.Windows {
		return 1 << 14
	}
	return 256
}

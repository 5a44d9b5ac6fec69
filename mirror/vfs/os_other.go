//go:build !unix || solaris || aix

package vfs

import (
	"io/fs"
	"os"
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

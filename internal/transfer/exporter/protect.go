package exporter

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// What an export leaves alone, whatever its options say.
var (
	errOtherFileSystem    = errors.New("is on another file system; nothing in it is removed")
	errProtectedKeyFile   = errors.New("is a key file in use; not removed or overwritten")
	errProtectedDirectory = errors.New("is in use by the database; not removed")
	errLinkToDirectory    = errors.New("a symbolic link to a directory is in the way; remove it, or use the delete option")
)

// fileSystem identifies a mounted file system.
type fileSystem struct{ device, mount uint64 }

func fileSystemOf(dir *os.File) (fileSystem, error) {
	info, err := dir.Stat()
	if err != nil {
		return fileSystem{}, err
	}
	return fileSystem{localfs.DeviceOf(info), localfs.MountOf(dir)}, nil
}

// topFileSystem returns the file system of the directory that is exported into.
func topFileSystem(top *os.Root) (fileSystem, error) {
	dir, err := top.Open(".")
	if err != nil {
		return fileSystem{}, err
	}
	defer func() { _ = dir.Close() }() // only read from
	return fileSystemOf(dir)
}

// protectedFiles are local files, and the symbolic links that they were named by.
type protectedFiles []fs.FileInfo

func findProtected(paths []string) (files protectedFiles) {
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			files = append(files, info)
		}
		for ; path != filepath.Dir(path); path = filepath.Dir(path) {
			if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSymlink {
				files = append(files, info)
			}
		}
	}
	return files
}

func (s protectedFiles) has(info fs.FileInfo) bool {
	return slices.ContainsFunc(s, func(protected fs.FileInfo) bool { return os.SameFile(protected, info) })
}

// leadsOutToDirectory reports whether the entry at a path is a link to a directory outside
// the export's.
func (ex *exporter) leadsOutToDirectory(path string) bool {
	info, err := os.Stat(filepath.Join(ex.to, filepath.FromSlash(path)))
	if err != nil || !info.IsDir() {
		return false
	}
	top, err := os.OpenRoot(ex.to)
	if err != nil {
		return true
	}
	defer func() { _ = top.Close() }() // only read from
	_, err = top.Stat(path)
	return err != nil && !localfs.IsAbsent(err)
}

package engine

import (
	"io/fs"
	"os"
)

// Owns reports whether a file is this one, or its log or shared memory, by whatever
// name it was opened.
func (f *File) Owns(info fs.FileInfo) bool { return f.ownFiles().has(info) }

// ownFiles are the files of an open database.
type ownFiles struct {
	main   fs.FileInfo
	beside []string // paths of files that come and go
}

func (f *File) ownFiles() ownFiles {
	own := ownFiles{beside: f.Container.Beside()}
	own.main, _ = f.Container.Stat() // nil compares with nothing
	return own
}

func (o ownFiles) has(info fs.FileInfo) bool {
	if !info.Mode().IsRegular() {
		return false
	}
	if o.main != nil && os.SameFile(o.main, info) {
		return true
	}
	for _, path := range o.beside {
		if there, err := os.Stat(path); err == nil && os.SameFile(there, info) {
			return true
		}
	}
	return false
}

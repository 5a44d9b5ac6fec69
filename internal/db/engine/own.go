package engine

import (
	"io/fs"

	"github.com/stardustdb/stardust/internal/base/system"
)

// Owns reports whether a file is this one, or its log or shared memory, by whatever
// name it was opened.
func (f *File) Owns(info fs.FileInfo) bool { return f.ownFiles().has(info) }

// ownFiles are the files of an open database. It keeps them open, so those that it has stay the same.
type ownFiles struct {
	there []fs.FileInfo
	later []string // paths of side files that it does not have yet
}

func (f *File) ownFiles() (own ownFiles) {
	if main, err := f.Container.Stat(); err == nil {
		own.there = append(own.there, main)
	}
	for _, path := range f.Container.Beside() {
		side, err := system.Stat(path)
		if err == nil {
			own.there = append(own.there, side)
		} else {
			own.later = append(own.later, path)
		}
	}
	return own
}

func (o ownFiles) has(info fs.FileInfo) bool {
	if !system.IsRegular(info) {
		return false
	}
	for _, own := range o.there {
		if system.MayBeSame(own, info) {
			return true
		}
	}
	for _, path := range o.later {
		own, err := system.Stat(path)
		if err == nil && system.MayBeSame(own, info) {
			return true
		}
	}
	return false
}

package transfer

import (
	"io/fs"

	"github.com/stardustdb/stardust/internal/transfer/ignore"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Selection says which files of a file system a transfer has to do with.
type Selection struct {
	// Exclude, when not nil, says what is left out.
	Exclude *ignore.Rules
	// OneDevice leaves out the contents of directories on other file systems.
	OneDevice bool
	// Owns reports whether a file is the database itself, which is left out.
	Owns func(fs.FileInfo) bool
}

// Empties reports whether making one file system equal to another removes files and leaves none.
func (s Selection) Empties(from, to fs.FS, deleteExcluded bool) bool {
	removed := s
	if deleteExcluded {
		removed.Exclude = nil
	}
	return !s.hasFiles(from) && removed.hasFiles(to)
}

// hasFiles reports whether a file system has a selected file or symbolic link. It stops at
// the first. What cannot be read counts as one.
func (s Selection) hasFiles(in fs.FS) (found bool) {
	var top uint64
	_ = fs.WalkDir(in, ".", func(path string, entry fs.DirEntry, err error) error { // it returns no error
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		switch {
		case err != nil:
		case path == ".":
			top = localfs.DeviceOf(info)
			return nil
		case info.IsDir() && (s.Exclude.Match(path, true) || s.OneDevice && localfs.DeviceOf(info) != top):
			return fs.SkipDir
		case info.Mode().Type()&^fs.ModeSymlink != 0, s.Exclude.Match(path, false), localfs.IsTemporary(info.Name()), s.Owns(info):
			return nil
		}
		found = true
		return fs.SkipAll
	})
	return found
}

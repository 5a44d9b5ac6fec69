package transfer

import (
	"io/fs"

	"github.com/stardustdb/stardust/internal/ignore"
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

// HasFiles reports whether a file system has a selected file or symbolic link. It stops at
// the first. What cannot be read counts as one.
func (s Selection) HasFiles(in fs.FS) (found bool) {
	var top uint64
	_ = fs.WalkDir(in, ".", func(path string, entry fs.DirEntry, err error) error { // it returns no error
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		switch {
		case err != nil:
		case path == ".":
			top = deviceOf(info)
			return nil
		case info.IsDir() && (s.Exclude.Match(path, true) || s.OneDevice && deviceOf(info) != top):
			return fs.SkipDir
		case info.Mode().Type()&^fs.ModeSymlink != 0, s.Exclude.Match(path, false), IsTemporary(info.Name()), s.Owns(info):
			return nil
		}
		found = true
		return fs.SkipAll
	})
	return found
}

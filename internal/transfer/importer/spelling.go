package importer

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/internal/base/system"
)

// On a disk that ignores case, one folder can be typed in several ways. Each would get a path of its own
// in the tree, and no export could write both to such a disk. So a source is spelled as the tree has it.

// Respell gives each source the letter case that the tree, or an earlier source, has for its names. It
// leaves out a source that turns out to repeat another.
func Respell(sources []Source, tree fs.FS) (respelled []Source) {
	known := spellings{tree, make(map[string]map[string]string)}
	typed := make(map[[2]string]string) // the first spelling of each pair of a local path and a tree path
	for _, s := range sources {
		local := s.Local
		s.adoptTreeSpelling(known)
		key := [2]string{filepath.Clean(s.Local), s.Path}
		if typed[key] == "" || typed[key] == local { // an exact repeat is kept, for checkLayout to refuse
			respelled = append(respelled, s)
			typed[key] = local
		}
	}
	return respelled
}

// spellings holds the names that the tree's directories have, or will get from sources. Names are
// looked up by their upper-case form.
type spellings struct {
	tree  fs.FS
	names map[string]map[string]string
}

// spellingOf returns a name in the case in which a directory of the tree has it, or "" if the
// directory lacks the name.
func (k spellings) spellingOf(directory, name string) string {
	if _, err := fs.Lstat(k.tree, path.Join(".", directory, name)); err == nil {
		return name
	}
	if k.names[directory] == nil {
		k.names[directory] = make(map[string]string)
		entries, _ := fs.ReadDir(k.tree, path.Join(".", directory)) // the directory may not exist yet
		for _, entry := range entries {
			k.names[directory][strings.ToUpper(entry.Name())] = entry.Name()
		}
	}
	return k.names[directory][strings.ToUpper(name)]
}

func (s *Source) adoptTreeSpelling(known spellings) {
	local, top, names := s.namesFromLocalPath()
	if len(names) == 0 {
		return
	}
	home := top // on Windows this may become the drive's directory
	if system.Windows && s.hasDerivedPath() {
		for _, directory := range (drivePath{drive: driveOf(s.Local)}).directoryNames() {
			if known.spellingOf(path.Join(s.Under, directory), names[0]) != "" {
				home = path.Join(s.Under, directory)
			}
		}
	}
	changed := false
	for _, name := range names {
		spelled := known.spellingOf(home, name)
		if spelled == "" {
			known.names[home][strings.ToUpper(name)] = name
		} else if spelled != name && isSameFile(filepath.Join(local, name), filepath.Join(local, spelled)) {
			name, changed = spelled, true
		}
		local, top, home = filepath.Join(local, name), path.Join(top, name), path.Join(home, name)
	}
	if changed {
		s.Local, s.Path = local, top
	}
}

// namesFromLocalPath returns the last names of a source's tree path that were taken from its local path, with
// the local directory and the tree directory above those names.
func (s *Source) namesFromLocalPath() (local, top string, names []string) {
	local, top = filepath.Clean(s.Local), s.Path
	info, err := os.Stat(local)
	if err != nil || s.Under == "" && info.IsDir() {
		return local, top, nil
	}
	for len(names) <= s.Levels && top != "/" && filepath.Base(local) == path.Base(top) {
		names = append([]string{path.Base(top)}, names...)
		local, top = filepath.Dir(local), path.Dir(top)
	}
	return local, top, names
}

func isSameFile(a, b string) bool {
	one, errOne := os.Lstat(a)
	other, errOther := os.Lstat(b)
	return errOne == nil && errOther == nil && os.SameFile(one, other)
}

package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/ignore"
	"github.com/stardustdb/stardust/internal/localname"
	"github.com/stardustdb/stardust/internal/transfer"
)

// importSource is a local file or directory, and where an import puts it.
type importSource struct {
	local    string // as it was given
	absolute string
	place    string // its path in the tree
	// own is the end of place that comes from local, with --into.
	own    string
	isFile bool
	err    error // why it is not imported

	// Set from the patterns.
	exclude  *ignore.Rules
	excluded bool
}

// sourceList is what one import stores.
type sourceList struct {
	into string
	// shared says that each source lies at its own path beneath into, as with --into.
	shared  bool
	sources []*importSource
}

func newImportSource(local string) *importSource {
	s := &importSource{local: local}
	info, err := transfer.StatSource(local)
	if err == nil {
		s.isFile = !info.IsDir()
	}
	s.absolute, s.err = filepath.Abs(local)
	s.err = cmp.Or(err, s.err)
	return s
}

// oneSource puts a directory's contents into a path of the tree, or a file under its name.
func oneSource(local, into string) *sourceList {
	s := newImportSource(local)
	s.place = into
	if s.isFile {
		s.place = join(into, localname.Escape(filepath.Base(local)))
	}
	return &sourceList{into: into, sources: []*importSource{s}}
}

// sourcesUnder puts each source at its own path beneath a path of the tree, as tar does:
// without the slash or the .. that it begins with.
func sourcesUnder(into string, locals []string) (*sourceList, error) {
	list := &sourceList{into: into, shared: true}
	byPlace := make(map[string]*importSource, len(locals))
	for _, local := range locals {
		s := newImportSource(local)
		s.own = cleanPath(localname.Escape(filepath.ToSlash(local[len(filepath.VolumeName(local)):])))
		s.place = join(into, s.own)
		if other := byPlace[s.place]; other != nil {
			return nil, sharedPlace(other, s)
		}
		byPlace[s.place] = s
		list.sources = append(list.sources, s)
	}
	for _, s := range list.sources {
		if outer := enclosing(s, byPlace); outer != nil && s.err == nil && !outer.holds(s) {
			return nil, sharedPlace(outer, s)
		}
	}
	return list, nil
}

func sharedPlace(one, other *importSource) error {
	return ui.Usagef("%s and %s would share %s in the database; name each once, by its full path",
		ui.Quote(one.local), ui.Quote(other.local), ui.Quote(absolute(other.place)))
}

// enclosing returns the nearest source whose place lies above another's, or nil.
func enclosing(s *importSource, byPlace map[string]*importSource) *importSource {
	for at := s.place; at != ""; {
		at, _ = splitPath(at)
		if outer := byPlace[at]; outer != nil {
			return outer
		}
	}
	return nil
}

// holds reports whether a source lies in this one on the disk as it does in the tree, with no
// link on the way. Otherwise each would undo the other's import.
func (s *importSource) holds(inner *importSource) bool {
	rest := strings.TrimPrefix(strings.TrimPrefix(inner.place, s.place), "/")
	at := s.local
	var there fs.FileInfo
	for name := range strings.SplitSeq(localname.Unescape(rest), "/") {
		var err error
		at = filepath.Join(at, name)
		there, err = os.Lstat(at)
		if err != nil || there.Mode().Type() == fs.ModeSymlink {
			return false
		}
	}
	meant, err := os.Stat(inner.local)
	return err == nil && os.SameFile(there, meant)
}

// checkAny returns an error if no source can be imported.
func (l *sourceList) checkAny() error {
	if slices.ContainsFunc(l.sources, func(s *importSource) bool { return s.err == nil }) {
		return nil
	}
	if len(l.sources) > 1 {
		return fmt.Errorf("none of the %d sources can be imported; the first is %s", len(l.sources), ui.Explain(l.sources[0].err))
	}
	return l.sources[0].err
}

// localPlace returns a source's place as an import takes it.
func (s *importSource) localPlace() string { return cmp.Or(localname.Unescape(s.place), ".") }

// open returns the sources as one file system, to import into the root. The caller closes it.
func (l *sourceList) open() *transfer.Sources {
	var paths []transfer.SourcePath
	for _, s := range l.sources {
		paths = append(paths, transfer.SourcePath{
			Local: s.local, Place: s.localPlace(), Levels: strings.Count(s.own, "/"),
			Exclude: s.exclude, Excluded: s.excluded, Err: s.err,
		})
	}
	return transfer.OpenSources(paths)
}

// shown returns a path of those sources as a message names it: from the directory if there is
// only one, and otherwise as it is on the disk.
func (l *sourceList) shown(opened *transfer.Sources, path string) string {
	if len(l.sources) > 1 || l.sources[0].isFile {
		return filepath.ToSlash(opened.LocalPath(path))
	}
	place := l.sources[0].localPlace()
	if path == place {
		return "."
	}
	return strings.TrimPrefix(path, place+"/")
}

// destination returns the directory of the tree that a source brings up to date. For a file that is
// the one that it lies in: files of ever new names must not each begin a series.
func (s *importSource) destination() string {
	if s.isFile {
		directory, _ := splitPath(s.place)
		return directory
	}
	return s.place
}

// runOptions describe the import. A source that is left out is no part of it, so its series keeps
// the runs that had it.
func (l *sourceList) runOptions(job *jobFlags) *stardust.RunOptions {
	o := job.runOptions("import")
	for _, s := range l.sources {
		if s.err == nil && !s.excluded {
			o.Sources = append(o.Sources, s.absolute)
			o.Destinations = append(o.Destinations, s.destination())
		}
	}
	return o
}

// indexName tells the index of this job from others. It stays the same while sources after the
// first directory come and go.
func (l *sourceList) indexName() string {
	for _, s := range l.sources {
		if !s.isFile {
			return s.absolute + absolute(s.place)
		}
	}
	return filepath.Dir(l.sources[0].absolute) + absolute(l.into) + "/*"
}

// noteSecondSource speaks up if PATH names something local besides DIR, as when both were
// meant to be imported.
func noteSecondSource(e *env, dir, path string) {
	source, err := os.Stat(dir)
	other, missing := os.Stat(path)
	if err != nil || missing != nil || os.SameFile(source, other) || cleanPath(path) == "" {
		return
	}
	if full, err := filepath.Abs(dir); err == nil && filepath.Base(full) == filepath.Base(path) {
		return // it gets its own name
	}
	kind := "file"
	if other.IsDir() {
		kind = "directory"
	}
	e.Notice("%s is where %s goes in the database; the local %s %s is not imported; --into / imports both",
		ui.Quote(absolute(cleanPath(path))), ui.Quote(dir), kind, ui.Quote(path))
}

// openLocalDirectory opens a directory so that nothing outside it can be reached
// through it.
func openLocalDirectory(path string) (*os.Root, error) {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		err = ui.About(path, errors.New("is not a directory; stardust put stores single files"))
	}
	if err != nil {
		return nil, err
	}
	return os.OpenRoot(path)
}

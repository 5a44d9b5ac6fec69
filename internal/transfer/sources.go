package transfer

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/stardustdb/stardust/internal/ignore"
)

// Several local files and directories are imported as one file system, in which each lies at its
// place in the tree. So any number of them share one walk, one index and the same commits.
//
// The directories above a source are its levels. An import records a level like any directory, but
// looks only at those of its entries that lead to sources. Nothing else in it is removed or moved.
// A source may lie within another one, whose exclusions then do not hold for it.

// SourcePath is a local file or directory to import.
type SourcePath struct {
	// Local is its path. If that is a symbolic link, the link is followed.
	Local string
	// Place is its path in the tree, with local names. It is "." for the import's own directory.
	Place string
	// Levels is how many of the directories above Place stand for those above Local. The others
	// get no metadata.
	Levels int
	// Exclude, when not nil, says what is left out, by paths from the source.
	Exclude *ignore.Rules
	// Excluded leaves out the source itself.
	Excluded bool
	// Err, when not nil, is reported as the source's failure. What the tree has at Place stays.
	Err error
}

// Sources is a file system of local files and directories, for [Import]. Unlike others, it takes
// names that are not UTF-8. It is safe for concurrent use.
type Sources struct {
	places map[string]*place // of sources and levels, by path
	count  int               // of sources
}

// place is a source, or a level above one.
type place struct {
	source   *SourcePath // nil for a level
	local    string      // empty for a level that stands for no local directory
	children []string    // the names of the places in it
	usable   bool        // a source at or beneath it has no Err

	info fs.FileInfo // of a source, when it was opened
	root *os.Root    // of a source that is kept open
}

// isLevel reports whether nothing but the places in it can be imported.
func (p *place) isLevel() bool { return p.source == nil || p.source.Err != nil }

// maxOpenSources bounds the directories that stay open. The others are opened for each call.
const maxOpenSources = 64

var (
	errNoSource   = errors.New("lies in no source")
	errSourceGone = errors.New("its source was removed or replaced during the import")
)

// OpenSources opens sources, which have different places. One that cannot be opened gets an Err.
// The caller closes the result.
func OpenSources(paths []SourcePath) *Sources {
	s := &Sources{places: map[string]*place{".": {}}, count: len(paths)}
	for i, source := range paths {
		p := s.add(source.Place)
		p.source, p.local = &source, source.Local
		if source.Err == nil {
			source.Err = p.open(i < maxOpenSources)
		}
		s.addLevels(&source)
	}
	return s
}

// add returns the place at a path, and makes it if it is new.
func (s *Sources) add(path string) *place {
	if s.places[path] == nil {
		s.places[path] = new(place)
		parent := s.add(parentOf(path))
		parent.children = append(parent.children, baseOf(path))
	}
	return s.places[path]
}

// addLevels says of the levels above a source which local directories they stand for.
func (s *Sources) addLevels(source *SourcePath) {
	path, local := source.Place, source.Local
	for up := 0; ; up++ {
		p := s.places[path]
		p.usable = p.usable || source.Err == nil
		if p.local == "" && up <= source.Levels {
			p.local = local
		}
		if path == "." {
			return
		}
		path, local = parentOf(path), filepath.Join(local, "..")
	}
}

// open looks at a source, and opens it if it is a directory that is to be kept open.
func (p *place) open(keep bool) (err error) {
	p.info, err = StatSource(p.local)
	if err == nil && keep && p.info.IsDir() {
		p.root, err = os.OpenRoot(p.local)
	}
	return err
}

// StatSource describes a local file or directory, or says why it cannot be a source.
func StatSource(local string) (fs.FileInfo, error) {
	info, err := os.Stat(local)
	if err == nil && !info.IsDir() && !info.Mode().IsRegular() {
		err = &fs.PathError{Op: "import", Path: local, Err: fmt.Errorf("is a %s; stardust put stores what comes from it", kindOf(info.Mode()))}
	}
	return info, err
}

// Close closes the sources.
func (s *Sources) Close() {
	for _, p := range s.places {
		if p.root != nil {
			_ = p.root.Close() // nothing was written through it
		}
	}
}

// at returns the source or level at a path, or nil. Like the methods below that importers
// call, it takes a nil receiver for a file system that has no sources.
func (s *Sources) at(path string) *place {
	if s == nil {
		return nil
	}
	return s.places[path]
}

// within returns the innermost source that has a path, and the path from there. It returns nil
// if there is none.
func (s *Sources) within(path string) (top *place, rest string) {
	if s == nil {
		return nil, ""
	}
	for at := path; ; at = parentOf(at) {
		p := s.places[at]
		switch {
		case p != nil && p.source != nil && at == path:
			return p, "."
		case p != nil && p.source != nil && at == ".":
			return p, path
		case p != nil && p.source != nil:
			return p, path[len(at)+1:]
		case at == ".":
			return nil, ""
		}
	}
}

// excludes reports whether a path is left out. With parents, that includes the paths beneath a
// directory that is.
func (s *Sources) excludes(path string, directory, parents bool) bool {
	top, rest := s.within(path)
	switch {
	case top == nil:
		return false
	case top.source.Excluded || rest == ".":
		return top.source.Excluded
	case parents:
		return top.source.Exclude.MatchAny(rest, directory)
	}
	return top.source.Exclude.Match(rest, directory)
}

// outside reports whether a path lies in no source that can be read.
func (s *Sources) outside(path string) bool {
	top, _ := s.within(path)
	return s != nil && (top == nil || top.source.Err != nil)
}

// sorted returns the sources in the order of their places.
func (s *Sources) sorted() (sources []*SourcePath) {
	if s == nil {
		return nil
	}
	for _, path := range slices.Sorted(maps.Keys(s.places)) {
		if source := s.places[path].source; source != nil {
			sources = append(sources, source)
		}
	}
	return sources
}

// selection returns a text that differs if other things are imported or left out.
func (s *Sources) selection() string {
	if s == nil {
		return ""
	}
	sum := sha256.New()
	for _, source := range s.sorted() {
		fmt.Fprintf(sum, "%q %t %t\n%s\n", source.Place, source.Err == nil, source.Excluded, source.Exclude)
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// LocalPath returns where a path of the file system lies on the disk, as its source was given.
func (s *Sources) LocalPath(path string) string {
	if p := s.places[path]; p != nil && p.local != "" {
		return p.local
	}
	if top, rest := s.within(path); top != nil {
		return filepath.Join(top.local, filepath.FromSlash(rest))
	}
	return path
}

package importer

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Several local files and directories are imported as one file system, in which each lies at its path in the tree.
// So any number of them share one walk, one index and the same commits.
//
// The directories above a source are its levels. An import records a level like any directory, but
// looks only at those of its entries that lead to sources. Nothing else in it is removed or moved.
// A source may lie within another one, whose exclusions then do not hold for it.

// sourcePath is a Source that is being imported.
type sourcePath struct {
	// Local is its path. If that is a symbolic link, the link is followed.
	Local string
	// TreePath is its path in the tree, with local names. It is "." for the import's own directory.
	TreePath string
	// Levels is how many of the directories above TreePath correspond to directories above Local. The others get no
	// metadata.
	Levels int
	// Exclude, when not nil, says what is left out, by paths from the source.
	Exclude *ignore.Rules
	// Excluded leaves out the source itself.
	Excluded bool
	// Err, when not nil, is reported as the source's failure. What the tree has at TreePath is retained.
	Err error

	absolute string
	isFile   bool
}

// Sources is a file system of local files and directories, for [ImportSources]. Unlike others, it takes
// names that are not UTF-8. It is safe for concurrent use.
type Sources struct {
	nodes map[string]*layoutNode // the sources and the directories above them, by path
	given []*sourcePath          // in the caller's order
}

// layoutNode is a source, or a level: a directory above a source.
type layoutNode struct {
	source   *sourcePath // nil for a level
	local    string      // empty for a level that stands for no local directory
	children []string    // the names of the layout nodes in this directory
	usable   bool        // a source at or beneath it has no Err
	ofDrive  bool        // the node is a drive's directory, and no part of a source around it

	info fs.FileInfo // a source's status when it was opened
	root *os.Root    // a source's directory, if that is kept open
}

// isOnlyAncestor reports whether the node is only a directory on the way to sources, of which nothing but
// its child layout nodes is imported.
func (p *layoutNode) isOnlyAncestor() bool { return p.source == nil || p.source.Err != nil }

// maxOpenSources bounds the directories that stay open. The others are opened for each call.
const maxOpenSources = 64

var (
	errNoSource   = errors.New("lies in no source")
	errOtherDrive = errors.New("is not imported, since another drive has its path in the database; import it by itself, to another path")
	errSourceGone = errors.New("its source was removed or replaced during the import")
)

// OpenSources opens sources. One that cannot be opened fails alone, unless all do. The patterns hold
// in each, before its own. The directories in own are left out. The caller closes the result.
func OpenSources(sources []Source, layout DriveLayout, patterns, own []string) (*Sources, error) {
	if err := checkLayout(sources, layout); err != nil {
		return nil, err
	}
	s := &Sources{nodes: map[string]*layoutNode{".": {}}}
	known := make(map[string]*ignore.Rules) // parsed rules, since most sources have the same patterns
	for _, source := range sources {
		lines := transfer.Lines(slices.Concat(patterns, source.Exclude), source.Local, nil, own)
		key := strings.Join(lines, "\x00")
		if known[key] == nil {
			rules, err := transfer.ParseRules(lines)
			if err != nil {
				return nil, err
			}
			known[key] = rules
		}
		s.given = append(s.given, &sourcePath{Local: source.Local, TreePath: source.localFormPath(), Levels: source.Levels, Exclude: known[key], Excluded: source.Excluded})
	}
	for i, source := range s.given {
		p := s.add(source.TreePath)
		p.source, p.local = source, source.Local
		source.absolute, source.Err = filepath.Abs(source.Local)
		source.Err = cmp.Or(p.open(i < maxOpenSources), source.Err)
		if source.isFile && source.TreePath == "." {
			source.Err = &status.Error{Status: status.InvalidArgument, Message: source.Local + ": is a file, so its path in the tree needs a name"}
		}
	}
	for _, directory := range layout.directories {
		s.add(directory).ofDrive = true
	}
	return s, s.checkAnyUsable()
}

// checkAnyUsable returns an error if no source can be imported.
func (s *Sources) checkAnyUsable() error {
	failures := make([]error, len(s.given))
	for i, source := range s.given {
		failures[i] = source.Err
	}
	return checkAnyUsable(failures)
}

// add returns the layout node at a path, and makes the node if it is new.
func (s *Sources) add(path string) *layoutNode {
	if s.nodes[path] == nil {
		s.nodes[path] = new(layoutNode)
		parent := s.add(transfer.ParentOf(path))
		parent.children = append(parent.children, transfer.BaseOf(path))
	}
	return s.nodes[path]
}

// addAncestors records, for the directories above a source in the tree, which local directories they stand for.
func (s *Sources) addAncestors(source *sourcePath) {
	path, local := source.TreePath, source.Local
	for up := 0; ; up++ {
		p := s.nodes[path]
		p.usable = p.usable || source.Err == nil
		if p.local == "" && up <= source.Levels {
			p.local = local
		}
		if path == "." {
			return
		}
		path, local = transfer.ParentOf(path), filepath.Join(local, "..")
	}
}

// open looks at a source, and opens it if it is a directory that is to be kept open.
func (p *layoutNode) open(keep bool) (err error) {
	p.info, err = localfs.StatSource(p.local)
	p.source.isFile = err == nil && !p.info.IsDir()
	if err == nil && keep && p.info.IsDir() {
		p.root, err = os.OpenRoot(p.local)
	}
	return err
}

// Close closes the sources.
func (s *Sources) Close() {
	for _, p := range s.nodes {
		if p.root != nil {
			_ = p.root.Close() // nothing was written through it
		}
	}
}

// nodeAt returns the source at a path, or the directory there that leads to sources, or nil. The
// receiver is nil for a file system that has no sources, as in the other methods that importers
// call.
func (s *Sources) nodeAt(path string) *layoutNode {
	if s == nil {
		return nil
	}
	return s.nodes[path]
}

// enclosingSource returns the innermost source that has a path, and the path from there. It returns nil
// if there is none.
func (s *Sources) enclosingSource(path string) (top *layoutNode, rest string) {
	if s == nil {
		return nil, ""
	}
	for at := path; ; at = transfer.ParentOf(at) {
		p := s.nodes[at]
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
	top, rest := s.enclosingSource(path)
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

// isOutside reports whether a path lies in no source that can be read.
func (s *Sources) isOutside(path string) bool {
	top, _ := s.enclosingSource(path)
	return s != nil && (top == nil || top.source.Err != nil)
}

// sorted returns the sources in the order of their tree paths.
func (s *Sources) sorted() (sources []*sourcePath) {
	if s == nil {
		return nil
	}
	for _, path := range slices.Sorted(maps.Keys(s.nodes)) {
		if source := s.nodes[path].source; source != nil {
			sources = append(sources, source)
		}
	}
	return sources
}

// fingerprint returns a fingerprint of what the sources import and exclude.
func (s *Sources) fingerprint() string {
	if s == nil {
		return ""
	}
	sum := sha256.New()
	for _, source := range s.sorted() {
		fmt.Fprintf(sum, "%q %t %t\n%s\n", source.TreePath, source.Err == nil, source.Excluded, source.Exclude)
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// localPath returns where a path of the file system lies on the disk, as its source was given.
func (s *Sources) localPath(path string) string {
	if p := s.nodes[path]; p != nil && p.local != "" {
		return p.local
	}
	if top, rest := s.enclosingSource(path); top != nil {
		return filepath.Join(top.local, filepath.FromSlash(rest))
	}
	return path
}

var (
	_ fs.ReadLinkFS = (*Sources)(nil)
	_ localDir      = (*Sources)(nil)
)

// Open implements fs.FS.
func (s *Sources) Open(name string) (fs.File, error) {
	file, err := s.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	return file, nil
}

// OpenFile is [os.OpenFile]. No link leads it out of a source.
func (s *Sources) OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	p := s.nodes[filepath.ToSlash(name)]
	switch {
	case p != nil && p.local == "":
		return nil, errNoSource
	case p != nil && (p.isOnlyAncestor() || !p.info.IsDir()):
		file, err := os.OpenFile(p.local, flag, perm)
		return file, asSourceGone(err)
	}
	return withSourceDirectory(s, name, func(root *os.Root, rest string) (*os.File, error) { return root.OpenFile(rest, flag, perm) })
}

// Lstat implements fs.ReadLinkFS. It follows a link that a source or a level is.
func (s *Sources) Lstat(name string) (fs.FileInfo, error) {
	p := s.nodes[filepath.ToSlash(name)]
	switch {
	case p != nil && p.local == "":
		return virtualDirectoryInfo(name), nil
	case p != nil && (p.isOnlyAncestor() || !p.info.IsDir()):
		info, err := os.Stat(p.local)
		return info, asSourceGone(err)
	}
	return withSourceDirectory(s, name, (*os.Root).Lstat)
}

// ReadLink implements fs.ReadLinkFS.
func (s *Sources) ReadLink(name string) (string, error) { return s.Readlink(name) }

// Readlink is [os.Readlink].
func (s *Sources) Readlink(name string) (string, error) {
	return withSourceDirectory(s, name, (*os.Root).Readlink)
}

// withSourceDirectory calls fn with the directory of the source that has a name, and the path from there.
func withSourceDirectory[T any](s *Sources, name string, fn func(*os.Root, string) (T, error)) (none T, _ error) {
	top, rest := s.enclosingSource(filepath.ToSlash(name))
	if top == nil || top.source.Err != nil {
		return none, errNoSource
	}
	rest = filepath.FromSlash(rest)
	if top.root != nil {
		return fn(top.root, rest)
	}
	root, err := os.OpenRoot(top.local)
	if err != nil {
		return none, asSourceGone(err)
	}
	defer func() { _ = root.Close() }() // nothing is written through it
	if now, err := root.Stat("."); err != nil || !os.SameFile(now, top.info) {
		return none, errSourceGone
	}
	return fn(root, rest)
}

// asSourceGone keeps a source that has vanished, as with its disk, from being taken for deleted.
func asSourceGone(err error) error {
	if localfs.IsAbsent(err) {
		return errSourceGone
	}
	return err
}

// virtualDirectoryInfo describes a directory above a source that stands for no local directory: it has neither
// permissions nor a time.
type virtualDirectoryInfo string

func (l virtualDirectoryInfo) Name() string { return filepath.Base(string(l)) }

func (virtualDirectoryInfo) Size() int64 { return 0 }

func (virtualDirectoryInfo) Mode() fs.FileMode { return fs.ModeDir }

func (virtualDirectoryInfo) ModTime() time.Time { return time.Time{} }

func (virtualDirectoryInfo) IsDir() bool { return true }

func (virtualDirectoryInfo) Sys() any { return nil }

package exporter

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// openDir is an open directory of an export's target. Paths are never
// joined: every step opens one name within its parent, so that no path is too
// long and nothing leads outside. It closes when its last user releases it.
type openDir struct {
	root *os.Root
	refs atomic.Int64

	opening        sync.Once
	file           *os.File // see asFile
	fileErr        error
	refusesUnnamed atomic.Bool // see saveSmall
}

func newOpenDir(root *os.Root) *openDir {
	d := &openDir{root: root}
	d.refs.Store(1)
	return d
}

func (d *openDir) retain() { d.refs.Add(1) }

func (d *openDir) release() {
	if d == nil {
		return
	}
	if d.refs.Add(-1) != 0 {
		return
	}
	_ = d.root.Close() // nothing was written through it
	if d.file != nil {
		_ = d.file.Close()
	}
}

// asFile returns the directory for system calls that os.Root does not offer. The caller must not close it.
func (d *openDir) asFile() (*os.File, error) {
	d.opening.Do(func() { d.file, d.fileErr = d.root.Open(".") })
	return d.file, d.fileErr
}

// lookUp returns the existing entry with that name in the directory, or nil. The
// directory itself is nil when a dry run did not make it.
func (d *openDir) lookUp(name string) (fs.FileInfo, error) {
	if d == nil || system.CheckName(name) != nil { // such a name would find another file
		return nil, nil
	}
	info, err := d.root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return info, err
}

// has reports whether the disk finds a name in the directory.
func (d *openDir) has(name string) bool {
	info, _ := d.lookUp(name) // what cannot be looked at cannot be written or removed either
	return info != nil
}

// names returns the names in the directory, as the disk spells them.
func (d *openDir) names() ([]string, error) {
	f, err := d.root.Open(".")
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read from
	return f.Readdirnames(-1)
}

// makeDirectory makes a child directory, and reports whether it was missing. Its
// permissions are set once everything is in it.
func (d *openDir) makeDirectory(name string, kept *attributes.File) (made bool, err error) {
	if kept.HasMode {
		err = localfs.MakeSticky(d.root, name, ownerAll)
	} else {
		err = d.root.Mkdir(name, 0o777)
	}
	if !errors.Is(err, fs.ErrExist) {
		return err == nil, err
	}
	info, err := d.root.Lstat(name)
	if err == nil && !info.IsDir() {
		err = fmt.Errorf("a %s of that name is in the way of the directory", localfs.KindOf(info.Mode()))
	}
	return false, err
}

// openLevels is how many of the innermost directories of the path stay open, and
// openEvery how far apart the open ones further out are: a deep tree must not use up
// the process's file descriptors.
const (
	openLevels = 64
	openEvery  = 256
)

// directoryChain holds the directories from the target's top to the walk's current position.
type directoryChain struct {
	path  string     // the innermost directory's path from the top; "" is the top
	names []string   // names[i] leads from dirs[i] to dirs[i+1]
	dirs  []*openDir // nil where closed to save descriptors; dirs[0] is the top
}

func newDirectoryChain(top *openDir) *directoryChain {
	return &directoryChain{dirs: []*openDir{top}}
}

// parent returns the open directory that holds the last name of a path. It is
// valid until the next call unless retained.
func (p *directoryChain) parent(path string) (*openDir, error) {
	directory := parentPath(path)
	rest, on := relativePath(directory, p.path)
	for ; !on; rest, on = relativePath(directory, p.path) {
		p.closeInnermost()
	}
	if rest != "" {
		for name := range strings.SplitSeq(rest, "/") {
			p.names, p.dirs = append(p.names, name), append(p.dirs, nil)
		}
		p.path = directory
	}
	// Open the directories along the path, starting from the innermost directory that
	// is open.
	depth := len(p.names)
	from := depth
	for p.dirs[from] == nil {
		from--
	}
	for i := from; i < depth; i++ {
		root, err := openChild(p.dirs[i].root, p.names[i])
		if err != nil {
			return nil, fmt.Errorf("its directory cannot be used: %w", err)
		}
		p.dirs[i+1] = newOpenDir(root)
		p.closeDistantAncestor(i + 1)
	}
	return p.dirs[depth], nil
}

// closeInnermost closes the innermost directory.
func (p *directoryChain) closeInnermost() {
	last := len(p.names)
	if d := p.dirs[last]; d != nil {
		d.release()
	}
	p.path, p.names, p.dirs = parentPath(p.path), p.names[:last-1], p.dirs[:last]
}

// parentPath returns the path of the directory that a path is in.
func parentPath(path string) string { return path[:max(0, strings.LastIndexByte(path, '/'))] }

// relativePath returns the path from a directory to another, which is the same or beneath
// it, and whether it is. Whole strings are compared, so that a tree of n levels does
// not take n² names.
func relativePath(path, directory string) (rest string, ok bool) {
	if directory == "" || path == directory {
		return path[len(directory):], true
	}
	if rest, ok = strings.CutPrefix(path, directory); !ok || rest[0] != '/' {
		return "", false
	}
	return rest[1:], true
}

// closeDistantAncestor closes the ancestor that has just left the innermost openLevels, to save a descriptor.
func (p *directoryChain) closeDistantAncestor(newest int) {
	i := newest - openLevels
	if i > 0 && i%openEvery != 0 && p.dirs[i] != nil {
		p.dirs[i].release()
		p.dirs[i] = nil
	}
}

func (p *directoryChain) close() {
	for _, d := range p.dirs {
		if d != nil {
			d.release()
		}
	}
}

// openChild opens a subdirectory. Unlike OpenRoot, it does not accept a symbolic link
// to another directory.
func openChild(in *os.Root, name string) (*os.Root, error) {
	there, err := in.Lstat(name)
	if err != nil {
		return nil, err
	}
	if !there.IsDir() {
		return nil, fmt.Errorf("a %s has its name", localfs.KindOf(there.Mode()))
	}
	child, err := in.OpenRoot(name)
	if err != nil {
		return nil, err
	}
	opened, err := child.Stat(".")
	if err == nil && !os.SameFile(there, opened) {
		err = errors.New("something else took its place")
	}
	if err != nil {
		return nil, errors.Join(err, child.Close())
	}
	return child, nil
}

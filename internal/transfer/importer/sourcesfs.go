package importer

import (
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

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
	case p != nil && (p.isLevel() || !p.info.IsDir()):
		file, err := os.OpenFile(p.local, flag, perm)
		return file, notGone(err)
	}
	return inSource(s, name, func(root *os.Root, rest string) (*os.File, error) { return root.OpenFile(rest, flag, perm) })
}

// Lstat implements fs.ReadLinkFS. It follows a link that a source or a level is.
func (s *Sources) Lstat(name string) (fs.FileInfo, error) {
	p := s.nodes[filepath.ToSlash(name)]
	switch {
	case p != nil && p.local == "":
		return bareLevel(name), nil
	case p != nil && (p.isLevel() || !p.info.IsDir()):
		info, err := os.Stat(p.local)
		return info, notGone(err)
	}
	return inSource(s, name, (*os.Root).Lstat)
}

// ReadLink implements fs.ReadLinkFS.
func (s *Sources) ReadLink(name string) (string, error) { return s.Readlink(name) }

// Readlink is [os.Readlink].
func (s *Sources) Readlink(name string) (string, error) {
	return inSource(s, name, (*os.Root).Readlink)
}

// inSource calls fn with the directory of the source that has a name, and the path from there.
func inSource[T any](s *Sources, name string, fn func(*os.Root, string) (T, error)) (none T, _ error) {
	top, rest := s.within(filepath.ToSlash(name))
	if top == nil || top.source.Err != nil {
		return none, errNoSource
	}
	rest = filepath.FromSlash(rest)
	if top.root != nil {
		return fn(top.root, rest)
	}
	root, err := os.OpenRoot(top.local)
	if err != nil {
		return none, notGone(err)
	}
	defer func() { _ = root.Close() }() // nothing is written through it
	if now, err := root.Stat("."); err != nil || !os.SameFile(now, top.info) {
		return none, errSourceGone
	}
	return fn(root, rest)
}

// notGone keeps a source that has vanished, as with its disk, from being taken for deleted.
func notGone(err error) error {
	if localfs.IsAbsent(err) {
		return errSourceGone
	}
	return err
}

// bareLevel describes a level that stands for no local directory: it has neither permissions nor a time.
type bareLevel string

func (l bareLevel) Name() string { return filepath.Base(string(l)) }

func (bareLevel) Size() int64 { return 0 }

func (bareLevel) Mode() fs.FileMode { return fs.ModeDir }

func (bareLevel) ModTime() time.Time { return time.Time{} }

func (bareLevel) IsDir() bool { return true }

func (bareLevel) Sys() any { return nil }

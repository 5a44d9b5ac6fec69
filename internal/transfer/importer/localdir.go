package importer

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
)

// localDir is a directory of the operating system, as *os.Root is. Unlike io/fs it opens files
// with flags, and takes names that are not UTF-8.
type localDir interface {
	OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error)
	Lstat(name string) (fs.FileInfo, error)
	Readlink(name string) (string, error)
}

// localDirOf returns the directory behind os.DirFS or os.Root.FS, and nil for other file systems.
func localDirOf(from fs.FS) localDir {
	switch v := reflect.ValueOf(from); v.Type() {
	case reflect.TypeOf(os.DirFS(".")):
		if dir := v.String(); dir != "" { // which it refuses
			return pathDir(dir)
		}
	case reflect.TypeOf(new(os.Root).FS()):
		if root := reflect.TypeFor[*os.Root](); v.CanConvert(root) {
			return v.Convert(root).Interface().(*os.Root)
		}
	}
	return nil
}

// DirOf returns the path of the local directory behind a file system, or nothing.
func DirOf(from fs.FS) string {
	switch dir := localDirOf(from).(type) {
	case pathDir:
		return string(dir)
	case *os.Root:
		return dir.Name()
	}
	return ""
}

// pathDir is the localDir at a path.
type pathDir string

func (d pathDir) OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(string(d), name), flag, perm)
	return f, withName(name, err)
}

func (d pathDir) Lstat(name string) (fs.FileInfo, error) {
	info, err := os.Lstat(filepath.Join(string(d), name))
	return info, withName(name, err)
}

func (d pathDir) Readlink(name string) (string, error) {
	target, err := os.Readlink(filepath.Join(string(d), name))
	return target, withName(name, err)
}

// withName makes an error match the file system's own, which leave the directory out.
func withName(name string, err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		failed.Path = name
	}
	return err
}

// localName returns a path as im.local takes it, and whether it does. If not, im.from is asked.
func (im *importer) localName(path string) (string, bool) {
	if im.local == nil {
		return "", false
	}
	_, err := filepath.Localize(strings.ToValidUTF8(path, "_"))
	return filepath.FromSlash(path), err == nil
}

// lstat describes the entry at a path, without following a link.
func (im *importer) lstat(path string) (fs.FileInfo, error) {
	if name, ok := im.localName(path); ok {
		return im.local.Lstat(name)
	}
	return fs.Lstat(im.from, path)
}

func (im *importer) readLink(path string) (string, error) {
	if name, ok := im.localName(path); ok {
		return im.local.Readlink(name)
	}
	return fs.ReadLink(im.from, path)
}

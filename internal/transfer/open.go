package transfer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"syscall"
)

var errChangedMeanwhile = errors.New("something else took its place meanwhile")

// openFunc opens a file, as os.OpenFile does.
type openFunc func(name string, flag int, perm fs.FileMode) (*os.File, error)

// openerOf returns a function that opens a file system's files with flags, which io/fs
// lacks. It returns nil for any but the operating system's own.
func openerOf(from fs.FS) openFunc {
	switch v := reflect.ValueOf(from); v.Type() {
	case reflect.TypeOf(os.DirFS(".")):
		dir := v.String()
		if dir == "" {
			return nil // which it refuses
		}
		return func(name string, flag int, perm fs.FileMode) (*os.File, error) {
			f, err := os.OpenFile(filepath.Join(dir, name), flag, perm)
			if failed, ok := errors.AsType[*fs.PathError](err); ok {
				failed.Path = name // match the file system's own errors
			}
			return f, err
		}
	case reflect.TypeOf(new(os.Root).FS()):
		if root := reflect.TypeFor[*os.Root](); v.CanConvert(root) {
			return v.Convert(root).Interface().(*os.Root).OpenFile
		}
	}
	return nil
}

// open opens a file or directory. It does not block if the file was replaced since it
// was examined: opening a named pipe would block until it has a writer.
func (im *importer) open(path string) (fs.File, error) {
	name, err := filepath.Localize(path)
	if im.opener == nil || err != nil {
		return im.from.Open(path)
	}
	f, err := im.opener(name, os.O_RDONLY|openNonblock, 0)
	if errors.Is(err, syscall.EAGAIN) { // a file that another program has a lease on
		return im.from.Open(path)
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}

// openKind is open for a file whose mode must have the given type.
func (im *importer) openKind(path string, kind fs.FileMode) (fs.File, fs.FileInfo, error) {
	f, err := im.open(path)
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil && info.Mode().Type() != kind {
		err = hasBecome(info.Mode())
	}
	if err != nil {
		_ = f.Close() // nothing was read
		return nil, nil, err
	}
	return f, info, nil
}

// openFile opens an item's file. Where the file system allows, it checks that
// this is the file that was examined, and not one behind a link that took its
// place; another file is examined again.
func (im *importer) openFile(item *Item) (fs.File, fs.FileInfo, error) {
	for try := 1; ; try++ {
		f, info, err := im.openKind(item.path, 0)
		if err != nil {
			return nil, nil, err
		}
		if s := statOf(info); !item.stat.exact || s.device == item.stat.device && s.inode == item.stat.inode {
			return f, info, nil
		}
		_ = f.Close() // nothing was read
		if try == readTries {
			return nil, nil, errChangedMeanwhile
		}
		if item.stat, err = im.look(item.path); err != nil {
			return nil, nil, err
		}
		if !item.stat.mode.IsRegular() {
			return nil, nil, hasBecome(item.stat.mode)
		}
	}
}

func hasBecome(mode fs.FileMode) error { return fmt.Errorf("has become a %s", kindOf(mode)) }

// openRegular opens a local file for reading. Like open it does not block. It fails if
// the file is not the one examined earlier.
func openRegular(root *os.Root, name string, looked fs.FileInfo) (*os.File, error) {
	file, err := root.OpenFile(name, os.O_RDONLY|openNonblock, 0)
	if err != nil {
		return nil, err
	}
	now, err := file.Stat()
	if err == nil && os.SameFile(looked, now) {
		return file, nil
	}
	return nil, errors.Join(errChangedMeanwhile, err, file.Close())
}

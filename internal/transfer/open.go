package transfer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

var errChangedMeanwhile = errors.New("something else took its place meanwhile")

// open opens a file or directory. It does not block if the file was replaced since it
// was examined: opening a named pipe would block until it has a writer.
func (im *importer) open(path string) (fs.File, error) {
	name, ok := im.localName(path)
	if !ok {
		return im.from.Open(path)
	}
	f, err := im.local.OpenFile(name, os.O_RDONLY|openNonblock, 0)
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

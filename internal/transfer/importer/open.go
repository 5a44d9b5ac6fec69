package importer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// open opens a file or directory. It does not block if the file was replaced since it
// was examined: opening a named pipe would block until it has a writer.
func (im *importer) open(path string) (fs.File, error) {
	name, ok := im.localName(path)
	if !ok {
		return im.from.Open(path)
	}
	f, err := im.local.OpenFile(name, os.O_RDONLY|localfs.OpenNonblock, 0)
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
	if err == nil && system.ModeOf(info).Type() != kind {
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
		if s := localfs.StatOf(info); !item.stat.Exact || s.Device == item.stat.Device && s.Inode == item.stat.Inode {
			return f, info, nil
		}
		_ = f.Close() // nothing was read
		if try == readTries {
			return nil, nil, localfs.ErrChangedMeanwhile
		}
		if item.stat, err = im.look(item.path); err != nil {
			return nil, nil, err
		}
		if !item.stat.Mode.IsRegular() {
			return nil, nil, hasBecome(item.stat.Mode)
		}
	}
}

func hasBecome(mode fs.FileMode) error { return fmt.Errorf("has become a %s", localfs.KindOf(mode)) }

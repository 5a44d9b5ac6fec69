package system

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

func patiently(change func() error) error { return repeat(2*time.Second, mayBeOpen, change) }

func mayBeOpen(err error) bool {
	return errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_ACCESS_DENIED)
}

// RenameNew is [Rename] to a name that must be free. The error wraps fs.ErrExist if it is not.
func RenameNew(from, to string) error { return move(from, to, windows.MOVEFILE_WRITE_THROUGH) }

func rename(from, to string) error {
	return move(from, to, windows.MOVEFILE_WRITE_THROUGH|windows.MOVEFILE_REPLACE_EXISTING)
}

func move(from, to string, flags uint32) error {
	source, badSource := windows.UTF16PtrFromString(from)
	target, badTarget := windows.UTF16PtrFromString(to)
	err := cmp.Or(badSource, badTarget)
	if err == nil {
		err = patiently(func() error { return windows.MoveFileEx(source, target, flags) })
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// remove renames first, since a removed file may keep its name until its last handle is closed.
func remove(path string) error {
	aside, err := moveAside(path)
	if err != nil {
		return err
	}
	return patiently(func() error { return os.Remove(aside) })
}

func moveAside(path string) (aside string, err error) {
	info, err := os.Lstat(path)
	if err != nil {
		return "", err
	}
	if info.IsDir() {
		return "", &fs.PathError{Op: "remove", Path: path, Err: syscall.EISDIR}
	}
	aside = randomPath(filepath.Dir(path), removedPrefix)
	return aside, move(path, aside, 0)
}

// displacing is held while displace may leave a name without its file.
var displacing sync.RWMutex

func displace(from, to string) error {
	if err := renameAtOnce(from, to); !mayBeOpen(err) {
		return err
	}
	displacing.Lock()
	defer displacing.Unlock()
	aside, err := moveAside(to)
	if err != nil {
		return rename(from, to) // it may be the source that is open
	}
	if err := rename(from, to); err != nil {
		return errors.Join(err, RenameNew(aside, to))
	}
	return patiently(func() error { return os.Remove(aside) })
}

// renameAtOnce goes through os.Root where it can, which asks NTFS to replace even an open file.
func renameAtOnce(from, to string) error {
	dir := filepath.Dir(to)
	source, err := filepath.Rel(dir, from)
	if err != nil || !filepath.IsLocal(source) {
		return os.Rename(from, to)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return root.Rename(source, filepath.Base(to))
}

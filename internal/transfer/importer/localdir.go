package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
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
		if dir := v.String(); dir != "" { // os.DirFS refuses an empty path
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
	return f, withErrorPath(name, err)
}

func (d pathDir) Lstat(name string) (fs.FileInfo, error) {
	info, err := os.Lstat(filepath.Join(string(d), name))
	return info, withErrorPath(name, err)
}

func (d pathDir) Readlink(name string) (string, error) {
	target, err := os.Readlink(filepath.Join(string(d), name))
	return target, withErrorPath(name, err)
}

// withErrorPath makes an error match the file system's own, which leave the directory out.
func withErrorPath(name string, err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		failed.Path = name
	}
	return err
}

// localName converts a path for im.local. It reports false if the path must be opened through im.from instead.
func (im *importer) localName(path string) (string, bool) {
	if im.local == nil {
		return "", false
	}
	_, err := filepath.Localize(strings.ToValidUTF8(path, "_"))
	return filepath.FromSlash(path), err == nil
}

// lstat describes the entry at a path, and follows a link only with FollowLinks.
func (im *importer) lstat(path string) (fs.FileInfo, error) {
	if im.o.FollowLinks {
		return im.statFollowing(path)
	}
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

// entriesPerRead is how many entries of a directory are read at a time. They are stored in
// the order of their names, so that the rows of neighbors are near each other and a
// listing reads few pages.
const entriesPerRead = 64 << 10

// listedEntry is a name in a directory, with what is known of it.
type listedEntry struct {
	name string
	stat localfs.Stat
	err  error // the error of its stat
}

// isSpecial reports whether the entry is of a kind that no tree has.
func (e *listedEntry) isSpecial() bool {
	return e.err == nil && e.stat.Mode&(fs.ModeNamedPipe|fs.ModeSocket|fs.ModeDevice) != 0
}

// list calls fn with a directory's entries, a few at a time so that a directory
// of any size takes bounded memory. It reports whether it could read all of it;
// the error ends the import.
func (im *importer) list(ctx context.Context, path string, fn func(*listedEntry) error) (whole bool, err error) {
	f, err := im.open(path)
	if err != nil {
		im.reportUnreadable(path, err)
		return false, nil
	}
	defer func() { _ = f.Close() }() // only read from
	for {
		var err error
		im.entries, err = readEntries(f, entriesPerRead, im.entries[:0])
		for i := range im.entries {
			im.follow(path, &im.entries[i])
			if err := fn(&im.entries[i]); err != nil {
				return false, err
			}
		}
		entries := im.entries
		if err != nil && err != io.EOF {
			im.reportUnreadable(path, err)
			return false, ctx.Err()
		}
		if err != nil || len(entries) == 0 {
			return true, ctx.Err()
		}
	}
}

// readEntries appends up to n entries, in the order of their names. It returns
// io.EOF, or none, at the end.
func readEntries(f fs.File, n int, entries []listedEntry) ([]listedEntry, error) {
	if dir, names, err := localfs.ReadNames(f, n); dir != nil {
		if !slices.IsSorted(names) {
			slices.Sort(names)
		}
		keepsCTime := len(names) > 0 && localfs.KeepsChangeTimes(dir)
		for _, name := range names {
			st, failed := localfs.StatIn(dir, name)
			st.KeepsCTime = keepsCTime
			entries = append(entries, listedEntry{name, st, failed})
		}
		return entries, err
	}
	dir, ok := f.(fs.ReadDirFile)
	if !ok {
		return entries, errors.New("its file system cannot list it")
	}
	found, err := dir.ReadDir(n)
	slices.SortFunc(found, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	for _, entry := range found {
		e := listedEntry{name: entry.Name()}
		info, failed := entry.Info()
		if e.err = failed; failed == nil {
			e.stat = localfs.StatOf(info)
		}
		entries = append(entries, e)
	}
	return entries, err
}

// open opens a file or directory. It does not block if the file was replaced since it
// was examined: opening a named pipe would block until it has a writer.
func (im *importer) open(path string) (fs.File, error) {
	name, ok := im.localName(path)
	if !ok {
		return im.from.Open(path)
	}
	openFile := im.local.OpenFile
	if followed := im.followedPath(path); followed != "" {
		openFile, name = os.OpenFile, followed
	}
	f, err := openFile(name, os.O_RDONLY|localfs.OpenNonblock, 0)
	if errors.Is(err, syscall.EAGAIN) { // a file that another program has a lease on
		return im.from.Open(path)
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}

// openKind opens a file or directory, and fails unless it has the given type.
func (im *importer) openKind(path string, kind fs.FileMode) (fs.File, fs.FileInfo, error) {
	f, err := im.open(path)
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil && system.ModeOf(info).Type() != kind {
		err = kindChangedError(info.Mode())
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
		if item.stat, err = im.statPath(item.path); err != nil {
			return nil, nil, err
		}
		if !item.stat.Mode.IsRegular() {
			return nil, nil, kindChangedError(item.stat.Mode)
		}
	}
}

func kindChangedError(mode fs.FileMode) error {
	return fmt.Errorf("has become a %s", localfs.KindOf(mode))
}

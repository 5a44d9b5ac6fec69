package exporter

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Guard looks for signs that an export would remove local files by mistake. Those have no history.
type Guard struct {
	transfer.Guards
	// Database is the path of the database, and Path is the path of what is exported, from the root.
	Database, Path string
	// Stored is the directory that is exported.
	Stored fs.FS
	// Imported has the time of the last import into each destination.
	Imported map[string]time.Time
	// OwnDirs are the local directories in which the database lives.
	OwnDirs []string
	// Owns reports whether a file is the database itself.
	Owns func(fs.FileInfo) bool
}

// check returns the objection that refuses an export into a local directory. g may be nil.
func (g *Guard) check(to string, o *Options) error {
	local := localfs.DirOf(to)
	if g == nil || local == "" {
		return nil // there is nothing to lose
	}
	if slices.Contains(g.OwnDirs, local) {
		return g.Object(status.CodeOwnDirectory, "%s holds the database itself, which deleting would remove", to)
	}
	selected := transfer.Selection{Exclude: o.Exclude, OneDevice: true, Owns: g.Owns}
	if g.AllowEmpty || !selected.Empties(g.Stored, os.DirFS(to), o.DeleteExcluded) {
		return nil
	}
	return g.ObjectToEmpty(g.Database+":"+transfer.StoredForm(g.Path), "a new database")
}

// isNewerThanImport reports whether a local file at a path of the export was modified after the last import
// of its directory. Without an import it is not. g may be nil.
func (g *Guard) isNewerThanImport(path string, info fs.FileInfo) bool {
	if g == nil {
		return false
	}
	var last time.Time
	for at := transfer.Join(g.Path, path); at != "."; {
		at = transfer.ParentOf(at)
		if g.Imported[at].After(last) {
			last = g.Imported[at]
		}
	}
	return !last.IsZero() && info.ModTime().After(last)
}

// The errors for local files that an export leaves alone, whatever its options say.
var (
	errOtherFileSystem    = errors.New("is on another file system; nothing in it is removed")
	errProtectedKeyFile   = errors.New("is a key file in use; not removed or overwritten")
	errProtectedDirectory = errors.New("is in use by the database; not removed")
	errLinkToDirectory    = errors.New("a symbolic link to a directory is in the way; remove it, or use the delete option")
)

// fileSystemID identifies a mounted file system.
type fileSystemID struct{ device, mount uint64 }

func fileSystemOf(dir *os.File) (fileSystemID, error) {
	info, err := dir.Stat()
	if err != nil {
		return fileSystemID{}, err
	}
	return fileSystemID{localfs.DeviceOf(info), system.MountOf(dir)}, nil
}

// topFileSystem returns the file system of the directory that is exported into.
func topFileSystem(top *os.Root) (fileSystemID, error) {
	dir, err := top.Open(".")
	if err != nil {
		return fileSystemID{}, err
	}
	defer func() { _ = dir.Close() }() // only read from
	return fileSystemOf(dir)
}

// protectedFiles are the local files that an export must not change, and the symbolic links that
// they were named by.
type protectedFiles []fs.FileInfo

func findProtected(paths []string) (files protectedFiles) {
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			files = append(files, info)
		}
		for ; path != filepath.Dir(path); path = filepath.Dir(path) {
			if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSymlink {
				files = append(files, info)
			}
		}
	}
	return files
}

func (s protectedFiles) has(info fs.FileInfo) bool {
	return slices.ContainsFunc(s, func(protected fs.FileInfo) bool { return os.SameFile(protected, info) })
}

// isLinkToOutsideDirectory reports whether the entry at a path is a link to a directory outside
// the export's.
func (ex *exporter) isLinkToOutsideDirectory(path string) bool {
	info, err := os.Stat(filepath.Join(ex.to, filepath.FromSlash(path)))
	if err != nil || !info.IsDir() {
		return false
	}
	top, err := os.OpenRoot(ex.to)
	if err != nil {
		return true
	}
	defer func() { _ = top.Close() }() // only read from
	_, err = top.Stat(path)
	return err != nil && !localfs.IsAbsent(err)
}

package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// LocalDestination returns the local path at which get stores a file called name. If local is a
// directory, the file goes into it; if local is "", into the working directory. Otherwise local is
// the file's path.
func LocalDestination(local, name string) (directory, file string, err error) {
	directory, file = filepath.Split(local)
	if info, err := os.Stat(local); local == "" || err == nil && info.IsDir() || strings.HasSuffix(local, string(filepath.Separator)) {
		directory, file = local, name
	}
	if err := system.CheckName(file); err != nil {
		return "", "", fmt.Errorf("%s: %w; give another as LOCAL", ui.Quote(file), err)
	}
	if !filepath.IsLocal(file) || strings.ContainsRune(file, filepath.Separator) {
		return "", "", fmt.Errorf("%s cannot be the name of a local file; give another as LOCAL", ui.Quote(file))
	}
	if directory == "" {
		directory = "."
	}
	return directory, file, nil
}

// contentFunc writes the bytes of a file. old reads the local file that is being replaced, or is
// nil.
type contentFunc func(to io.Writer, old io.ReaderAt) (int64, error)

// SaveLocal writes a local file under a temporary name, and then renames it. It first removes the
// temporary files that a killed get has left.
func SaveLocal(content contentFunc, b *ui.Bar, directory, name string, kept *attributes.File, replace bool) (err error) {
	root, err := os.OpenRoot(directory)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // nothing was written through it
	destination := filepath.Join(directory, name)
	old, err := root.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		old = nil
	case err != nil:
		return err
	case !system.IsRegular(old) && old.Mode().Type() != fs.ModeSymlink:
		return ui.About(ui.Quote(destination), errors.New("something that is not a file is in the way"))
	case !replace:
		return ui.About(ui.Quote(destination), errors.New("already exists; --replace overwrites it"))
	}
	if err := localfs.RemoveTemporaries(root); err != nil {
		return ui.About(ui.Quote(directory), err)
	}
	if old != nil && !system.IsRegular(old) {
		old = nil // a link has no permissions to take over
	}
	write := func(w io.Writer) (int64, error) {
		if old != nil {
			similar, err := localfs.OpenRegular(root, name, old)
			if err == nil { // without the old file to reuse, all content is fetched
				defer similar.Close()
				return content(w, similar)
			}
		}
		return content(w, nil)
	}
	if kept.Type == attributes.Symlink {
		return ui.About(ui.Quote(destination), localfs.SaveLink(root, name, kept, write))
	}
	return ui.About(ui.Quote(destination), localfs.Save(root, name, old, kept, func(w io.Writer) error {
		_, err := write(io.MultiWriter(w, b.Writer()))
		return err
	}))
}

// OpenLocalDirectory opens a directory so that nothing outside it can be reached
// through it.
func OpenLocalDirectory(path string) (*os.Root, error) {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		err = ui.About(path, errors.New("is not a directory; stardust put stores single files"))
	}
	if err != nil {
		return nil, err
	}
	return os.OpenRoot(path)
}

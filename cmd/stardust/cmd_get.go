package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

func newGetCommand(e *env) *cobra.Command {
	var at revisionFlag
	var replace, deleted bool
	var keep preserveSelection
	cmd := &cobra.Command{
		Use:   "get FILE PATH [LOCAL]",
		Short: "Copy one file out of the database",
		Long: `Copy the file PATH from the database to the local file LOCAL. If LOCAL is a
directory (the working directory by default), the file is saved there under its own
name. Use - for standard output.

The local file is written atomically. An existing file is overwritten only with
--replace. A symbolic link is recreated as a link; on standard output, its target is
printed.`,
		Example: `  stardust get notes.stardust essays/2026/draft.md
  stardust get notes.stardust todo.txt old-todo.txt --at 12`,
		Args:    requireArguments(2, 3),
		GroupID: groupTransfer,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			return e.Read(ctx, args[0], at.forPaths(args[1]), func(s *open.Session) (err error) {
				if deleted {
					if s, err = sessionForDeletedPath(ctx, e, s, args[1]); err != nil {
						return err
					}
				}
				return suggestDeleted(runGet(ctx, e, s, args[1], optionalArgument(args, 2), replace, &keep))
			})
		},
		ValidArgsFunction: complete(e, completeFile, completePath, completeLocal),
	}
	addAtFlag(cmd, &at)
	addPreserveFlag(cmd, &keep, "restore")
	cmd.Flags().BoolVar(&replace, "replace", false, "overwrite an existing local file")
	cmd.Flags().BoolVar(&deleted, "deleted", false, "if PATH no longer exists, copy its last version")
	return cmd
}

func runGet(ctx context.Context, e *env, s *open.Session, path, local string, replace bool, keep *preserveSelection) error {
	r, err := fileAt(s, path)
	if err != nil {
		return err
	}
	content := func(to io.Writer, old io.ReaderAt) (int64, error) {
		return core.Tree(s.Tree).WriteReusing(to, r.Digest, old)
	}
	if local == "-" {
		_, err := content(e.Out, nil)
		return err
	}
	directory, name, err := localDestination(local, localname.Unescape(r.Name))
	if err != nil {
		return err
	}
	if old, err := os.Lstat(filepath.Join(directory, name)); err == nil && (*core.DB)(s.DB).Owns(old) {
		return ui.About(ui.Quote(filepath.Join(directory, name)), errors.New("is the database, and is not overwritten"))
	}
	known, err := nodes.FileAttributes(s.Tree, r.Entity)
	if err != nil {
		return err
	}
	b := e.NewBar("get", r.Size)
	kept, omitted := keep.filterAttributes(&known)
	err = saveLocal(content, b, directory, name, kept, replace)
	b.Done(b.Count())
	if err == nil {
		keep.noticeOmitted(e, omitted, "--replace")
	}
	lost, ok := errors.AsType[*localfs.LostAttributesError](err)
	if ok {
		return ui.About(ui.Quote(filepath.Join(directory, name)), lost)
	}
	return ui.Stopped(ctx, err, "no local file was written")
}

// localDestination returns the local path at which get stores a file called name. If local is a
// directory, the file goes into it; if local is "", into the working directory. Otherwise local is
// the file's path.
func localDestination(local, name string) (directory, file string, err error) {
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

// fileAt returns the record of a file.
func fileAt(s *open.Session, path string) (stardust.Record, error) {
	path = cleanPath(path)
	r, err := resolvePath(s, path)
	if err == nil && isDirectory(r) {
		err = ui.About(absolutePath(path), errors.New("is a directory; stardust export copies what is in it"))
	}
	return r, err
}

// contentFunc writes the bytes of a file. old reads the local file that is being replaced, or is
// nil.
type contentFunc func(to io.Writer, old io.ReaderAt) (int64, error)

// saveLocal writes a local file under a temporary name, and then renames it. It first removes the
// temporary files that a killed get has left.
func saveLocal(content contentFunc, b *ui.Bar, directory, name string, kept *attributes.File, replace bool) (err error) {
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

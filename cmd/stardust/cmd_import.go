package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/transfer"
)

// importing holds the flags of import.
type importing struct {
	transferFlags
	delete     bool
	patterns   patterns
	exclude    []string // the patterns, for one directory
	skipCaches bool
	oneDevice  bool
	excluded   bool // removed, too
	allowEmpty bool
	dryRun     bool
	readAll    bool
	message    string
	tag        string
	preserve   preserve
}

func newImportCommand(e *env) *cobra.Command {
	var im importing
	cmd := &cobra.Command{
		Use:   "import FILE DIR [PATH]",
		Short: "Copy a local directory's files and directories into the database",
		Long: `Copy the contents of the local directory DIR into the database directory PATH (the
root by default). FILE and PATH are created if missing.

Content is stored only once. Files with unchanged content keep their revision;
others get a new version. Files whose size, times and inode match an earlier import
are not reread unless --read-all is given. Symbolic links are stored as links and
never followed; special files are skipped and reported. Failures are reported and do
not stop the import. To resume an interrupted import, run it again.

--delete makes PATH match DIR exactly: missing files are removed, renamed files are
moved, and the old state stays in the history. Patterns use gitignore syntax. The
last match wins, so --include can override an earlier exclusion.

Permissions, times and holes are always kept. --preserve can add owner, xattrs (user
extended attributes), hardlinks, and privileges (with xattrs, also the other
extended attributes, such as capabilities).`,
		Example: `  stardust import photos.stardust ~/Pictures
  stardust import work.stardust src projects/app --delete --exclude '*.o' --dry-run`,
		Args:    arguments(2, 3),
		GroupID: groupTransfer,
		RunE: func(cmd *cobra.Command, args []string) error {
			noteSecondSource(e, args[1], argument(args, 2))
			return im.run(cmd.Context(), e, args[0], args[1], cleanPath(argument(args, 2)))
		},
		ValidArgsFunction: complete(e, completeFile, completeLocal, completePath),
	}
	im.addFlags(cmd)
	im.addSelection(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&im.delete, "delete", false, "remove anything in PATH that is not in DIR")
	flags.BoolVar(&im.excluded, "delete-excluded", false, "like --delete, but also remove excluded files from PATH")
	flags.BoolVarP(&im.dryRun, "dry-run", "n", false, "print what would change without changing anything")
	flags.StringVarP(&im.message, "message", "m", "", "message for the import's revision in the history")
	flags.StringVar(&im.tag, "tag", "", "tag the import's revision with this name, if nothing failed")
	flags.BoolVar(&im.readAll, "read-all", false, "also read files that seem unchanged")
	return cmd
}

// noteSecondSource speaks up if PATH names a local directory besides DIR, as when both were
// meant to be imported.
func noteSecondSource(e *env, dir, path string) {
	source, err := os.Stat(dir)
	other, missing := os.Stat(path)
	if err != nil || missing != nil || !other.IsDir() || os.SameFile(source, other) || cleanPath(path) == "" {
		return
	}
	if full, err := filepath.Abs(dir); err == nil && filepath.Base(full) == filepath.Base(path) {
		return // it gets its own name
	}
	e.Notice("%s is where %s goes in the database; the local directory %s is not imported, since an import has one source",
		ui.Quote(absolute(cleanPath(path))), ui.Quote(dir), ui.Quote(path))
}

// addSelection adds the flags that select which files and metadata are imported.
func (im *importing) addSelection(cmd *cobra.Command) {
	im.patterns.addFlags(cmd)
	cmd.Flags().BoolVar(&im.skipCaches, "exclude-caches", false, "skip the contents of directories that have a CACHEDIR.TAG")
	cmd.Flags().BoolVarP(&im.oneDevice, "one-file-system", "x", false, "stay on DIR's file system")
	allowEmptyFlag(cmd, &im.allowEmpty, "DIR")
	preserveFlag(cmd, &im.preserve, "keep")
}

func (im *importing) run(ctx context.Context, e *env, file, from, into string) error {
	im.quiet = e.Quiet
	if err := im.check(); err != nil {
		return err
	}
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		return open.Failure(file, errIsDirectory)
	}
	root, err := openLocalDirectory(from)
	if err != nil {
		return err
	}
	defer root.Close()
	if im.exclude, err = im.patterns.under(from, into, nil); err != nil {
		return err
	}
	if im.dryRun {
		return im.plan(ctx, e, file, from, root, into)
	}
	err = e.Write(ctx, file, true, func(s *open.Session) error {
		source, err := filepath.Abs(from)
		if err != nil {
			return err
		}
		return inRun(ctx, s, &stardust.RunOptions{Command: "import", Sources: []string{source}, Destinations: []string{into}}, func(ctx context.Context, s *open.Session) error {
			entity, err := makeTarget(s, into, root)
			if err != nil {
				return err
			}
			return im.transfer(ctx, e, s, from, root, entity, into)
		})
	})
	return ui.Stopped(ctx, err, "run the same command again to continue")
}

// makeTarget returns the directory to import into. If it has to be made and the local one is not
// open to all, it gets the same permissions: they may be what keeps the files private.
func makeTarget(s *open.Session, path string, local *os.Root) (int64, error) {
	mode := transfer.PrivateMode(local.FS())
	if _, missing := s.Tree.Resolve(path); !isMissing(missing) || mode == 0 {
		return makeDirectories(s, path)
	}
	directory, name := splitPath(path)
	parent, err := makeDirectories(s, directory)
	if err != nil {
		return 0, err
	}
	made, err := s.Tree.Create(stardust.NewNode{Parent: parent, Name: name, File: &stardust.FileAttributes{HasMode: true, Mode: mode}})
	if err != nil {
		return makeDirectories(s, path) // another machine was first, or this says what is wrong
	}
	return made[0].Entity, nil
}

// plan is a dry run. If the database or the directory in it would have to be
// made, it uses an empty one instead.
func (im *importing) plan(ctx context.Context, e *env, file, from string, root *os.Root, into string) error {
	missing := false
	err := e.ReadOrNothing(ctx, file, func(s *open.Session) error {
		r, err := directoryAt(s, into)
		if missing = isMissing(err); err != nil {
			return err
		}
		return im.transfer(ctx, e, s, from, root, r.Entity, into)
	})
	if missing {
		err = e.ReadOrNothing(ctx, "", func(s *open.Session) error {
			return im.transfer(ctx, e, s, from, root, 0, into)
		})
	}
	return err
}

// transfer runs the import.
func (im *importing) transfer(ctx context.Context, e *env, s *open.Session, from string, root *os.Root, entity int64, into string) error {
	source := root.FS()
	if err := im.checkMounted(s, from, source, entity); err != nil {
		return err
	}
	b := e.NewBar("import", 0)
	scanned := scan(ctx, source, b)
	before, err := s.DB.Snapshot()
	if err != nil {
		return err
	}
	options := &stardust.ImportOptions{
		Workers: im.workers, Progress: im.progress(b), Problem: im.problem(b),
		Delete: im.delete, DeleteExcluded: im.excluded, Exclude: im.exclude, SkipCaches: im.skipCaches, OneFileSystem: im.oneDevice,
		ReadAll: im.readAll, DryRun: im.dryRun, Message: im.message, EndsRun: true,
		Change:   im.change(e, func(path string) string { return absolute(join(into, path)) }, im.dryRun),
		Preserve: stardust.Preserve(im.preserve),
	}
	if options.Source, err = filepath.Abs(from); err == nil {
		options.IndexDir = e.indexes
	}
	report, err := s.Tree.Import(ctx, source, entity, options)
	scanned()
	b.Done(report.Bytes)
	verb := "Imported"
	if im.dryRun {
		verb = "Would import"
	}
	switch {
	case err != nil || im.tag == "" || im.dryRun:
	case report.Failed > 0:
		e.Notice("revision %d is incomplete and was not tagged; stardust tag can tag it anyway", report.Revision)
	default:
		err = s.DB.SetTag(ctx, im.tag, report.Revision)
	}
	err = im.finish(ctx, e, verb, "into "+absolute(into), report, err)
	if !im.json && err == nil && !im.dryRun {
		as := ""
		if report.Revision == before.Revision() {
			as = ", as before"
		}
		e.Printf("Revision %d%s.\n", report.Revision, as)
	}
	return err
}

// checkMounted refuses to mirror a directory without files into one with some: after a few
// such imports and forgets the history would have nothing else.
func (im *importing) checkMounted(s *open.Session, from string, source fs.FS, entity int64) error {
	if !im.delete && !im.excluded || im.allowEmpty {
		return nil
	}
	target, err := directoryFS(s, entity)
	if err != nil {
		return err
	}
	m := mirroring{from: source, to: target, exclude: im.exclude, deleteExcluded: im.excluded, oneDevice: im.oneDevice}
	return m.check(s, from, "an unmounted disk")
}

// indexDir is where imports remember what they saw, or empty if there is no
// place.
func indexDir() string {
	caches, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(caches, "stardust", "imports")
}

// openLocalDirectory opens a directory so that nothing outside it can be reached
// through it.
func openLocalDirectory(path string) (*os.Root, error) {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		err = ui.About(path, errors.New("is not a directory; stardust put stores single files"))
	}
	if err != nil {
		return nil, err
	}
	return os.OpenRoot(path)
}

// scan counts the bytes for the bar, if it is shown, while the import goes on.
// The caller calls the function returned to end it and wait for it.
func scan(ctx context.Context, source fs.FS, b *ui.Bar) (end func()) {
	if !b.Visible() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		total := int64(0)
		// The import reports what cannot be read.
		_ = fs.WalkDir(source, ".", func(_ string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() {
				if info, err := entry.Info(); err == nil {
					total += info.Size()
					b.SetTotal(total)
				}
			}
			return ctx.Err()
		})
	})
	return func() {
		cancel()
		running.Wait()
	}
}

package stardust

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
	"github.com/stardustdb/stardust/internal/transfer/importer"
)

// ImportOptions are the options of [Tree.Import]. A nil pointer means the zero
// value.
type ImportOptions struct {
	// Workers is how many files are handled at once, at most 256 and one for every
	// 16 MiB of the memory budget; zero means one per processor.
	Workers int
	// Progress, if not nil, is called as the import advances, one call at a time.
	Progress func(Progress)
	// Problem, if not nil, is called for everything that is left out, one call at
	// a time.
	Problem func(Problem)
	// Change, if not nil, is called for everything that changed, one call at a
	// time.
	Change func(TransferChange)

	// Delete makes the directory of the tree equal to the file system. Entries that the
	// file system no longer has are removed at the end, except those that could not be
	// read or listed. A new file with the content of one that is gone is moved instead
	// of created; a file that became a directory, or the other way round, is replaced.
	Delete bool
	// Exclude lists gitignore patterns for paths that are neither imported nor removed.
	// The last matching pattern wins.
	Exclude []string
	// DeleteExcluded also removes paths that match Exclude from the tree. It implies
	// Delete.
	DeleteExcluded bool
	// Only, if not nil, limits the import to these slash-separated paths and everything
	// beneath them; "." means all. Everything else is left alone, and no index is used. A
	// path may name something that no longer exists.
	Only []string
	// SkipCaches skips the contents of directories with a CACHEDIR.TAG.
	SkipCaches bool
	// OneFileSystem skips the contents of directories on a different file system than
	// the top directory, where the operating system can tell.
	OneFileSystem bool

	// IndexDir is a directory, made if missing, for a file that remembers what the
	// import saw, so that the next one need not read files with unchanged size,
	// times and inode. The file is ignored if it is damaged or belongs to another
	// database, another history of it, or another source. Empty means none. It is
	// used only on Linux's file systems with real change times. That of an encrypted
	// database is encrypted with its key. Files of this kind in IndexDir are never imported.
	IndexDir string
	// Source identifies the imported source in the index, for example by a directory's
	// absolute path.
	Source string
	// ReadAll also reads files that are unchanged according to the index.
	ReadAll bool

	// Preserve selects additional file metadata to store. Metadata that is not selected
	// stays unchanged in the tree, with the exceptions in docs/reference/attributes.md.
	Preserve Preserve
	// OptionalXattrs reports extended attributes that cannot be read or kept as skipped, so that
	// they are no failure.
	OptionalXattrs bool

	// Message, if not empty, describes the import's last revision: a commit of its
	// own, which is made even if nothing changed.
	Message string

	// DryRun changes nothing, reads what the import would read, and reports what
	// it would do. It works on databases that are open for reading only.
	DryRun bool

	// JoinedArchives makes [Tree.ImportTar] read to the end of its input, and import
	// the archives that follow the first. Otherwise it stops at the first end marker.
	JoinedArchives bool
	// EndsRun says that the import is the last thing that a [DB.Run] does, which saves that
	// a commit of its own. Outside of one, an import is a run by itself.
	EndsRun bool
	// Host is the [RunOptions.Host] of the run that the import makes by itself.
	Host string
	// Series is the [RunOptions.Series] of that run.
	Series string
	// Time is the [RunOptions.Time] of that run.
	Time time.Time
	// Guards keep Delete from removing files by mistake. They do not look at the paths of Only.
	Guards Guards
}

// Import copies a file system's files and directories into a directory of the tree. It
// reads files in parallel, and many share one commit. If run again, it resumes where it
// stopped: content is not stored twice, files that have it already keep their revision,
// and files that differ get the new content.
//
// Entries that can't be read, or whose names the tree can't hold, are reported in
// TransferReport.Problems, and the import goes on; so are special files, leftovers of
// an interrupted export, and the database itself, under any name. Symbolic links are
// never followed: where the file system can read them (fs.ReadLinkFS) they are kept as
// docs/reference/attributes.md says, otherwise skipped and reported. A file that only grows while it
// is read is stored as it was when it was opened. One that changes otherwise
// is read again, up to three times; if it changed each time, it is stored as it
// was last read and also counts as failed. One that is removed meanwhile is skipped. Names
// that are not UTF-8 are escaped as docs/reference/attributes.md says, and exports restore them.
//
// The error says what ended an import: StatusCanceled when ctx ends, StatusIO
// with CodeNoSpace for a full disk, StatusConflict when writes are held or a guard refuses,
// StatusOutOfMemory when the memory budget has no room for a worker's upload,
// StatusInvalidArgument when the target is not a directory and StatusNotFound
// when it does not exist, StatusClosed. The report is valid then too, and what
// was committed stays.
func (v Tree) Import(ctx context.Context, from fs.FS, into int64, options *ImportOptions) (*TransferReport, error) {
	o := orZero(options)
	rules, err := transfer.NewRules(o.Exclude, importer.DirOf(from), o.Guards.OwnDirs)
	if err != nil {
		return new(TransferReport), withOp(opImport, err)
	}
	return v.runImport(ctx, into, &o, func(v Tree, inner *importer.Options, guard *importer.Guard) (*transfer.Report, error) {
		inner.Exclude = rules
		place, err := v.placeOf(into)
		if err == nil && guard != nil {
			err = guard.Check(from, place)
		}
		if err != nil {
			return nil, err
		}
		ctx, target, err := v.importTarget(o.run("import", place), into, &o, nil)
		if err != nil {
			return nil, err
		}
		return importer.Import(ctx, target, from, into, *inner)
	})
}

// importFunc is what differs between the kinds of import. The guard may be nil, and so may the report.
type importFunc func(Tree, *importer.Options, *importer.Guard) (*transfer.Report, error)

// runImport checks the options of an import, and runs it as a task of the database.
func (v Tree) runImport(ctx context.Context, into int64, o *ImportOptions, fn importFunc) (*TransferReport, error) {
	if err := cmp.Or(checkMessage(o.Message), v.db.beforeDecision(ctx), v.WithContext(ctx).checkTarget(into, o.DryRun)); err != nil {
		return new(TransferReport), withOp(opImport, err)
	}
	ctx, end, err := v.db.task(ctx)
	if err != nil {
		return new(TransferReport), withOp(opImport, err)
	}
	v = v.WithContext(ctx)
	common := transferOptions(v.db.engine().Payloads.Uploads(), o.Workers, o.Progress, o.Problem)
	common.DryRun, common.Change = o.DryRun, callback(o.Change, newTransferChange)
	index, cipher := v.index(o, into)
	inner := &importer.Options{
		Options: common,
		Delete:  o.Delete, DeleteExcluded: o.DeleteExcluded, SkipCaches: o.SkipCaches, OneDevice: o.OneFileSystem,
		Index: index, IndexDir: o.IndexDir, IndexCipher: cipher, Source: o.Source, ReadAll: o.ReadAll, Now: v.db.options.Now,
		Message: o.Message, Only: o.Only, Preserve: transfer.Preserve(o.Preserve), OptionalXattrs: o.OptionalXattrs,
	}
	var warnings []error
	var report *transfer.Report
	guard, err := v.importGuard(o, inner, &warnings)
	if err == nil {
		report, err = fn(v, inner, guard)
	}
	return newTransferReport(cmp.Or(report, new(transfer.Report)), warnings), withOp(opImport, end(err))
}

// run describes the run that an import to a place makes by itself.
func (o *ImportOptions) run(command, place string) RunOptions {
	run := RunOptions{Command: command, Host: o.Host, Series: o.Series, Time: o.Time, Destinations: []string{transfer.StoredForm(place)}}
	if o.Source != "" {
		run.Sources = []string{o.Source}
	}
	return run
}

// importTarget returns the target of an import into a directory, and the context of its run.
// ofFiles are the destinations that only get single files.
func (v Tree) importTarget(options RunOptions, into int64, o *ImportOptions, ofFiles []string) (context.Context, *engine.ImportTarget, error) {
	if o.DryRun {
		return v.context(), v.db.engine().NewImportTarget(into, nil, false), nil
	}
	ctx, run, isNew, err := v.db.joinRun(v.context(), options)
	if err != nil {
		return ctx, nil, err
	}
	target := v.db.engine().NewImportTarget(into, run, isNew || o.EndsRun)
	if o.Only == nil {
		run.AddsTo(func(path string) bool { return !o.Delete && !o.DeleteExcluded || slices.Contains(ofFiles, path) })
		target.Announces = slices.ContainsFunc(options.Destinations, v.isFilled)
	}
	return ctx, target, nil
}

// isFilled reports whether a path is that of a directory with something in it.
func (v Tree) isFilled(path string) bool {
	directory, err := v.Resolve(path)
	if err != nil {
		return false
	}
	for _, err := range v.Children(directory.Entity) {
		return err == nil
	}
	return false
}

// ImportTar copies the files, directories and symbolic links of a tar archive into a
// directory of the tree, in archive order, many per commit. Hard links become files of
// the same content, marked as linked; other kinds of entries are skipped and reported,
// and so are names that the tree can't hold or that lead out of the archive. Only the
// Progress, Problem, Change, Preserve, JoinedArchives and EndsRun options apply; without options,
// all metadata in the archive is kept. An entry "./" describes the directory itself.
//
// It returns the errors of [Tree.Import], and StatusIO if the reader fails, the
// archive is incomplete, or its sparse files exceed 1 TiB in all.
// The report is still valid, and entries imported before the
// error are kept.
func (v Tree) ImportTar(ctx context.Context, from io.Reader, into int64, options *ImportOptions) (*TransferReport, error) {
	o := ImportOptions{Preserve: PreserveAll()}
	if options != nil {
		o = *options
	}
	o.DryRun, o.Delete, o.DeleteExcluded, o.Message = false, false, false, ""
	return v.runImport(ctx, into, &o, func(v Tree, inner *importer.Options, _ *importer.Guard) (*transfer.Report, error) {
		place, err := v.placeOf(into)
		if err != nil {
			return nil, err
		}
		ctx, target, err := v.importTarget(o.run("untar", place), into, &o, nil)
		if err != nil {
			return nil, err
		}
		return importer.ReadTar(ctx, target, from, into, importer.TarOptions{Options: inner.Options, Preserve: inner.Preserve, Joined: o.JoinedArchives})
	})
}

// sumIndexName is the kind of [seal.Keys.Sum] that names an index.
const sumIndexName = 'i'

// index returns the path of the index for a source and a target, and its cipher if it has one.
func (v Tree) index(o *ImportOptions, into int64) (path string, cipher *seal.Cipher) {
	if o.IndexDir == "" || o.Only != nil {
		return "", nil
	}
	about := fmt.Appendf(nil, "%d %s", into, o.Source)
	which := sha256.Sum256(about)
	if keys := v.db.engine().Container.Keys(); keys != nil { // or the name would confirm a guess of the source
		which, cipher = [seal.SumSize]byte(keys.Sum(sumIndexName, about)), keys.Index
	}
	return filepath.Join(o.IndexDir, fileindex.Name(v.db.engine().Identity(), [8]byte(which[:]))), cipher
}

func (v Tree) checkTarget(into int64, dry bool) error {
	err := v.writable()
	if dry {
		err = v.enabled()
	}
	if err != nil {
		return err
	}
	if into == 0 {
		return nil
	}
	r, err := v.Get(into)
	if err == nil && r.Kind != KindDirectory {
		err = invalid("entity %d: is the file %s, not a directory", into, tree.Quote(r.Name))
	}
	return err
}

// ImportSource is a local file or directory, and where [Tree.ImportSources] puts it.
type ImportSource struct {
	// Local is its path. If that is a symbolic link, the link is followed.
	Local string
	// Path is its path in the tree. Missing directories are made.
	Path string
	// Levels is how many of the directories above Path get the metadata of those above Local.
	Levels int
	// Exclude lists gitignore patterns for this source. They follow [ImportOptions.Exclude].
	Exclude []string
	// Excluded leaves out the source itself, as a pattern would.
	Excluded bool
	// Under is the directory that [SourcesUnder] has put the source beneath, and otherwise empty. On
	// Windows, it lets the import choose whether Path has the source's drive in it.
	Under string
}

// SourceInto returns the source that puts a local directory's contents into a directory of the tree,
// or a local file under its name. It returns an *fs.PathError if that cannot be imported.
func SourceInto(directory, local string) (ImportSource, error) {
	source, err := importer.Into(directory, local)
	return ImportSource(source), err
}

// SourcesUnder returns the sources that put each local path beneath a directory of the tree, as tar
// does: /etc under /laptop becomes /laptop/etc. It returns StatusInvalidArgument if two would share
// a path. If none can be imported, the error wraps that of the first.
//
// On Windows, C:\Users under /pc becomes /pc/Users. If that overlaps the path of another drive's source,
// of this import or an earlier one, it becomes /pc/C/Users. A source stays where it was last imported.
// On Windows and macOS, it also keeps the letter case that the tree has, if the disk ignores case.
// So only [TransferReport.Destinations] has the final paths.
func SourcesUnder(directory string, locals ...string) (sources []ImportSource, _ error) {
	found, err := importer.Under(directory, locals)
	for _, source := range found {
		sources = append(sources, ImportSource(source))
	}
	return sources, err
}

// ImportSources is [Tree.Import] for local files and directories, as the command import makes it. All
// of them are one run. It also records the metadata of each source's own directory, even at the root.
//
// A source that is missing, or that a guard refuses for being empty, fails alone, and the tree keeps
// what it has there. If all do, that is the error. The paths of Only and of changes are those in the
// tree. Problems have local paths, which begin at the source if that is one directory.
//
// It returns the errors of Import and of [SourcesUnder]. The report is never nil.
func (v Tree) ImportSources(ctx context.Context, sources []ImportSource, options *ImportOptions) (*TransferReport, error) {
	o := orZero(options)
	given := make([]importer.Source, len(sources))
	for i := range sources {
		given[i] = importer.Source(sources[i])
	}
	if system.Windows || runtime.GOOS == "darwin" {
		given = importer.Respell(given, v.WithContext(ctx).FS())
	}
	past, err := v.WithContext(ctx).pastOfDrives(given, &o)
	if err != nil {
		return new(TransferReport), withOp(opImport, err)
	}
	layout := importer.LayOutDrives(given, past)
	from, err := importer.OpenSources(given, layout, o.Exclude, o.Guards.OwnDirs)
	if err != nil {
		return new(TransferReport), withOp(opImport, err)
	}
	defer from.Close()
	o.Source = cmp.Or(o.Source, from.IndexName())
	run := RunOptions{Command: "import", Host: o.Host, Series: o.Series, Time: o.Time}
	report, err := v.runImport(ctx, catalog.Root, &o, func(v Tree, inner *importer.Options, guard *importer.Guard) (*transfer.Report, error) {
		inner.Protected = append(inner.Protected, layout.Protected...)
		if guard != nil {
			if err := guard.CheckSources(from); err != nil {
				return nil, err
			}
		}
		run.Sources, run.Destinations = from.Run()
		ctx, target, err := v.importTarget(run, catalog.Root, &o, from.OfFiles())
		if err != nil {
			return nil, err
		}
		return importer.ImportSources(ctx, target, from, catalog.Root, *inner)
	})
	report.Destinations = run.Destinations
	return report, err
}

// pastOfDrives returns the earlier imports, if they may decide where sources go or what is removed.
func (v Tree) pastOfDrives(sources []importer.Source, o *ImportOptions) (past importer.Past, _ error) {
	deletes := (o.Delete || o.DeleteExcluded) && (o.Only == nil || slices.Contains(o.Only, "."))
	mayMove := slices.ContainsFunc(sources, func(s importer.Source) bool { return s.Under != "" })
	if !system.Windows || !deletes && !mayMove {
		return past, nil
	}
	var rows []tree.RunRow
	err := v.db.view(v.context(), catalog.Live, true, func(view *catalog.View) (err error) {
		rows, err = tree.RunRows(view)
		return err
	})
	slices.SortFunc(rows, func(a, b tree.RunRow) int { return cmp.Compare(b.Revision, a.Revision) })
	seen := make(map[string]bool) // most runs repeat another
	for _, row := range rows {
		key := strings.Join(slices.Concat(row.Sources, row.Destinations), "\x00")
		if !seen[key] {
			past.Runs = append(past.Runs, importer.PastRun{Sources: row.Sources, Destinations: row.Destinations})
		}
		seen[key] = true
	}
	past.Look = func(path string) (exists, isFile bool) {
		r, err := v.Resolve(path)
		return !errors.Is(err, StatusNotFound), err == nil && r.Kind == KindFile
	}
	return past, err
}

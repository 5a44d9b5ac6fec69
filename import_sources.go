package stardust

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/importer"
)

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
	layout := importer.PlaceDrives(given, past)
	from, err := importer.OpenSources(given, layout, o.Exclude, o.Guards.OwnDirs)
	if err != nil {
		return new(TransferReport), withOp(opImport, err)
	}
	defer from.Close()
	o.Source = cmp.Or(o.Source, from.IndexName())
	run := RunOptions{Command: "import", Host: o.Host, Series: o.Series, Time: o.Time}
	report, err := v.runImport(ctx, catalog.Root, &o, func(v Tree, inner *importer.Options, guard *importer.Guard) (*transfer.Report, error) {
		inner.Spared = append(inner.Spared, layout.Spared...)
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

package stardust

import (
	"cmp"
	"io/fs"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/exporter"
	"github.com/stardustdb/stardust/internal/transfer/importer"
)

// An import or export that deletes has guards, which look for signs of a mistake. These are the
// codes of their objections, which are errors of StatusConflict. See [Guards].
const (
	// CodeEmptySource: the source has no files and the target has some, as with an unmounted disk
	// or a mistyped database.
	CodeEmptySource = status.CodeEmptySource
	// CodeOtherHost: an import would remove a directory that another host imports into.
	CodeOtherHost = status.CodeOtherHost
	// CodeSharedDirectory: another host has imported into the same directory, or one above or
	// beneath it, since this one last deleted there.
	CodeSharedDirectory = status.CodeSharedDirectory
	// CodeUnfinishedRun: an export reads a directory whose last import was cut short. If this
	// guard refuses, the files are still written, but nothing is removed.
	CodeUnfinishedRun = status.CodeUnfinishedRun
	// CodeOwnDirectory: an export goes into the local bucket of its database. Nothing is removed
	// there even if this guard only warns.
	CodeOwnDirectory = status.CodeOwnDirectory
)

// Guards say what becomes of an import or export that would delete by mistake. With the zero value,
// each guard warns and the transfer goes on. New programs should set Refuse to [AllGuards].
type Guards struct {
	// Refuse lists the codes of the guards whose objection is the transfer's error.
	Refuse []string
	// Warning, if not nil, is called with each other objection before anything changes. Otherwise
	// that goes to the database's Logger. [TransferReport.Warnings] has it in either case.
	Warning func(error)
	// AllowEmpty says that an empty source is no mistake.
	AllowEmpty bool
	// SpareOtherHosts keeps the directories of which CodeOtherHost warns.
	SpareOtherHosts bool
	// OwnDirs are local directories in which the database lives, such as a bucket or a cache. They
	// are not imported, and not changed by an export. An export finds the file's buckets by itself.
	OwnDirs []string
}

// AllGuards returns the codes of all guards, for [Guards.Refuse].
func AllGuards() []string {
	return []string{CodeEmptySource, CodeOtherHost, CodeSharedDirectory, CodeUnfinishedRun, CodeOwnDirectory}
}

// guards returns those of a transfer, which append their warnings to a list.
func (v Tree) guards(op string, g *Guards, warnings *[]error) (transfer.Guards, error) {
	for _, code := range g.Refuse {
		if !slices.Contains(AllGuards(), code) {
			return transfer.Guards{}, invalid("Guards.Refuse: %q is not the code of a guard", code)
		}
	}
	warn := func(objection error) {
		*warnings = append(*warnings, objection)
		if g.Warning != nil {
			g.Warning(objection)
		} else {
			v.db.options.Logger.Warn("a deletion looks like a mistake; Guards.Refuse prevents it", "objection", objection)
		}
	}
	return transfer.Guards{Op: op, Refuse: g.Refuse, Warn: warn, AllowEmpty: g.AllowEmpty}, nil
}

// importGuard returns the guard of an import, or nil if it needs none.
func (v Tree) importGuard(o *ImportOptions, inner *importer.Options, warnings *[]error) (*importer.Guard, error) {
	guards, err := v.guards(opImport, &o.Guards, warnings)
	if err != nil || !o.Delete && !o.DeleteExcluded || o.Only != nil && !slices.Contains(o.Only, ".") {
		return nil, err
	}
	e, ctx := v.db.engine(), v.context()
	host, series := e.ImportIdentity(ctx, o.Host, o.Series)
	g := &importer.Guard{
		Guards: guards, Options: inner, SpareOthers: o.Guards.SpareOtherHosts,
		Host: host, Stored: v.directoryFS, Owns: v.db.Owns,
		Written: func(path string, after, upTo int64) bool { return e.HasFileWritten(ctx, path, after, upTo) },
	}
	g.Jobs, err = e.ImportJobs(ctx, host, series)
	if err != nil && (guards.Refuses(CodeOtherHost) || guards.Refuses(CodeSharedDirectory)) {
		return nil, err // a mere warning is no reason to miss a backup
	}
	return g, nil
}

// exportGuard returns the guard of an export from a pinned tree, or nil if it needs none.
func (v Tree) exportGuard(entity int64, o *ExportOptions, ownDirs []string, warnings *[]error) (*exporter.Guard, error) {
	guards, err := v.guards(opExport, &o.Guards, warnings)
	if err != nil || !o.Delete && !o.DeleteExcluded {
		return nil, err
	}
	place, err := v.placeOf(entity)
	stored := v.directoryFS(place)
	if err != nil || stored == nil {
		return nil, err
	}
	g := &exporter.Guard{
		Guards: guards, Database: cmp.Or(o.Source, v.db.engine().Container.Path()), Place: place,
		Stored: stored, OwnDirs: ownDirs, Owns: v.db.Owns, Imported: v.db.engine().ImportTimes(v.context()),
	}
	runs, _ := v.db.UnfinishedRuns(v.at) // damage is the export's to find
	for _, run := range runs {
		g.Unfinished = append(g.Unfinished, transfer.LocalForm(run.Destination))
	}
	return g, nil
}

// placeOf returns a node's path as transfers write it.
func (v Tree) placeOf(entity int64) (string, error) {
	names, err := v.Path(entity)
	return transfer.LocalForm(strings.Join(names, "/")), err
}

// directoryFS returns the directory at a place as a file system, or nil if there is none.
func (v Tree) directoryFS(place string) fs.FS {
	r, err := v.Resolve(transfer.StoredForm(place))
	if err != nil || r.Kind != KindDirectory {
		return nil
	}
	directory, _ := fs.Sub(v.FS(), localname.Escape(place)) // the tree has only valid paths
	return directory
}

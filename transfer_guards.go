package stardust

import (
	"cmp"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/exporter"
	"github.com/stardustdb/stardust/internal/transfer/importer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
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
	host, name := v.jobOf(o)
	g := &importer.Guard{
		Guards: guards, Options: inner, SpareOthers: o.Guards.SpareOtherHosts,
		Host: host, Stored: v.directoryFS, Written: v.written, Owns: v.db.Owns,
	}
	g.Jobs, err = v.importJobs(host, name)
	if err != nil && (guards.Refuses(CodeOtherHost) || guards.Refuses(CodeSharedDirectory)) {
		return nil, err // a mere warning is no reason to miss a backup
	}
	return g, nil
}

// importJobs returns a guard's Jobs. The series with the given name is this host's, on whatever machine it ran.
func (v Tree) importJobs(host, name string) (jobs []importer.Job, _ error) {
	add := func(job importer.Job, series, path string) {
		if name != "" && series == name {
			job.Host = host
		}
		job.Place = transfer.LocalForm(path)
		jobs = append(jobs, job)
	}
	all, err := v.db.Series(v.context(), nil)
	if err != nil {
		return nil, err
	}
	for _, s := range all {
		if !s.File {
			add(importer.Job{Host: s.Host, Newest: s.Newest, Series: true}, s.Name, s.Destination)
		}
	}
	err = v.db.view(v.context(), catalog.Live, true, func(view *catalog.View) error {
		imports, err := tree.LastImports(view)
		for _, one := range imports {
			add(importer.Job{Host: one.Host, Newest: one.Revision, Deletes: !one.Adds}, one.Series, one.Path)
		}
		return err
	})
	return jobs, err
}

// written is a guard's Written. Damage is the import's to find.
func (v Tree) written(place string, after, upTo int64) bool {
	top, err := v.Resolve(transfer.StoredForm(place))
	if err != nil {
		return false
	}
	for entry, err := range v.Walk(top.Entity) {
		if err == nil && entry.Record.Kind == KindFile && after < entry.Record.Revision && entry.Record.Revision <= upTo {
			return true
		}
	}
	return false
}

// jobOf returns the host and the series that an import records.
func (v Tree) jobOf(o *ImportOptions) (host, series string) {
	run := v.db.engine().Queue.RunOf(v.context())
	if run != nil {
		return run.Job()
	}
	own, _ := os.Hostname() // a run then records none
	return cmp.Or(o.Host, own), o.Series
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
		Stored: stored, OwnDirs: ownDirs, Owns: v.db.Owns, Imported: v.importTimes(),
	}
	runs, _ := v.db.UnfinishedRuns(v.at) // damage is the export's to find
	for _, run := range runs {
		g.Unfinished = append(g.Unfinished, transfer.LocalForm(run.Destination))
	}
	return g, nil
}

// importTimes returns a guard's Imported, as far as it can be read: damage is the export's to find.
func (v Tree) importTimes() map[string]time.Time {
	times := make(map[string]time.Time)
	_ = v.db.view(v.context(), catalog.Live, true, func(view *catalog.View) error {
		imports, err := tree.LastImports(view)
		for _, one := range imports {
			place := transfer.LocalForm(one.Path)
			at, _, _ := view.Time(one.Revision)
			if at.After(times[place]) {
				times[place] = at
			}
		}
		return err
	})
	return times
}

// ownDirs returns the given directories and the file's local buckets, as far as they exist.
func (v Tree) ownDirs(given []string) (dirs []string) {
	origin, _, _ := v.db.Replica().Origin(v.context()) // damage is the export's to find
	pushed, _ := v.db.engine().Container.Pushes()
	for _, place := range slices.Concat(given, pushed, []string{origin.URL}) {
		dir := localfs.DirOf(place)
		if dir != "" {
			dirs = append(dirs, dir)
		}
	}
	return dirs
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

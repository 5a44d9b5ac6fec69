package stardust

import (
	"cmp"
	"io/fs"
	"runtime"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/exporter"
	"github.com/stardustdb/stardust/internal/transfer/importer"
)

// Progress reports the progress of an import or export. Numbers only grow.
type Progress struct {
	Directories int64 // made, or there already
	Files       int64 // done, whatever the outcome was
	Bytes       int64 // of file content read or written so far
}

// Problem is a file or directory that an import or export left out.
type Problem struct {
	// Path is its slash-separated path. It may hold any bytes: print it with %q.
	Path string
	Err  error
	// Skipped reports that the entry is of an unsupported kind, such as a socket, or was
	// removed during an import; otherwise it failed.
	Skipped bool
}

// TransferReport says what an import or export did. Its Bytes leave out those of
// files that failed halfway.
type TransferReport struct {
	Progress
	Created   int64 // files made
	Updated   int64 // files given new content
	Unchanged int64 // files that had the content already
	Moved     int64 // files that an import found elsewhere, with their content
	Removed   int64 // files and directories
	Skipped   int64 // of an unsupported kind
	Failed    int64
	// Revision is the latest revision when an import ended, or the one that an export
	// read.
	Revision int64
	// OtherMetadata counts the files and directories that an export left with other
	// permissions, owners or times than the stored ones; see [ExportOptions.ReplaceMetadata].
	OtherMetadata int64
	// Excluded counts what patterns, SkipCaches and OneFileSystem left out. A directory counts once.
	Excluded int64
	// Omitted counts what an export wrote without metadata that is recorded.
	Omitted Omitted
	// Ownerless counts the files that an export was to give their owners, and that have none recorded.
	Ownerless int64
	// RemovedNewer counts the local files that an export removed, and that were modified after the last import
	// of their directory. No backup may have them: an import that is killed early leaves no trace.
	RemovedNewer int64
	// Problems are the first 1000 things that failed, and after them the first
	// 1000 that were skipped.
	Problems []Problem
	// Warnings are the objections of the [Guards] that did not refuse.
	Warnings []error
	// Destinations are the directories that [Tree.ImportSources] brought up to date.
	Destinations []string
}

// Omitted counts the files and directories that an export wrote without recorded metadata,
// because its [Preserve] did not select that.
type Omitted struct {
	Owners     int64 `json:"owners,omitempty"`     // recorded for another user or group than the process's
	Xattrs     int64 `json:"xattrs,omitempty"`     // with extended attributes of users
	HardLinks  int64 `json:"hardLinks,omitempty"`  // names that became files of their own
	Privileges int64 `json:"privileges,omitempty"` // with special bits, an access list, or other extended attributes of the system
}

// TransferAction is what an import or export did to a file or directory.
type TransferAction string

// The actions.
const (
	ActionCreated TransferAction = "created"
	ActionChanged TransferAction = "changed"
	ActionMoved   TransferAction = "moved"
	ActionRemoved TransferAction = "removed"
)

// TransferChange is something that an import or export did.
type TransferChange struct {
	Action TransferAction
	// Path is the slash-separated path relative to the root of the transfer; From is
	// the old path of a moved entry.
	Path, From string
	Directory  bool
}

func newTransferChange(c transfer.Change) TransferChange {
	return TransferChange{TransferAction(c.Action), c.Path, c.From, c.Directory}
}

// newProblem assigns a status to a refusal by the tree. A file's own error stays as it
// is.
func newProblem(p transfer.Problem) Problem {
	if tree.Refused(p.Err) {
		p.Err = asError(p.Err)
	}
	return Problem(p)
}

// Preserve selects the file metadata that an import stores and an export restores,
// beyond type, permissions and times; see docs/reference/attributes.md. Neither operation stops
// if the file system lacks this metadata or does not allow restoring it: an export
// reports what it could not restore and still writes the file.
//
// An export restores none of it by default, since a database may come from an untrusted
// source. It can claim any owners, links and, above all, privileges; the caller decides
// whether to accept them.
type Preserve struct {
	// Owner is the user and the group, by number and name. An export looks for the
	// names first and falls back to the numbers if the names do not exist.
	Owner bool
	// Xattrs are extended attributes of files and directories, at most 512 KiB per
	// file: those whose names begin with "user.", or all of them with Privileges. They
	// are supported on Linux.
	Xattrs bool
	// HardLinks records which files are hard links to each other. An export links those
	// that an import noted as such and that still have the same content and attributes.
	HardLinks bool
	// Privileges are the setuid, setgid and sticky bits, which imports always keep, and
	// with Xattrs also extended attributes of other kinds, such as capabilities and
	// access lists. Exports and archives have setuid and setgid only on a file whose
	// owner they have, too. They always have a directory's sticky bit, and where an access
	// list is left out, permissions that grant nobody more than it did.
	Privileges bool
}

// PreserveAll selects everything.
func PreserveAll() Preserve { return Preserve(transfer.PreserveAll()) }

// preserved converts p; nil selects everything.
func preserved(p *Preserve) transfer.Preserve {
	if p == nil {
		return transfer.PreserveAll()
	}
	return transfer.Preserve(*p)
}

// maxWorkers bounds how many files a transfer handles at a time.
const maxWorkers = 256

// transferOptions returns the options of a transfer with no more workers than a
// limit, the number of uploads that the memory budget has room for.
func transferOptions(limit int64, workers int, progress func(Progress), problem func(Problem)) transfer.Options {
	if workers <= 0 {
		workers = runtime.GOMAXPROCS(0)
	}
	return transfer.Options{
		Workers:  int(max(1, min(int64(workers), limit, maxWorkers))),
		Progress: callback(progress, func(p transfer.Progress) Progress { return Progress(p) }),
		Problem:  callback(problem, newProblem),
	}
}

func newTransferReport(r *transfer.Report, warnings []error) *TransferReport {
	report := &TransferReport{
		Progress: Progress(r.Progress), Warnings: warnings,
		Created: r.Created, Updated: r.Updated, Unchanged: r.Unchanged,
		Moved: r.Moved, Removed: r.Removed, Skipped: r.Skipped, Failed: r.Failed, Revision: r.Revision,
		OtherMetadata: r.OtherMetadata, Excluded: r.Excluded, Omitted: Omitted(r.Omitted), Ownerless: r.Ownerless,
		RemovedNewer: r.RemovedNewer,
	}
	for _, p := range r.Problems {
		report.Problems = append(report.Problems, newProblem(p))
	}
	return report
}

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
		Guards: guards, Options: inner, ProtectOthers: o.Guards.SpareOtherHosts,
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
		Guards: guards, Database: cmp.Or(o.Source, v.db.engine().Container.Path()), Path: place,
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

package stardust

import (
	"runtime"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/transfer"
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

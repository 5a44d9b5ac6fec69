package stardust

import (
	"runtime"

	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/tree"
)

// Progress says how far an import or export has come. Numbers only grow.
type Progress struct {
	Directories int64 // made, or there already
	Files       int64 // done, whatever the outcome was
	Bytes       int64 // of file content read or written so far
}

// Problem is a file or directory that an import or export left out.
type Problem struct {
	// Path is where it lies, names divided by "/". It may hold any bytes:
	// print it with %q.
	Path string
	Err  error
	// Skipped says that its kind is never taken, such as a socket; otherwise it
	// failed.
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
	Skipped   int64 // of a kind that is never taken
	Failed    int64
	// Revision is the last one when an import ended, or the one that an export
	// read.
	Revision int64
	// Problems are the first 1000 things that failed, and after them the first
	// 1000 that were skipped.
	Problems []Problem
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
	// Path is where it lies beneath what was transferred, names divided by "/";
	// From is where a moved one was.
	Path, From string
	Directory  bool
}

func newTransferChange(c transfer.Change) TransferChange {
	return TransferChange{TransferAction(c.Action), c.Path, c.From, c.Directory}
}

// newProblem gives what the tree refused its status. A file's own error stays as it is.
func newProblem(p transfer.Problem) Problem {
	if tree.Refused(p.Err) {
		p.Err = asError(p.Err)
	}
	return Problem(p)
}

// Preserve selects what an import keeps, and an export restores, of files besides
// their type, permissions and times; see docs/attributes.md. A file system that
// lacks these, or does not let an export restore them, ends neither: an export
// reports what it could not restore of a file, which is in its place all the same.
//
// An export restores none of it by default, since a database may come from a
// stranger: owners, links and above all privileges are theirs to claim, and yours
// to accept.
type Preserve struct {
	// Owner is the user and the group, by number and name. An export looks for the
	// names first and takes the numbers where there are none of them.
	Owner bool
	// Xattrs are extended attributes of files and directories, at most 512 KiB of
	// a file: those whose names begin with "user.", and with Privileges all. They
	// are known on Linux.
	Xattrs bool
	// HardLinks says which files are names of the same one. An export links those
	// that an import noted as such and that still have the same content.
	HardLinks bool
	// Privileges are extended attributes of other kinds, such as capabilities and
	// access lists, and the setuid, setgid and sticky bits, which imports always
	// keep. An export restores setuid and setgid only on a file whose owner it
	// restored, too.
	Privileges bool
}

// PreserveAll selects everything.
func PreserveAll() Preserve { return Preserve(transfer.PreserveAll()) }

// preserved returns a selection; nil is everything.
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

func newTransferReport(r *transfer.Report) *TransferReport {
	report := &TransferReport{
		Progress: Progress(r.Progress),
		Created:  r.Created, Updated: r.Updated, Unchanged: r.Unchanged,
		Moved: r.Moved, Removed: r.Removed, Skipped: r.Skipped, Failed: r.Failed, Revision: r.Revision,
	}
	for _, p := range r.Problems {
		report.Problems = append(report.Problems, newProblem(p))
	}
	return report
}

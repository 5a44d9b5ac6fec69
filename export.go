package stardust

import (
	"cmp"
	"context"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/tree"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/exporter"
)

// ExportOptions are the options of [Tree.Export]. A nil pointer means the zero
// value.
type ExportOptions struct {
	// Workers is how many files are handled at once, at most 256 and one for every
	// 16 MiB of the memory budget; zero means one per processor.
	Workers int
	// Progress, if not nil, is called as the export advances, one call at a time.
	Progress func(Progress)
	// Problem, if not nil, is called for everything that is left out, one call at
	// a time.
	Problem func(Problem)
	// Replace overwrites files that have other content.
	Replace bool
	// ReplaceMetadata gives files and directories that exist their stored permissions and
	// times, and the owners and extended attributes that Preserve selects. It removes access lists,
	// capabilities and setuid bits that are not stored. A file with other content still needs Replace.
	ReplaceMetadata bool
	// Change, if not nil, is called for every change, one call at a time.
	Change func(TransferChange)
	// Delete makes the directory equal to the tree: local files and directories that
	// the tree does not have are removed at the end, and those of another kind are
	// replaced. It implies Replace. If the database is in the directory, it is kept,
	// and so are the files beside it whose names continue its name with "." or "-".
	// If a file or directory cannot be exported, nothing is removed at the end. Nor is
	// anything removed from another file system that is mounted beneath the directory.
	Delete bool
	// Exclude lists gitignore patterns for paths that are neither exported nor removed.
	// The last matching pattern wins.
	Exclude []string
	// DeleteExcluded also removes paths that match Exclude. It implies Delete.
	DeleteExcluded bool
	// KeyFiles are the paths of local files that are neither removed nor overwritten,
	// such as the one with the passphrase. A directory among them is not removed.
	KeyFiles []string
	// DryRun changes nothing and reports what the export would do.
	DryRun bool
	// Sparse turns zeros into holes in every file, not only in those whose
	// attributes say that they had some.
	Sparse bool
	// Preserve selects additional metadata to restore. It applies to files that the
	// export writes and, with Replace, to files whose content is already up to date.
	Preserve Preserve
	// NumericOwners restores owners by their recorded numbers, and not by what their names
	// mean on this system, which may be a rescue system.
	NumericOwners bool
	// Guards keep Delete from removing files by mistake.
	Guards Guards
	// Source names the database in their objections; empty means its path.
	Source string
}

// Export copies a file or directory of the tree, with everything beneath it, to a
// directory of the operating system, which is made when it is missing. A directory's
// children land in it; a file lands in it under its own name. It writes files in
// parallel, each without a name or under a temporary one first, so that a file is there whole or not at
// all; temporary files of an export that was killed are removed. If run again, it
// resumes where it stopped: files that have the content already are left alone; files
// with other content are reported, or overwritten if ExportOptions.Replace is set, and
// then keep their permissions, as do directories that exist, unless ReplaceMetadata is
// set. Symbolic links become links again. A link in the way of a file is removed with Replace; one in the way of a
// directory, or that leads to a directory outside, only with Delete.
//
// Where the disk takes two names for one, as by ignoring case, the later one is reported
// and not written.
//
// Nothing is ever written outside the directory, whatever names and symbolic links
// there are. Entries that the target can't hold, and payloads that are damaged, are
// reported in TransferReport.Problems, and the export goes on. The error says what
// ended it: StatusCanceled when ctx ends, StatusNotFound for a missing entity, StatusIO
// when the directory can't be used, StatusConflict when a guard refuses. The report is valid then too.
//
// A partial file reads what it lacks from its bucket by packs, with up to 96 MiB of memory beside the budget.
func (v Tree) Export(ctx context.Context, entity int64, to string, options *ExportOptions) (*TransferReport, error) {
	if err := v.enabled(); err != nil {
		return new(TransferReport), withOp(opExport, err)
	}
	inner, end, err := v.db.task(ctx)
	if err != nil {
		return new(TransferReport), withOp(opExport, err)
	}
	report := new(TransferReport)
	pinned, unpin, err := v.WithContext(inner).Pin()
	defer unpin()
	if err == nil && entity != catalog.Root {
		_, err = pinned.Get(entity) // before anything is made
	}
	if err == nil {
		report, err = pinned.export(entity, to, orZero(options))
	}
	return report, withOp(opExport, end(err))
}

// export is Export from a pinned tree.
func (v Tree) export(entity int64, to string, o ExportOptions) (*TransferReport, error) {
	var warnings []error
	ownDirs := v.db.engine().OwnDirectories(v.context(), o.Guards.OwnDirs)
	rules, errRules := transfer.NewRules(o.Exclude, to, ownDirs)
	guard, errGuard := v.exportGuard(entity, &o, ownDirs, &warnings)
	if err := cmp.Or(errRules, errGuard); err != nil {
		return new(TransferReport), err
	}
	common := transferOptions(v.db.engine().Payloads.Uploads(), o.Workers, o.Progress, o.Problem)
	common.DryRun, common.Change = o.DryRun, callback(o.Change, newTransferChange)
	source := v.newExportSource()
	defer source.Close()
	report, err := exporter.Export(v.context(), source, entity, to, exporter.Options{
		Options: common, Replace: o.Replace, ReplaceMetadata: o.ReplaceMetadata, Delete: o.Delete, Sparse: o.Sparse,
		Exclude: rules, DeleteExcluded: o.DeleteExcluded, Protected: slices.Concat(o.KeyFiles, ownDirs), Guard: guard,
		Preserve: transfer.Preserve(o.Preserve), NumericOwners: o.NumericOwners, Expect: source.Expect(),
	})
	report.Revision = v.at
	return newTransferReport(report, warnings), err
}

// ExportTar writes a file or directory of the tree, with everything beneath it, as a
// tar archive in PAX format, with the permissions and times that are kept. A
// directory's children are at the top of the archive. A nil preserve writes all other
// stored metadata too; whoever unpacks the archive decides how much of it to apply.
//
// It returns StatusNotFound for a missing entity, StatusCanceled when ctx ends,
// StatusEvaluationFailed when a payload is damaged, and the writer's error as it is.
// After an error the archive is incomplete.
func (v Tree) ExportTar(ctx context.Context, entity int64, to io.Writer, preserve *Preserve) error {
	if err := v.enabled(); err != nil {
		return withOp(opExport, err)
	}
	inner, end, err := v.db.task(ctx)
	if err != nil {
		return withOp(opExport, err)
	}
	pinned, unpin, err := v.WithContext(inner).Pin()
	defer unpin()
	if err == nil {
		source := pinned.newExportSource()
		err = exporter.WriteTar(inner, source, entity, to, preserved(preserve), source.Expect())
		source.Close()
	}
	return withOp(opExport, end(err))
}

// Prefetch reads payloads that only the file's bucket has into memory, with few requests. It stops at an
// eighth of the memory budget, and returns how many to read before calling it for the rest. Unknown digests
// are skipped, and errors are left to the reads. It is safe for concurrent use.
func (v Tree) Prefetch(digests []Digest) int {
	ctx, end, err := v.db.task(v.context())
	if err != nil {
		return len(digests)
	}
	defer func() { _ = end(nil) }()
	return v.db.engine().Payloads.Prefetch(ctx, digests)
}

// WriteReusing writes a payload, and returns how many bytes that was. A file that leaves its content to a
// bucket fetches only the chunks that old lacks, which is a similar local file or nil. Each chunk is verified.
// It returns the errors of [Tree.Open] and [Reader.WriteTo], and is safe for concurrent use.
func (v Tree) WriteReusing(to io.Writer, digest Digest, old io.ReaderAt) (done int64, err error) {
	if err := v.enabled(); err != nil {
		return 0, withOp(opExport, err)
	}
	done, err = v.db.engine().WriteReusing(v.context(), to, digest, old)
	if err != nil {
		return done, withOp(opExport, err)
	}
	rest, err := v.writeFrom(to, digest, done)
	return done + rest, err
}

// writeFrom writes a payload from an offset on.
func (v Tree) writeFrom(to io.Writer, digest Digest, offset int64) (int64, error) {
	stream, err := v.Open(digest)
	if err != nil {
		return 0, err
	}
	defer stream.Close()
	if _, err := stream.Seek(offset, io.SeekStart); err != nil {
		return 0, err
	}
	return stream.WriteTo(to)
}

// newExportSource returns the source of one export from a pinned tree. The caller closes the source.
func (v Tree) newExportSource() *engine.ExportSource {
	return v.db.engine().NewExportSource(v.context(), exportedTree{v})
}

// exportedTree implements [engine.ExportedTree].
type exportedTree struct{ pinned Tree }

func (t exportedTree) Read(fn func(*catalog.View) error) error { return t.pinned.read(fn) }

func (t exportedTree) Walk(entity int64) iter.Seq2[tree.Step, error] {
	return func(yield func(tree.Step, error) bool) {
		for step, err := range t.pinned.walk(entity) {
			if !yield(step, withOp(opWalk, err)) {
				return
			}
		}
	}
}

func (t exportedTree) Names(ctx context.Context, directory int64) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for r, err := range t.pinned.WithContext(ctx).Children(directory) {
			if !yield(r.Name, err) {
				return
			}
		}
	}
}

func (t exportedTree) RevisionTime(revision int64) (time.Time, error) {
	return t.pinned.db.RevisionTime(revision)
}

func (t exportedTree) WriteFrom(to io.Writer, digest Digest, offset int64) (int64, error) {
	return t.pinned.writeFrom(to, digest, offset)
}

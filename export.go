package stardust

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"time"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/payload"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/tree"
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
	// times, and the owners and extended attributes that Preserve selects. A file with other content still needs Replace.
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
// when the directory can't be used. The report is valid then too.
func (v Tree) Export(ctx context.Context, entity int64, to string, options *ExportOptions) (*TransferReport, error) {
	o := orZero(options)
	rules, err := newRules(o.Exclude)
	if err == nil {
		err = v.enabled()
	}
	if err != nil {
		return new(TransferReport), withOp(opExport, err)
	}
	inner, end, err := v.db.task(ctx)
	if err != nil {
		return new(TransferReport), withOp(opExport, err)
	}
	report := new(transfer.Report)
	pinned, err := v.WithContext(inner).pin()
	if err == nil && entity != catalog.Root {
		_, err = pinned.Get(entity) // before anything is made
	}
	common := transferOptions(v.db.engine.Payloads.Uploads(), o.Workers, o.Progress, o.Problem)
	common.DryRun, common.Change = o.DryRun, callback(o.Change, newTransferChange)
	if err == nil {
		defer v.db.engine.Pin(pinned.at)()
		report, err = transfer.Export(inner, exportSource{pinned}, entity, to, transfer.ExportOptions{
			Options: common, Replace: o.Replace, ReplaceMetadata: o.ReplaceMetadata, Delete: o.Delete, Sparse: o.Sparse,
			Exclude: rules, DeleteExcluded: o.DeleteExcluded, Spare: o.KeyFiles,
			Preserve: transfer.Preserve(o.Preserve), NumericOwners: o.NumericOwners,
		})
		report.Revision = pinned.at
	}
	return newTransferReport(report), withOp(opExport, end(err))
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
	pinned, err := v.WithContext(inner).pin()
	if err == nil {
		defer v.db.engine.Pin(pinned.at)()
		err = transfer.WriteTar(inner, exportSource{pinned}, entity, to, preserved(preserve))
	}
	return withOp(opExport, end(err))
}

// exportSource is what an export reads: the tree at one revision.
type exportSource struct{ tree Tree }

// describedAtOnce is how many nodes of an export get their attributes and their chunks from one read
// transaction, which costs more than its queries.
const describedAtOnce = 64

func (s exportSource) Walk(entity int64) iter.Seq2[transfer.Node, error] {
	return func(yield func(transfer.Node, error) bool) {
		var steps []tree.Step
		for step, err := range s.tree.walk(entity) {
			if err != nil || len(steps) == describedAtOnce {
				if !s.describe(steps, yield) {
					return
				}
				steps = steps[:0]
			}
			if err == nil {
				steps = append(steps, step)
			} else if !yield(transfer.Node{Path: step.Path}, lostIfDamaged(withOp(opWalk, err))) {
				return
			}
		}
		s.describe(steps, yield)
	}
}

// describe yields nodes with their attributes, and reports whether more are wanted. The hint of a
// file of one chunk is that chunk's row.
func (s exportSource) describe(steps []tree.Step, yield func(transfer.Node, error) bool) bool {
	nodes, payloads := make([]transfer.Node, len(steps)), make([]int64, len(steps))
	for i, step := range steps {
		n := step.Node
		nodes[i] = transfer.Node{
			Path: step.Path, Entity: n.Entity, Revision: n.Revision, Name: n.Name,
			File: n.File, Size: n.Size, Digest: n.Digest,
		}
		payloads[i] = n.Payload
	}
	failed := s.tree.read(func(view *catalog.View) error {
		chunks, err := view.OnlyChunks(payloads)
		for i := 0; err == nil && i < len(nodes); i++ {
			if chunks[i].ID != 0 && chunks[i].Digest == nodes[i].Digest {
				nodes[i].Hint = &chunks[i]
			}
			if nodes[i].Entity != catalog.Root {
				nodes[i].Attributes, err = keptFile(view, nodes[i].Entity)
			}
		}
		return err
	})
	for _, node := range nodes {
		var err error
		if failed != nil { // it may concern only one
			node.Attributes, err = s.tree.fileAttributes(node.Entity)
		}
		if !yield(node, lostIfDamaged(err)) {
			return false
		}
	}
	return true
}

func lostIfDamaged(err error) error {
	if errors.Is(err, StatusEvaluationFailed) || payload.IsDamage(err) {
		return &transfer.LostError{Err: err}
	}
	return err
}

// Names yields the names in a directory.
func (s exportSource) Names(ctx context.Context, directory int64) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for r, err := range s.tree.WithContext(ctx).Children(directory) {
			if !yield(r.Name, err) {
				return
			}
		}
	}
}

func (s exportSource) Committed(n *transfer.Node) (time.Time, error) {
	at, err := s.tree.db.RevisionTime(n.Revision)
	if errors.Is(err, StatusNotFound) { // its transaction is forgotten or lost
		return time.Unix(0, 0), nil
	}
	return at, err
}

// Owns reports whether a file is the database itself.
func (s exportSource) Owns(info fs.FileInfo) bool { return s.tree.db.Owns(info) }

func (s exportSource) WriteContent(n *transfer.Node, to io.Writer) error {
	if c, ok := n.Hint.(*catalog.Chunk); ok && s.tree.context().Err() == nil {
		if written, err := s.tree.db.engine.Payloads.WriteSmall(c, to); written {
			return err
		}
	}
	stream, err := s.tree.Open(n.Digest)
	if err == nil {
		_, err = stream.WriteTo(to)
		_ = stream.Close() // always nil
	}
	if errors.Is(err, StatusClosed) {
		err = &transfer.EndError{Err: err}
	}
	return err
}

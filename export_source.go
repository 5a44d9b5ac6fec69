package stardust

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/transfer/exporter"
)

// exportSource is what an export reads: the tree at one revision.
type exportSource struct {
	tree Tree
	plan *payload.Plan // nil if the file has all content
	// unplanned is held for a read with a plan of its own, since each takes memory.
	unplanned *sync.Mutex
}

// newExportSource returns the source of one export. The caller closes its plan.
func newExportSource(v Tree) exportSource {
	return exportSource{v, v.db.engine().Payloads.NewPlan(v.context()), new(sync.Mutex)}
}

// expect returns the function that adds files to the plan, if there is one.
func (s exportSource) expect() exporter.ExpectFunc {
	if s.plan == nil {
		return nil
	}
	return func(files []*exporter.Node) {
		var present, reads []*payload.PlannedRead
		for _, file := range files {
			only, _ := file.Hint.(*catalog.Chunk)
			if only != nil && only.Local() {
				continue
			}
			read := s.plan.NewRead(file.Digest, only, payload.Destination{Old: file.Old, New: file.New, Present: file.Present})
			if file.Present {
				present = append(present, read)
			} else {
				reads = append(reads, read)
				file.Coming = read
			}
		}
		s.plan.Add(append(present, reads...))
	}
}

// describedAtOnce is how many nodes of an export get their attributes and their chunks from one read
// transaction, which costs more than its queries.
const describedAtOnce = 64

func (s exportSource) Walk(entity int64) iter.Seq2[exporter.Node, error] {
	return func(yield func(exporter.Node, error) bool) {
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
			} else if !yield(exporter.Node{Path: step.Path}, lostIfDamaged(withOp(opWalk, err))) {
				return
			}
		}
		s.describe(steps, yield)
	}
}

// describe yields nodes with their attributes, and reports whether more are wanted. The hint of a
// file of one chunk is that chunk's row.
func (s exportSource) describe(steps []tree.Step, yield func(exporter.Node, error) bool) bool {
	nodes, payloads := make([]exporter.Node, len(steps)), make([]int64, len(steps))
	for i, step := range steps {
		n := step.Node
		nodes[i] = exporter.Node{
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
			nodes[i].Attributes, err = keptFile(view, nodes[i].Entity)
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
		return &exporter.LostError{Err: err}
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

func (s exportSource) Committed(n *exporter.Node) (time.Time, error) {
	at, err := s.tree.db.RevisionTime(n.Revision)
	if errors.Is(err, StatusNotFound) { // its transaction is forgotten or lost
		return time.Unix(0, 0), nil
	}
	return at, err
}

// Owns reports whether a file is the database itself.
func (s exportSource) Owns(info fs.FileInfo) bool { return s.tree.db.Owns(info) }

func (s exportSource) WriteContent(n *exporter.Node, to io.Writer) error {
	err := s.writeContent(n, to)
	if errors.Is(err, StatusClosed) {
		err = &exporter.EndError{Err: err}
	}
	return err
}

func (s exportSource) writeContent(n *exporter.Node, to io.Writer) (err error) {
	if n.Present && n.Old != nil { // it only seemed to be there
		s.unplanned.Lock()
		defer s.unplanned.Unlock()
		_, err = s.tree.WriteReusing(to, n.Digest, n.Old)
		return err
	}
	var done int64 // bytes
	read, isPlanned := n.Coming.(*payload.PlannedRead)
	if isPlanned {
		done, err = read.WriteTo(to)
		if err != nil || done == n.Size {
			return err
		}
	}
	c, ok := n.Hint.(*catalog.Chunk)
	if ok && s.tree.context().Err() == nil {
		written, err := s.tree.db.engine().Payloads.WriteSmall(c, to)
		if written {
			return err
		}
	}
	_, err = s.tree.writeFrom(to, n.Digest, done)
	return err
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
	var plan *payload.Plan
	if old != nil {
		plan = v.db.engine().Payloads.NewPlan(v.context())
	}
	if plan != nil {
		defer plan.Close()
		read := plan.NewRead(digest, nil, payload.Destination{Old: old})
		plan.Add([]*payload.PlannedRead{read})
		done, err = read.WriteTo(to)
	}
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

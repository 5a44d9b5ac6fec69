package engine

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/storage/digest"

	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/transfer/exporter"
)

// ExportedTree is the tree at the pinned revision that an export reads. The errors of all methods
// but Read have a [status.Status]. The methods may be called concurrently.
type ExportedTree interface {
	// Read runs queries on one snapshot of the revision.
	Read(fn func(*catalog.View) error) error
	// Walk yields a node and everything beneath it, a directory before its children.
	Walk(entity int64) iter.Seq2[tree.Step, error]
	// Names yields the names in a directory.
	Names(ctx context.Context, directory int64) iter.Seq2[string, error]
	// RevisionTime returns when a revision was committed.
	RevisionTime(revision int64) (time.Time, error)
	// WriteFrom writes a payload from an offset on, and returns how many bytes it wrote.
	WriteFrom(to io.Writer, payload digest.Digest, offset int64) (int64, error)
}

// ExportSource implements [exporter.Source]. Its methods may be called concurrently.
type ExportSource struct {
	ctx    context.Context //nolint:containedctx // that of the one export
	engine *Engine
	tree   ExportedTree
	plan   *payload.Plan // nil if the file has all content
	// unplanned is held during a read with a plan of its own, since each plan takes memory.
	unplanned sync.Mutex
}

// NewExportSource returns the source of one export, which ends with ctx. The caller closes the source.
func (e *Engine) NewExportSource(ctx context.Context, from ExportedTree) *ExportSource {
	return &ExportSource{ctx: ctx, engine: e, tree: from, plan: e.Payloads.NewPlan(ctx)}
}

// Close frees the memory of the content that was fetched ahead.
func (s *ExportSource) Close() { s.plan.Close() }

// Expect returns the function that adds files to the plan, if there is one.
func (s *ExportSource) Expect() exporter.ExpectFunc {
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

// Walk implements [exporter.Source].
func (s *ExportSource) Walk(entity int64) iter.Seq2[exporter.Node, error] {
	return func(yield func(exporter.Node, error) bool) {
		var steps []tree.Step
		for step, err := range s.tree.Walk(entity) {
			if err != nil || len(steps) == describedAtOnce {
				if !s.describe(steps, yield) {
					return
				}
				steps = steps[:0]
			}
			if err == nil {
				steps = append(steps, step)
			} else if !yield(exporter.Node{Path: step.Path}, lostIfDamaged(err)) {
				return
			}
		}
		s.describe(steps, yield)
	}
}

// describe yields nodes with their attributes, and reports whether more are wanted. The hint of a
// file of one chunk is that chunk's row.
func (s *ExportSource) describe(steps []tree.Step, yield func(exporter.Node, error) bool) bool {
	nodes, payloads := make([]exporter.Node, len(steps)), make([]int64, len(steps))
	for i, step := range steps {
		n := step.Node
		nodes[i] = exporter.Node{
			Path: step.Path, Entity: n.Entity, Revision: n.Revision, Name: n.Name,
			File: n.File, Size: n.Size, Digest: n.Digest,
		}
		payloads[i] = n.Payload
	}
	failed := s.tree.Read(func(view *catalog.View) error {
		chunks, err := view.OnlyChunks(payloads)
		for i := 0; err == nil && i < len(nodes); i++ {
			if chunks[i].ID != 0 && chunks[i].Digest == nodes[i].Digest {
				nodes[i].Hint = &chunks[i]
			}
			nodes[i].Attributes, err = tree.StoredFile(view, nodes[i].Entity)
		}
		return err
	})
	for _, node := range nodes {
		var err error
		if failed != nil { // it may concern only one
			node.Attributes, err = s.attributesOf(node.Entity)
		}
		if !yield(node, lostIfDamaged(err)) {
			return false
		}
	}
	return true
}

// attributesOf reads the stored metadata of a single node. The root gets none.
func (s *ExportSource) attributesOf(entity int64) (stored attributes.File, err error) {
	if entity == catalog.Root {
		return stored, nil
	}
	err = s.tree.Read(func(view *catalog.View) (err error) {
		stored, err = tree.StoredFile(view, entity)
		return err
	})
	return stored, err
}

func lostIfDamaged(err error) error {
	if errors.Is(err, status.EvaluationFailed) || payload.IsDamage(err) {
		return &exporter.LostError{Err: err}
	}
	return err
}

// Names implements [exporter.Source].
func (s *ExportSource) Names(ctx context.Context, directory int64) iter.Seq2[string, error] {
	return s.tree.Names(ctx, directory)
}

// Committed implements [exporter.Source].
func (s *ExportSource) Committed(n *exporter.Node) (time.Time, error) {
	at, err := s.tree.RevisionTime(n.Revision)
	if errors.Is(err, status.NotFound) { // its transaction is forgotten or lost
		return time.Unix(0, 0), nil
	}
	return at, err
}

// Owns reports whether a file is the database itself.
func (s *ExportSource) Owns(info fs.FileInfo) bool { return s.engine.Owns(info) }

// WriteContent implements [exporter.Source].
func (s *ExportSource) WriteContent(n *exporter.Node, to io.Writer) error {
	err := s.writeContent(n, to)
	if errors.Is(err, status.Closed) {
		err = &exporter.EndError{Err: err}
	}
	return err
}

func (s *ExportSource) writeContent(n *exporter.Node, to io.Writer) (err error) {
	if n.Present && n.Old != nil { // it only seemed to be there
		s.unplanned.Lock()
		defer s.unplanned.Unlock()
		done, err := s.engine.WriteReusing(s.ctx, to, n.Digest, n.Old)
		if err == nil {
			_, err = s.tree.WriteFrom(to, n.Digest, done)
		}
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
	if ok && s.ctx.Err() == nil {
		written, err := s.engine.Payloads.WriteSmall(c, to)
		if written {
			return err
		}
	}
	_, err = s.tree.WriteFrom(to, n.Digest, done)
	return err
}

// WriteReusing writes the beginning of a payload, or all of it, and returns how many bytes that was. It takes
// chunks from old, a similar local file, instead of fetching them from the bucket. It writes nothing
// if old is nil or the database has all its content. The caller writes the rest.
func (e *Engine) WriteReusing(ctx context.Context, to io.Writer, id digest.Digest, old io.ReaderAt) (int64, error) {
	if old == nil {
		return 0, nil
	}
	plan := e.Payloads.NewPlan(ctx)
	if plan == nil {
		return 0, nil
	}
	defer plan.Close()
	read := plan.NewRead(id, nil, payload.Destination{Old: old})
	plan.Add([]*payload.PlannedRead{read})
	return read.WriteTo(to)
}

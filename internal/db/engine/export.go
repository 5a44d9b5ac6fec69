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
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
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
	ctx          context.Context //nolint:containedctx // the context of the export, which the source does not outlive
	engine       *Engine
	tree         ExportedTree
	prefetchPlan *payload.PrefetchPlan // prefetches content from the bucket; nil if there is nothing to prefetch
	// extraPrefetchMu is held during a read that needs a payload.PrefetchPlan of its own. It limits such plans to one,
	// since each plan takes memory.
	extraPrefetchMu sync.Mutex
}

// NewExportSource returns the source for one export, whose reads stop when ctx ends. The caller must close the
// source.
func (e *Engine) NewExportSource(ctx context.Context, from ExportedTree) *ExportSource {
	return &ExportSource{ctx: ctx, engine: e, tree: from, prefetchPlan: e.Payloads.NewPrefetchPlan(ctx)}
}

// Close stops the prefetching, and frees the memory of prefetched content.
func (s *ExportSource) Close() { s.prefetchPlan.Close() }

// Expect returns the function through which the exporter announces the files that it will write, so that their
// content is prefetched. It returns nil if the database does not prefetch.
func (s *ExportSource) Expect() exporter.ExpectFunc {
	if s.prefetchPlan == nil {
		return nil
	}
	return func(files []*exporter.Node) {
		var present, reads []*payload.PlannedRead
		for _, file := range files {
			only, _ := file.Hint.(*catalog.Chunk)
			if only != nil && only.IsLocal() {
				continue
			}
			read := s.prefetchPlan.NewRead(file.Digest, only, payload.Destination{OldFile: file.Old, NewFile: file.New, IsAlreadyWritten: file.Present})
			if file.Present {
				present = append(present, read)
			} else {
				reads = append(reads, read)
				file.Coming = read
			}
		}
		s.prefetchPlan.Add(append(present, reads...))
	}
}

// nodesPerRead is the number of nodes whose attributes and chunks an export looks up in one read transaction.
// Beginning a transaction costs more than its queries.
const nodesPerRead = 64

// Walk implements [exporter.Source].
func (s *ExportSource) Walk(entity int64) iter.Seq2[exporter.Node, error] {
	return func(yield func(exporter.Node, error) bool) {
		var steps []tree.Step
		for step, err := range s.tree.Walk(entity) {
			if err != nil || len(steps) == nodesPerRead {
				if !s.yieldNodes(steps, yield) {
					return
				}
				steps = steps[:0]
			}
			if err == nil {
				steps = append(steps, step)
			} else if !yield(exporter.Node{Path: step.Path}, wrapDamageAsLostError(err)) {
				return
			}
		}
		s.yieldNodes(steps, yield)
	}
}

// yieldNodes yields the node of each step, with its attributes, and returns false if yield has asked to stop. For a
// file of one chunk, Node.Hint is that chunk's row.
func (s *ExportSource) yieldNodes(steps []tree.Step, yield func(exporter.Node, error) bool) bool {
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
		chunks, err := view.SingleChunksOf(payloads)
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
		if failed != nil { // the error may concern only one node, so read each node separately
			node.Attributes, err = s.attributesOf(node.Entity)
		}
		if !yield(node, wrapDamageAsLostError(err)) {
			return false
		}
	}
	return true
}

// attributesOf reads the stored metadata of a single node. For the root it returns no metadata.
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

// wrapDamageAsLostError wraps an error that reports damage in an exporter.LostError. Other errors are returned
// unchanged.
func wrapDamageAsLostError(err error) error {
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
	if errors.Is(err, status.NotFound) { // the revision's transaction was forgotten or lost
		return time.Unix(0, 0), nil
	}
	return at, err
}

// Owns reports whether a local file is the database file or one of its auxiliary files.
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
	if n.Present && n.Old != nil { // the local file was expected to have the content but does not, so it is in no plan
		s.extraPrefetchMu.Lock()
		defer s.extraPrefetchMu.Unlock()
		done, err := s.engine.WriteReusing(s.ctx, to, n.Digest, n.Old)
		if err == nil {
			_, err = s.tree.WriteFrom(to, n.Digest, done)
		}
		return err
	}
	var done int64 // bytes written so far
	read, isPlanned := n.Coming.(*payload.PlannedRead)
	if isPlanned {
		done, err = read.WriteTo(to)
		if err != nil || done == n.Size {
			return err
		}
	}
	c, ok := n.Hint.(*catalog.Chunk)
	if ok && s.ctx.Err() == nil {
		written, err := s.engine.Payloads.WriteSmallChunk(c, to)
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
	plan := e.Payloads.NewPrefetchPlan(ctx)
	if plan == nil {
		return 0, nil
	}
	defer plan.Close()
	read := plan.NewRead(id, nil, payload.Destination{OldFile: old})
	plan.Add([]*payload.PlannedRead{read})
	return read.WriteTo(to)
}

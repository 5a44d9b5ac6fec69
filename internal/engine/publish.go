package engine

import (
	"cmp"
	"context"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/payload"
)

// Publish makes a draft's payload readable, atomically and durably. After an error
// the draft may be published again.
func (e *Engine) Publish(ctx context.Context, d *payload.Draft) error {
	if err := d.CommitSpilled(ctx); err != nil {
		return err
	}
	_, err := e.Queue.Commit(ctx, commit.Write{Chunks: true, Local: true, Plan: func(p *commit.Plan) error {
		if err := e.notePublished(ctx, p, d.Digest()); err != nil {
			return err
		}
		return d.Publish(p.Tx())
	}})
	return err
}

// Put publishes a draft and names it in one commit. It ends the draft either way.
func (e *Engine) Put(ctx context.Context, d *payload.Draft, file *commit.File) (n catalog.Node, err error) {
	if err := d.CommitSpilled(ctx); err != nil {
		d.Abandon()
		return n, err
	}
	file.Digest, file.Size = d.Digest(), d.Size()
	revision, err := e.Queue.Commit(ctx, commit.Write{Chunks: true, Plan: func(p *commit.Plan) (err error) {
		if n, err = p.Put(file); err != nil {
			return err
		}
		return d.Publish(p.Tx())
	}})
	settle(d, err)
	if revision != 0 {
		n.Revision = revision
	}
	return n, err
}

// settle ends a draft whose commit returned err.
func settle(d *payload.Draft, err error) {
	if err == nil {
		d.Settle()
		return
	}
	d.Abandon()
}

// Batch commits edits, and publishes the drafts that files have in the end. drafts has the content
// that each edit brings, or nil. It ends them either way. The nodes are those of [commit.Plan.Batch],
// with their revisions. Unless it is separable, the commit says that its changes belong together.
func (e *Engine) Batch(ctx context.Context, edits []commit.Edit, drafts []*payload.Draft, frees, separable bool) (nodes []catalog.Node, revision int64, err error) {
	write := commit.Write{Frees: frees}
	for _, d := range drafts {
		if d != nil && err == nil {
			write.Chunks = true
			err = d.CommitSpilled(ctx)
		}
	}
	// A later edit may have replaced or removed the file.
	named := func(i int) bool { return drafts[i] != nil && nodes != nil && nodes[i].Digest == drafts[i].Digest() }
	write.Plan = func(p *commit.Plan) error {
		planned, err := p.Batch(edits)
		if err != nil {
			return err
		}
		nodes = planned
		if !separable {
			p.NoteBatch(nodes)
		}
		for i := 0; i < len(drafts) && err == nil; i++ {
			if named(i) {
				err = drafts[i].Publish(p.Tx())
			}
		}
		return err
	}
	if err == nil {
		revision, err = e.Queue.Commit(ctx, write)
	}
	for i, d := range drafts {
		if named(i) {
			settle(d, err)
		} else if d != nil {
			d.Abandon()
		}
	}
	for i := range nodes {
		if nodes[i].Entity != catalog.Root {
			nodes[i].Revision = cmp.Or(nodes[i].Revision, revision)
		}
	}
	return nodes, revision, err
}

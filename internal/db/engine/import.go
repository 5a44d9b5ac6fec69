package engine

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"io/fs"
	"iter"
	"slices"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/importer"
)

// ImportTarget is the destination of an import.
type ImportTarget struct {
	// Announces says that what the tree has would pass for the import's result, if that were
	// killed before its first commit. See import.go.
	Announces bool
	announcement

	engine *Engine
	into   int64
	dry    bool // change nothing
	own    ownFiles
	top    *commit.Top // nil unless into is to get metadata

	// began is the last revision before the import, and made counts the import's own
	// revisions since. Only one goroutine commits.
	started     bool
	began, made int64
	previews    commit.Previews // of a dry run

	run     *commit.Run // nil in a dry run
	endsRun bool        // nothing of the run follows the import
	ending  bool        // the next commit is its last
	failed  int64       // as far as the run was told
}

var _ importer.Target = (*ImportTarget)(nil)

// NewImportTarget returns the target of one import into a directory, as part of a run or as
// its end. Without a run it is a dry one, which changes nothing.
func (e *Engine) NewImportTarget(into int64, run *commit.Run, endsRun bool) *ImportTarget {
	return &ImportTarget{engine: e, into: into, dry: run == nil, own: e.ownFiles(), run: run, endsRun: endsRun && run != nil}
}

// Outlast is [Engine.Outlast].
func (t *ImportTarget) Outlast(ctx context.Context) (_ context.Context, stop func()) {
	return t.engine.Outlast(ctx)
}

// Found tells the run of a node that the source has.
func (t *ImportTarget) Found(entity int64) {
	if !t.dry {
		t.run.Found(entity)
	}
}

// Ending lets the next commit finish the run.
func (t *ImportTarget) Ending(failed int64) {
	if !t.dry {
		t.run.Fail(failed - t.failed)
	}
	t.ending, t.failed = t.endsRun, failed
}

// Finish marks the run as finished, if the import ends it.
func (t *ImportTarget) Finish(ctx context.Context, failed int64) error {
	t.Ending(failed)
	if err := t.commitTop(ctx); err != nil || !t.endsRun {
		return err
	}
	revision, err := t.run.Finish(ctx)
	if revision != 0 {
		t.made++
	}
	return err
}

// DescribeTop notes the metadata of the import's own directory.
func (t *ImportTarget) DescribeTop(item *importer.Item) {
	if !t.dry && item.Attributes != nil {
		t.top = &commit.Top{Entity: t.into, Attributes: item.Attributes, Speaks: item.Speaks &^ attributes.MemberParentMode}
	}
}

// commitTop commits that metadata, unless another commit has taken it along.
func (t *ImportTarget) commitTop(ctx context.Context) error {
	if t.top == nil {
		return nil
	}
	var value []byte
	err := t.engine.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		_, value, err = t.top.Change(v, false)
		return err
	})
	if err != nil || value == nil {
		return err
	}
	return t.Commit(ctx, nil, nil, nil)
}

// CheckName refuses a name that the tree cannot hold.
func (t *ImportTarget) CheckName(name string) error {
	return tree.CheckName(name)
}

// Owns reports whether a file is the database itself.
func (t *ImportTarget) Owns(info fs.FileInfo) bool { return t.own.has(info) }

// State is first called before the import begins, and so records the starting revision.
func (t *ImportTarget) State(revision int64) (s importer.State, err error) {
	err = t.engine.Catalog.Read(context.Background(), catalog.Live, func(v *catalog.View) error {
		last, err := v.LastRevision()
		if err != nil {
			return err
		}
		if !t.started {
			t.started, t.began = true, last
		}
		s = importer.State{Identity: t.engine.Identity(), Last: last}
		if revision >= 0 {
			s.Last = revision
		}
		record, found, err := v.RecordDigest(s.Last)
		if found {
			s.Record = hex.EncodeToString(record[:])
		}
		if err != nil {
			return err
		}
		if revision >= 0 {
			gaps, err := v.Gaps()
			if err != nil {
				return err
			}
			touched, err := v.TouchedAfter(revision)
			s.Exact, s.Forgotten = !touched, gaps.Has(revision)
			return err
		}
		all, err := v.TransactionsAfter(t.began)
		s.Exact = all == t.made+t.announced.Load()
		return err
	})
	return s, err
}

// Children yields the nodes in a directory.
func (t *ImportTarget) Children(ctx context.Context, directory int64) iter.Seq2[importer.Child, error] {
	return func(yield func(importer.Child, error) bool) {
		var at int64
		err := t.engine.Catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
			at, err = v.LastRevision()
			return err
		})
		if err != nil {
			yield(importer.Child{}, err)
			return
		}
		defer t.engine.Pin(at)()
		read := tree.Reader(func(fn func(*catalog.View) error) error { return t.engine.Catalog.Read(ctx, at, fn) })
		for page, err := range read.Pages(directory, "", nil) {
			if err != nil {
				yield(importer.Child{}, err)
				return
			}
			for i := range page {
				if !yield(newChild(&page[i]), nil) {
					return
				}
			}
		}
	}
}

func newChild(n *catalog.Node) importer.Child {
	return importer.Child{Name: n.Name, Entity: n.Entity, Revision: n.Revision, File: n.File, Size: n.Size, Digest: n.Digest}
}

// Child returns a node of a directory.
func (t *ImportTarget) Child(ctx context.Context, directory int64, name string) (child importer.Child, found bool, err error) {
	err = t.engine.Catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) error {
		var n catalog.Node
		if n, found, err = v.Child(directory, name); found {
			child = newChild(&n)
		}
		return err
	})
	return child, found, err
}

// Attributes returns a node's stored file metadata.
func (t *ImportTarget) Attributes(ctx context.Context, entity int64) (value []byte, err error) {
	err = t.engine.Catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
		value, err = v.Attribute(entity, attributes.NameFile)
		return err
	})
	return value, err
}

// Store stores a file's content. A dry run only looks at it.
func (t *ImportTarget) Store(ctx context.Context, from io.Reader) (importer.Content, error) {
	if t.dry {
		return hashContent(from)
	}
	t.engine.Heap.Pace()
	u, err := t.engine.Payloads.NewUpload(ctx)
	if err != nil {
		return nil, err
	}
	meter := &newContentMeter{target: t, ctx: ctx, from: from, upload: u}
	_, source, err := u.ReadFrom(ctx, meter)
	if ctx.Err() != nil {
		err = ctx.Err()
	} else if source != nil {
		err = cmp.Or(meter.err, error(&transfer.SourceError{Err: source}))
	}
	if err != nil {
		u.Close()
		return nil, err
	}
	d, err := u.Detach(ctx)
	if err != nil {
		u.Close()
		return nil, err
	}
	if err := meter.count(d.NewBytes()); err != nil {
		d.Abandon()
		return nil, err
	}
	return &storedContent{Draft: d}, nil
}

// Published returns content that is published already.
func (t *ImportTarget) Published(d digest.Digest, size int64) importer.Content {
	return &dryContent{d, size}
}

// Commit writes a batch of items.
func (t *ImportTarget) Commit(ctx context.Context, items []*importer.Item, gone func(string) bool, nodes []importer.Gone) error {
	if err := t.prepare(ctx, items); err != nil {
		return err
	}
	brought, removals := importNodes(items), newRemovals(nodes)
	var moves *commit.Moves
	if gone != nil {
		moves = &commit.Moves{Into: t.into, Gone: gone}
	}
	write := commit.Write{Chunks: true, Plan: func(p *commit.Plan) error {
		for _, item := range items {
			if c, ok := item.Content.(*storedContent); ok && !c.settled {
				if err := c.Publish(p.Tx()); err != nil {
					return err
				}
			}
		}
		err := p.Import(brought, moves, removals)
		if t.ending && !slices.ContainsFunc(brought, func(item commit.Item) bool { return item.Err != nil }) {
			p.FinishRun()
		}
		return err
	}}
	revision, err := t.write(ctx, write)
	t.ending = false
	apart := tree.ReasonOf(err) == tree.TooLarge && len(removals) > 0
	if apart {
		removals = nil
		revision, err = t.write(ctx, write)
	}
	for _, item := range items {
		if c, ok := item.Content.(*storedContent); ok && !c.settled {
			c.settled = true
			settle(c.Draft, err)
		}
	}
	if err != nil {
		return err
	}
	for i, item := range items {
		t.outcome(item, &brought[i], revision)
		t.Found(item.Entity)
	}
	if apart {
		return t.Remove(ctx, nodes)
	}
	setRemoved(nodes, removals)
	return nil
}

// prepare readies the items' content for their commit, or abandons all of it.
func (t *ImportTarget) prepare(ctx context.Context, items []*importer.Item) error {
	var drafts []*payload.Draft
	for _, item := range items {
		if c, ok := item.Content.(*storedContent); ok && !c.settled {
			drafts = append(drafts, c.Draft)
		}
	}
	err := t.engine.Payloads.Prepare(ctx, drafts...)
	if err != nil {
		for _, c := range drafts {
			c.Abandon()
		}
	}
	return err
}

// outcome records the result of an item.
func (t *ImportTarget) outcome(item *importer.Item, n *commit.Item, revision int64) {
	item.Err, item.Outcome, item.Blocked, item.MovedFrom = n.Err, outcome(n.Outcome), n.Blocked, n.From
	item.Entity, item.Revision = n.Entity, n.Revision
	if n.Outcome != commit.Unchanged {
		item.Revision = revision
	}
	if item.Made != nil {
		item.Made.Entity, item.Made.Failed = n.Entity, item.Err != nil
		item.Made.Unreal = t.dry && n.Outcome == commit.Created
	}
}

// Remove removes nodes, in several commits if one cannot hold that.
func (t *ImportTarget) Remove(ctx context.Context, nodes []importer.Gone) error {
	removals := newRemovals(nodes)
	_, err := t.write(ctx, commit.Write{Plan: func(p *commit.Plan) error { return p.RemoveAll(removals) }})
	half := len(nodes) / 2
	if tree.ReasonOf(err) == tree.TooLarge && half > 0 {
		return cmp.Or(t.Remove(ctx, nodes[:half]), t.Remove(ctx, nodes[half:]))
	}
	setRemoved(nodes, removals)
	return err
}

func newRemovals(nodes []importer.Gone) []commit.Removal {
	removals := make([]commit.Removal, len(nodes))
	for i := range nodes {
		removals[i] = commit.Removal{Entity: nodes[i].Entity, Parent: nodes[i].Parent, Name: nodes[i].Name}
	}
	return removals
}

// setRemoved records the result of removing nodes.
func setRemoved(nodes []importer.Gone, removals []commit.Removal) {
	for i := range nodes {
		nodes[i].Removed, nodes[i].Err = removals[i].Removed, removals[i].Err
	}
}

// Say writes a message about the import.
func (t *ImportTarget) Say(ctx context.Context, message string) error {
	value, err := json.Marshal(message)
	if err != nil {
		return err
	}
	_, err = t.write(ctx, commit.Write{Plan: func(p *commit.Plan) error {
		if p.Annotate(tree.AttributeMessage, value); t.ending {
			p.FinishRun()
		}
		return nil
	}})
	return err
}

// write commits, or, in a dry run, plans what it would commit.
func (t *ImportTarget) write(ctx context.Context, w commit.Write) (revision int64, err error) {
	if t.dry {
		return 0, t.engine.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error { return t.previews.Run(v, w.Plan) })
	}
	plan := w.Plan
	w.Plan = func(p *commit.Plan) error {
		if err := plan(p); err != nil {
			return err
		}
		return p.DescribeTop(t.top)
	}
	revision, err = t.engine.Queue.Commit(ctx, w)
	if err == nil && revision != 0 {
		t.made++
	}
	return revision, err
}

// importNodes are the nodes to plan for items.
func importNodes(items []*importer.Item) []commit.Item {
	nodes := make([]commit.Item, len(items))
	positions := make(map[*importer.Directory]int) // one-based
	for i, item := range items {
		n := &nodes[i]
		n.Name, n.Under = item.Name, positions[item.Parent]
		n.Parent, n.Orphan, n.Attributes = item.Parent.Entity, item.Parent.Failed, item.Attributes
		n.Fresh, n.Replace, n.Speaks = item.Parent.Unreal, item.Replace, item.Speaks
		if c, ok := item.Content.(digested); ok {
			n.File, n.Digest = true, c.Digest()
		} else {
			positions[item.Made] = i + 1
		}
	}
	return nodes
}

// outcome converts a commit.Outcome to a transfer.Outcome.
func outcome(o commit.Outcome) transfer.Outcome {
	switch o {
	case commit.Created:
		return transfer.Created
	case commit.Updated:
		return transfer.Updated
	case commit.Moved:
		return transfer.Moved
	default:
		return transfer.Unchanged
	}
}

// The first commit of an import may be hours away. If it is killed before that, nothing would tell an
// export that deletes of the files that never arrived. So an import that has found announceBytes of new
// content marks its run in a commit of its own. A smaller one stays one commit, and an unchanged one none.
const announceBytes = 1 << 20

// announcement is what the workers of an import share for that.
type announcement struct {
	newBytes  atomic.Int64
	announced atomic.Int64 // commits: none or one
}

// newContentMeter reads a file for an upload, and counts the new content that it has.
type newContentMeter struct {
	target  *ImportTarget
	ctx     context.Context //nolint:containedctx // that of the upload
	from    io.Reader
	upload  *payload.Upload
	counted int64
	err     error // of the commit
}

// Read implements io.Reader.
func (m *newContentMeter) Read(p []byte) (int, error) {
	m.err = m.count(m.upload.NewBytes())
	if m.err != nil {
		return 0, m.err
	}
	return m.from.Read(p)
}

// count takes the file's new bytes so far, and announces the run if they make it large enough.
func (m *newContentMeter) count(bytes int64) error {
	t := m.target
	more := bytes - m.counted
	m.counted = bytes
	total := t.newBytes.Add(more)
	if !t.Announces || total < announceBytes || total-more >= announceBytes {
		return nil
	}
	if err := t.run.Announce(m.ctx); err != nil {
		return err
	}
	t.announced.Add(1)
	return nil
}

// digested is content whose digest is known.
type digested interface{ Digest() digest.Digest }

// storedContent is content of a file that nothing names yet.
type storedContent struct {
	*payload.Draft
	settled bool // it was published, or given up
}

// dryContent is content that was not stored: a dry run only looked at it, or it
// is published already.
type dryContent struct {
	digest digest.Digest
	size   int64
}

func hashContent(from io.Reader) (*dryContent, error) {
	h := sha256.New()
	size, err := io.Copy(h, from)
	if err != nil {
		return nil, &transfer.SourceError{Err: err}
	}
	return &dryContent{digest.Digest(h.Sum(nil)), size}, nil
}

// Digest returns the content's SHA-256.
func (c *dryContent) Digest() digest.Digest { return c.digest }

// Size returns the number of bytes.
func (c *dryContent) Size() int64 { return c.size }

// Abandon frees nothing.
func (c *dryContent) Abandon() {}

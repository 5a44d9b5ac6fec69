package engine

import (
	"cmp"
	"context"
	"crypto/sha256"
	"io"
	"iter"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/importer"
)

// This file has what an ImportTarget does with content.

// Store stores a file's content as a draft. A dry run only hashes the content.
func (t *ImportTarget) Store(ctx context.Context, from io.Reader) (importer.Content, error) {
	if t.isDryRun {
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

// Published returns an importer.Content for a payload that the database already has.
func (t *ImportTarget) Published(d digest.Digest, size int64) importer.Content {
	return &unstoredContent{d, size}
}

// prepare calls [payload.Store.PrepareCommit] on the items' drafts. After an error it abandons all of the drafts.
func (t *ImportTarget) prepare(ctx context.Context, items []*importer.Item) error {
	var drafts []*payload.Draft
	for c := range unpublished(items) {
		drafts = append(drafts, c.Draft)
	}
	err := t.engine.Payloads.PrepareCommit(ctx, drafts...)
	if err != nil {
		endDrafts(items, err)
	}
	return err
}

// unpublished yields the items' content that still has a draft.
func unpublished(items []*importer.Item) iter.Seq[*storedContent] {
	return func(yield func(*storedContent) bool) {
		for _, item := range items {
			if c, ok := item.Content.(*storedContent); ok && !c.isEnded && !yield(c) {
				return
			}
		}
	}
}

// endDrafts ends the items' drafts after a commit that has returned err.
func endDrafts(items []*importer.Item, err error) {
	for c := range unpublished(items) {
		c.isEnded = true
		endDraft(c.Draft, err)
	}
}

// importStaging protects the payloads that an import has published ahead of their files.
type importStaging struct{ scratch *Scratch }

// stage commits a plan that publishes payloads without a file. It calls keep for each.
func (t *ImportTarget) stage(ctx context.Context, plan func(p *commit.Plan, keep func(digest.Digest) error) error) error {
	if t.scratch == nil {
		t.scratch = t.engine.NewScratch()
	}
	_, err := t.engine.Queue.Commit(ctx, commit.Write{PublishesChunks: true, IsImport: true, Local: true, Plan: func(p *commit.Plan) error {
		return plan(p, func(d digest.Digest) error { return t.engine.trackUnreferencedPayload(p, d, t.scratch.lease) })
	}})
	return err
}

// Stage publishes the items' content as temporary payloads.
func (t *ImportTarget) Stage(ctx context.Context, items []*importer.Item) error {
	if t.isDryRun || len(items) == 0 {
		return nil
	}
	if err := t.prepare(ctx, items); err != nil {
		return err
	}
	err := t.stage(ctx, func(p *commit.Plan, keep func(digest.Digest) error) error {
		for c := range unpublished(items) {
			if err := keep(c.Digest()); err != nil {
				return err
			}
			if err := c.Publish(p.Tx()); err != nil {
				return err
			}
		}
		return nil
	})
	endDrafts(items, err)
	return err
}

// StageAgain reports which of the payloads exist, and protects those.
func (t *ImportTarget) StageAgain(ctx context.Context, payloads []digest.Digest) ([]bool, error) {
	exist := make([]bool, len(payloads))
	return exist, t.stage(ctx, func(p *commit.Plan, keep func(digest.Digest) error) (err error) {
		for i := 0; i < len(payloads) && err == nil; i++ {
			if _, exist[i], err = p.Tx().Payload(payloads[i]); exist[i] {
				err = keep(payloads[i])
			}
		}
		return err
	})
}

// Close leaves what was staged and not committed to the next forget.
func (t *ImportTarget) Close(ctx context.Context, hasFailed bool) {
	if t.scratch != nil {
		t.scratch.Release()
	}
	if hasFailed && t.HasEarlierFiles && t.newBytes.Load() >= runStartCommitThreshold && t.ownCommits+t.runStartCommits.Load() == 0 {
		last, stop := t.Outlast(ctx)
		defer stop()
		if t.run.CommitInProgress(last) == nil { // the import's own error says more
			t.runStartCommits.Add(1)
		}
	}
}

// runStartCommitThreshold is the amount of new content at which an import records, in a commit of its own, that its
// run has begun. If the import ends before its first real commit, nothing else would warn a deleting export that some files
// never arrived.
const runStartCommitThreshold = 1 << 20

// runStartState is the state that an import's workers share to decide when to announce the run; see
// runStartCommitThreshold.
type runStartState struct {
	newBytes        atomic.Int64
	runStartCommits atomic.Int64 // the number of commits made to announce the run: zero or one
}

// newContentMeter wraps the reader of a file that is being imported, and counts the bytes that are new to the
// database.
type newContentMeter struct {
	target       *ImportTarget
	ctx          context.Context //nolint:containedctx // the upload's context, since Read takes none
	from         io.Reader
	upload       *payload.Upload
	countedBytes int64
	err          error // the error of the commit that announces the run
}

// Read implements io.Reader.
func (m *newContentMeter) Read(p []byte) (int, error) {
	m.err = m.count(m.upload.NewBytes())
	if m.err != nil {
		return 0, m.err
	}
	return m.from.Read(p)
}

// count records the file's total of new bytes so far. If the import's total thereby reaches runStartCommitThreshold,
// count announces the run.
func (m *newContentMeter) count(bytes int64) error {
	t := m.target
	more := bytes - m.countedBytes
	m.countedBytes = bytes
	total := t.newBytes.Add(more)
	if !t.HasEarlierFiles || !t.AnnouncesRun || total < runStartCommitThreshold || total-more >= runStartCommitThreshold {
		return nil
	}
	if err := t.run.CommitInProgress(m.ctx); err != nil {
		return err
	}
	t.runStartCommits.Add(1)
	return nil
}

// contentWithDigest is content whose digest is known.
type contentWithDigest interface{ Digest() digest.Digest }

// storedContent is the stored content of an imported file, which no commit has published yet.
type storedContent struct {
	*payload.Draft
	isEnded bool // the draft was published or abandoned
}

// unstoredContent describes content that the import did not store: either a dry run only hashed it, or the database
// already has it.
type unstoredContent struct {
	digest digest.Digest
	size   int64
}

func hashContent(from io.Reader) (*unstoredContent, error) {
	h := sha256.New()
	size, err := io.Copy(h, from)
	if err != nil {
		return nil, &transfer.SourceError{Err: err}
	}
	return &unstoredContent{digest.Digest(h.Sum(nil)), size}, nil
}

// Digest returns the content's SHA-256.
func (c *unstoredContent) Digest() digest.Digest { return c.digest }

// Size returns the number of bytes.
func (c *unstoredContent) Size() int64 { return c.size }

// Abandon does nothing, since no content was stored.
func (c *unstoredContent) Abandon() {}

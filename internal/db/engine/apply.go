package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Change is a list of edits, with the content that they bring.
type Change struct {
	commit.Edits
	// Drafts has the content of each edit that brings any, and nil for the others. It may be shorter.
	Drafts []*payload.Draft
	// Bytes, unless it is nil, is the content of the only edit. It takes the place of a draft.
	Bytes []byte

	receipt *receipt // nil unless a guest wants one
}

// Apply makes a change one durable commit, or nothing. It ends the drafts either way. The refusal of an
// edit is a [*commit.EditError].
func (e *Engine) Apply(ctx context.Context, c *Change) (r commit.Result, err error) {
	defer func() { c.end(&r, err) }()
	if slices.ContainsFunc(c.Drafts, e.isForeign) {
		return r, errReplaced()
	}
	if c.Bytes != nil && (e.guest == nil || len(c.Bytes) > payload.MaxInlineSize) {
		if err := e.draftBytes(ctx, c); err != nil {
			return r, err
		}
	}
	if e.guest != nil && e.Queue.RunOf(ctx) == nil { // a run signs its commits in this process
		r, err = e.guest.apply(ctx, c)
		if !errors.Is(err, errOldHolder) {
			return r, err
		}
	}
	if err := e.draftBytes(ctx, c); err != nil {
		return r, err
	}
	write := commit.Write{Frees: c.Frees(), Plan: func(p *commit.Plan) (err error) {
		r, err = c.plan(p)
		return err
	}}
	var drafts []*payload.Draft
	for i, d := range c.Drafts {
		if d == nil {
			continue
		}
		if err := e.ready(ctx, &c.Drafts[i]); err != nil {
			return r, err
		}
		drafts = append(drafts, c.Drafts[i])
	}
	if err := e.prepare(ctx, &write, drafts...); err != nil {
		return r, err
	}
	revision, err := e.Queue.Commit(ctx, write)
	r.Committed(revision)
	return r, err
}

// prepare is [payload.Store.Prepare], and tells the write that publishes the drafts what it must make durable.
// Chunks that have a row are durable already. A guest does not know which those are.
func (e *Engine) prepare(ctx context.Context, w *commit.Write, drafts ...*payload.Draft) error {
	err := e.Payloads.Prepare(ctx, drafts...)
	for _, d := range drafts {
		w.RecordBytes += d.RecordBytes()
		w.Chunks = w.RecordBytes > 0 || e.guest != nil
	}
	return err
}

// isForeign reports whether a draft, which may be nil, lies in a file that this one has replaced.
func (e *Engine) isForeign(d *payload.Draft) bool {
	if d == nil || d.Held() != nil || d.IsOf(e.Payloads) {
		return false
	}
	return e.predecessor == nil || !d.IsOf(e.predecessor.Payloads)
}

func errReplaced() error {
	return &status.Error{Status: status.Unavailable, Code: status.CodeNotWritten, Message: "the database was restored during this write; make it again"}
}

// draftBytes stores the change's Bytes, if it has any.
func (e *Engine) draftBytes(ctx context.Context, c *Change) error {
	if c.Bytes == nil {
		return nil
	}
	d, err := e.Payloads.DraftOf(ctx, c.Bytes)
	if err != nil {
		return err
	}
	c.Bytes, c.Drafts = nil, []*payload.Draft{d}
	Bring(&c.List[0], d)
	return nil
}

// Bring makes a draft the content of an edit.
func Bring(edit *commit.Edit, d *payload.Draft) {
	edit.Digest, edit.Size, edit.Brings = d.Digest(), d.Size(), true
}

// ready makes a draft one of this engine. One in memory, or from before this engine took over, is replaced by a copy.
func (e *Engine) ready(ctx context.Context, d **payload.Draft) error {
	if (*d).Held() != nil {
		stored, err := e.Payloads.DraftOf(ctx, (*d).Held())
		if err != nil {
			return err
		}
		(*d).Abandon()
		*d = stored
	}
	if (*d).IsOf(e.Payloads) {
		return nil
	}
	own := e.Payloads.NewGuestDraft()
	err := e.predecessor.guest.copies.each((*d).Number(), func(m *message) error {
		_, err := addToDraft(ctx, own, m)
		return err
	})
	(*d).Abandon()
	*d = own
	return err
}

func (c *Change) plan(p *commit.Plan) (commit.Result, error) {
	r, err := p.Apply(&c.Edits)
	if err != nil {
		return r, err
	}
	named := namedContent(&r)
	for _, d := range c.Drafts {
		if d == nil || !named(d.Digest()) {
			continue
		}
		if err := d.Publish(p.Tx()); err != nil {
			return r, err
		}
		r.Deduplicated = d.Deduplicated()
	}
	if c.receipt != nil && p.Changes() {
		err = c.receipt.write(p, &r)
	}
	return r, err
}

// namedContent returns a test for the content that the files of a result have. A later edit may
// have replaced or removed what an earlier one brought.
func namedContent(r *commit.Result) func(digest.Digest) bool {
	if len(r.Nodes) == 1 {
		return func(d digest.Digest) bool { return d == r.Nodes[0].Digest }
	}
	named := make(map[digest.Digest]bool, len(r.Nodes))
	for i := range r.Nodes {
		named[r.Nodes[i].Digest] = true
	}
	return func(d digest.Digest) bool { return named[d] }
}

// end ends the drafts of a change whose commit returned err.
func (c *Change) end(r *commit.Result, err error) {
	named := namedContent(r)
	for _, d := range c.Drafts {
		switch {
		case d == nil:
		case named(d.Digest()):
			settle(d, err)
		default:
			d.Abandon()
		}
	}
}

// settle ends a draft whose commit returned err.
func settle(d *payload.Draft, err error) {
	if err == nil {
		d.EndPublished()
	} else {
		d.Abandon()
	}
}

// Publish makes a draft's payload readable, atomically and durably. After an error
// the draft may be published again.
func (e *Engine) Publish(ctx context.Context, d *payload.Draft) error {
	if e.isForeign(d) {
		return errReplaced()
	}
	if !d.IsOf(e.Payloads) {
		return e.predecessor.Publish(ctx, d)
	}
	write := commit.Write{Local: true, Plan: func(p *commit.Plan) error {
		if err := e.notePublished(p, d.Digest(), e.scratchOf(ctx)); err != nil {
			return err
		}
		return d.Publish(p.Tx())
	}}
	if err := e.prepare(ctx, &write, d); err != nil {
		return err
	}
	_, err := e.Queue.Commit(ctx, write)
	return err
}

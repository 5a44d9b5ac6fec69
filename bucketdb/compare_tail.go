package bucketdb

import (
	"context"
	"math"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
)

// A transaction stands for all that came before it. A chunk or a payload does not: two files may
// store the same one under the same number, after different ones.

// hasTail reports whether a file that has, or had, the last transaction of a batch also has the
// content that the log got after that transaction and up to the batch.
func (c *comparison) hasTail(ctx context.Context, l *batchlog.Batch) (bool, error) {
	mark := bookmarkOf(c.db, c.bucket.place())
	switch {
	case mark.State == l.Summary().Fingerprint && (mark.Batch >= l.Number || l.Before == l.After):
		return true, nil
	case l.Expired == nil && l.Snapshot == digest.Digest{} && l.Before.Transaction < l.After.Transaction && l.After.Forgets == c.local.Forgets:
		what, err := c.payloads(ctx, l)
		return what == "", err
	case c.head.Expiring || c.local.Forgets > 0:
		return c.fitsState(ctx, l.After)
	}
	first, _, err := c.bucket.search(ctx, l.Number, func(b *batchlog.Batch) (bool, error) { return b.After.Transaction >= l.After.Transaction, nil })
	if err != nil {
		return false, err
	}
	if mark.Batch < l.Number {
		first = max(first, mark.Batch+1)
	}
	for b, err := range c.bucket.log.Range(ctx, first, l.Number) {
		if err != nil {
			return false, err
		}
		if what, err := c.content(ctx, b); err != nil || what != "" {
			return false, err
		}
	}
	return true, nil
}

// fitsState reports whether the file's content up to a position is that of the log's state.
func (c *comparison) fitsState(ctx context.Context, at replica.Position) (bool, error) {
	s, err := c.headState(ctx)
	if err != nil {
		return false, err
	}
	forgot := at.Forgets != s.Position.Forgets // so the log may lack some
	if fit, err := c.chunksFit(ctx, s.State, at, forgot); err != nil || !fit {
		return false, err
	}
	payloads, err := c.db.Payloads(ctx, 0, at.Payload, math.MaxInt)
	if err != nil {
		return false, err
	}
	own := make(map[int64]bool, len(payloads))
	for i := range payloads {
		p := &payloads[i]
		if own[p.Row] = true; !hasPayload(s.State, p) && (!forgot || s.Payloads[p.Row] != nil) {
			return false, nil
		}
	}
	// The file may have forgotten another payload of the same number.
	named := s.LastNamed()
	for row := range s.Payloads {
		if named < row && row <= at.Payload && !own[row] {
			return false, nil
		}
	}
	return true, nil
}

// chunksFit is the part of fitsState that compares chunks.
func (c *comparison) chunksFit(ctx context.Context, s *batch.State, at replica.Position, forgot bool) (bool, error) {
	chunks, err := c.db.Chunks(ctx, 0, at.Chunk, math.MaxInt)
	if err != nil {
		return false, err
	}
	had := make(map[int64]bool, len(chunks))
	for _, own := range chunks {
		other := s.Chunks[own.Row]
		if had[own.Row] = true; !s.Has(own) && (!forgot || other != nil && other.Chunk != own) {
			return false, nil
		}
	}
	// One that the file never had would stay in the log, unless a snapshot takes the place of all.
	if c.local.Forgets != at.Forgets {
		removal, err := c.db.RemovalSince(ctx, at)
		if err != nil || removal == nil {
			return err == nil, err
		}
		for _, row := range removal.Chunks {
			had[row] = true
		}
	}
	for row, other := range s.Chunks {
		if row <= at.Chunk && !other.Forgotten && !had[row] {
			return false, nil
		}
	}
	return true, nil
}

// has reports whether a file that has not forgotten, and reaches as far as a batch, has its rows.
func (c *comparison) has(ctx context.Context, l *batchlog.Batch) (bool, error) {
	if agrees, err := c.agrees(ctx, l); err != nil || !agrees {
		return false, err
	}
	return c.hasTail(ctx, l)
}

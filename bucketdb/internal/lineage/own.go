package lineage

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// findOwn sets r.Own and r.LeftOut, given the position up to which the two sides are known to have been equal.
// A payload that the log lacks counts as forgotten only with proof that the log has had it.
func (c *comparison) findOwn(ctx context.Context, r *Relation, rows replica.Reader, common replica.Position) error {
	rowOf := make(map[digest.Digest]int64) // in the file
	var lacked []digest.Digest
	replaced := make(map[int64]bool)
	own, theirs := replica.PayloadsOf(ctx, c.file, common.Payload, c.local.Payload), replica.PayloadsOf(ctx, rows, common.Payload, c.local.Payload)
	err := replica.Join(own, theirs, func(own, theirs *replica.Payload) {
		if own == nil {
			return
		}
		rowOf[own.Digest] = own.Row
		if theirs == nil || theirs.Digest != own.Digest {
			lacked, replaced[own.Row] = append(lacked, own.Digest), theirs != nil
		}
	})
	if err != nil || lacked == nil {
		return err
	}
	named, err := dropNamed(ctx, c.file, rowOf, common.Transaction)
	if err != nil {
		return err
	}
	err = replica.PayloadsOf(ctx, rows, common.Payload, c.head.After.Payload).Each(func(p *replica.Payload) error {
		if rowOf[p.Digest] <= named { // the log has it under another row
			delete(rowOf, p.Digest)
		}
		return nil
	})
	if err != nil {
		return err
	}
	// A common commit proves that the log has had the earlier payloads, but only up to the end of its batch.
	// That is because a push that stops at a revision ends with the last payload that has a name.
	// If the log is another file, it has no batches, and gives that proof only if the bookmark reaches the commit.
	batch, err := c.firstBatch(ctx, func(end replica.Position) bool { return end.Transaction >= common.Transaction })
	if err != nil {
		return err
	}
	vouched := min(named, batch.After.Payload)
	_, isFile := c.log.(fileLog)
	if isFile && c.bookmark.Revision < common.Transaction {
		vouched = 0
	}
	for _, d := range lacked {
		row, isLeft := rowOf[d]
		if !isLeft {
			continue
		}
		mayBeForgotten := !replaced[row] && row <= c.head.After.Payload
		had := mayBeForgotten && row <= vouched
		if !had && mayBeForgotten && r.Own == nil { // after a difference, the two have no row in common
			batch, err = c.batchWith(ctx, batch, row)
			if err == nil {
				had, err = c.showsPayload(ctx, batch, row, named)
			}
		}
		if err != nil {
			return err
		}
		if !had {
			r.Own, r.LeftOut = append(r.Own, d), row < named && common.Transaction == c.local.Transaction
		}
	}
	return nil
}

// lacksUnnamed reports whether the log has a payload without a name, up to a position, that the file may never
// have had. The file has had all payloads before one that it names, or has named, in a common commit.
func (c *comparison) lacksUnnamed(ctx context.Context, rows replica.Reader, end replica.Position) (bool, error) {
	shared, lacked := make(map[digest.Digest]int64), make(map[digest.Digest]int64)
	err := replica.Join(replica.PayloadsOf(ctx, c.file, 0, end.Payload), replica.PayloadsOf(ctx, rows, 0, end.Payload), func(own, theirs *replica.Payload) {
		switch {
		case theirs == nil:
		case own != nil && own.Digest == theirs.Digest:
			shared[theirs.Digest] = theirs.Row
		default:
			lacked[theirs.Digest] = theirs.Row
		}
	})
	if err == nil {
		_, err = dropNamed(ctx, rows, lacked, end.Transaction)
	}
	if err != nil || len(lacked) == 0 {
		return false, err
	}
	last := slices.Max(slices.Collect(maps.Values(lacked)))
	named, err := dropNamed(ctx, c.file, shared, end.Transaction)
	if err != nil || named > last {
		return false, err
	}
	had, err := c.hadNameAfter(ctx, rows, last, end)
	return !had, err
}

// hadNameAfter reports whether the file has had, unchanged, the log's last record that names a payload after a row.
func (c *comparison) hadNameAfter(ctx context.Context, rows replica.Reader, row int64, end replica.Position) (bool, error) {
	later := make(map[digest.Digest]bool)
	errPayloads := replica.PayloadsOf(ctx, rows, row, end.Payload).Each(func(p *replica.Payload) error {
		later[p.Digest] = true
		return nil
	})
	var last replica.Record
	errRecords := replica.RecordsOf(ctx, rows, 0, end.Transaction).Each(func(r *replica.Record) error {
		t, err := catalog.DecodeRecord(r.Bytes)
		if err == nil && slices.ContainsFunc(t.Facts, func(f catalog.Fact) bool { return later[f.Value.Digest] }) {
			last = *r
		}
		return err
	})
	if err := cmp.Or(errPayloads, errRecords); err != nil || last.ID == 0 {
		return false, err
	}
	return c.file.HadRecord(ctx, last.ID, catalog.ShortSum(digest.Of(last.Bytes)))
}

// dropNamed removes the payloads that one side's commits name, up to the commit last. It returns the highest of their rows.
// The other side has had these, or has forgotten their names.
func dropNamed(ctx context.Context, side replica.Reader, rowOf map[digest.Digest]int64, last int64) (row int64, _ error) {
	err := replica.RecordsOf(ctx, side, 0, last).Each(func(r *replica.Record) error {
		t, err := catalog.DecodeRecord(r.Bytes)
		if err != nil {
			return err
		}
		for i := range t.Facts {
			row = max(row, rowOf[t.Facts[i].Value.Digest])
			delete(rowOf, t.Facts[i].Value.Digest)
		}
		return nil
	})
	return row, err
}

// batchWith returns the batch that passed the row of a payload, which may be one that is at hand.
func (c *comparison) batchWith(ctx context.Context, l *batchlog.Batch, row int64) (*batchlog.Batch, error) {
	if l.Expired == nil && l.Before.Payload < row && row <= l.After.Payload {
		return l, nil
	}
	return c.firstBatch(ctx, func(end replica.Position) bool { return end.Payload >= row })
}

// showsPayload reports whether the writer of such a batch is known to have had the file's payload. named is
// the last row that a common commit names.
func (c *comparison) showsPayload(ctx context.Context, l *batchlog.Batch, row, named int64) (bool, error) {
	find := func(row int64) (int, bool) {
		return slices.BinarySearchFunc(l.Rows.Payloads, row, func(p replica.Payload, row int64) int { return cmp.Compare(p.Row, row) })
	}
	i, found := find(row)
	if found {
		own, err := c.file.Payloads(ctx, row-1, row, 1)
		return len(own) == 1 && own[0].Equal(&l.Rows.Payloads[i]), err
	}
	if row == l.After.Payload {
		return HadTip(ctx, c.file, c.local, l)
	}
	if l.Rows.Removal == nil || named < row || named > l.After.Payload {
		return false, nil
	}
	// Had the writer given these row numbers to other payloads, its batch would add or remove the row named.
	// If it does neither, the rows are the same as the file's.
	_, brings := find(named)
	_, removes := slices.BinarySearch(l.Rows.Removal.Payloads, named)
	return !brings && !removes, nil
}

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

// findLocalOnlyPayloads sets r.LocalOnlyPayloads and r.LogLacksOnlyUnreferenced. common is the position up to which
// the file and the log are known to have been equal. A payload that the log lacks counts as forgotten there only
// with proof that the log once had it.
func (c *comparison) findLocalOnlyPayloads(ctx context.Context, r *Relation, rows replica.Reader, common replica.Position) error {
	rowOf := make(map[digest.Digest]int64) // each payload's row id in the file
	var lacked []digest.Digest
	replaced := make(map[int64]bool)
	own, theirs := replica.PayloadsOf(ctx, c.file, common.Payload, c.filePosition.Payload), replica.PayloadsOf(ctx, rows, common.Payload, c.filePosition.Payload)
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
	named, err := dropReferenced(ctx, c.file, rowOf, common.Transaction)
	if err != nil {
		return err
	}
	err = replica.PayloadsOf(ctx, rows, common.Payload, c.head.After.Payload).Each(func(p *replica.Payload) error {
		if rowOf[p.Digest] <= named { // the log has this payload under another row id
			delete(rowOf, p.Digest)
		}
		return nil
	})
	if err != nil {
		return err
	}
	// A common commit proves that the log has had the earlier payloads, but only up to the end of that commit's
	// batch. The reason is that a push that stops at a revision ends with the last referenced payload. If the log
	// is another file, it has no batches, and the proof holds only if the bookmark reaches the commit.
	batch, err := c.firstBatch(ctx, func(end replica.Position) bool { return end.Transaction >= common.Transaction })
	if err != nil {
		return err
	}
	provenUpTo := min(named, batch.After.Payload)
	_, isFile := c.log.(fileLog)
	if isFile && c.bookmark.Revision < common.Transaction {
		provenUpTo = 0
	}
	for _, d := range lacked {
		row, isLeft := rowOf[d]
		if !isLeft {
			continue
		}
		mayBeForgotten := !replaced[row] && row <= c.head.After.Payload
		had := mayBeForgotten && row <= provenUpTo
		// After the first difference, the file and the log share no row.
		if !had && mayBeForgotten && r.LocalOnlyPayloads == nil {
			batch, err = c.batchCoveringPayload(ctx, batch, row)
			if err == nil {
				had, err = c.writerHadPayload(ctx, batch, row, named)
			}
		}
		if err != nil {
			return err
		}
		if !had {
			r.LocalOnlyPayloads, r.LogLacksOnlyUnreferenced = append(r.LocalOnlyPayloads, d), row < named && common.Transaction == c.filePosition.Transaction
		}
	}
	return nil
}

// lacksUnreferencedPayload reports whether the log has an unreferenced payload, up to position end, that the file
// may never have had. The file has had every payload that precedes one which it refers to, or once referred to, in
// a common commit.
func (c *comparison) lacksUnreferencedPayload(ctx context.Context, rows replica.Reader, end replica.Position) (bool, error) {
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
		_, err = dropReferenced(ctx, rows, lacked, end.Transaction)
	}
	if err != nil || len(lacked) == 0 {
		return false, err
	}
	last := slices.Max(slices.Collect(maps.Values(lacked)))
	named, err := dropReferenced(ctx, c.file, shared, end.Transaction)
	if err != nil || named > last {
		return false, err
	}
	had, err := c.hadReferenceAfter(ctx, rows, last, end)
	return !had, err
}

// hadReferenceAfter finds the log's last transaction that refers to a payload with an id above row. It reports
// whether the file has had exactly that transaction.
func (c *comparison) hadReferenceAfter(ctx context.Context, rows replica.Reader, row int64, end replica.Position) (bool, error) {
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
	return c.file.HadRecord(ctx, last.ID, catalog.ShortHash(digest.Of(last.Bytes)))
}

// dropReferenced deletes from rowOf the payloads that the transactions in rows refer to, up to transaction last. It
// returns the highest row id that it deleted. The other replica has had these payloads, or has forgotten the
// references to them.
func dropReferenced(ctx context.Context, rows replica.Reader, rowOf map[digest.Digest]int64, last int64) (row int64, _ error) {
	err := replica.RecordsOf(ctx, rows, 0, last).Each(func(r *replica.Record) error {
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

// batchCoveringPayload returns the batch whose range of payload ids includes row. It tries batch l before it
// searches the log.
func (c *comparison) batchCoveringPayload(ctx context.Context, l *batchlog.Batch, row int64) (*batchlog.Batch, error) {
	if l.Expired == nil && l.Before.Payload < row && row <= l.After.Payload {
		return l, nil
	}
	return c.firstBatch(ctx, func(end replica.Position) bool { return end.Payload >= row })
}

// writerHadPayload reports whether the writer of batch l is known to have had the file's payload with id row. l
// must cover that id. named is the id of the last payload that a common commit refers to.
func (c *comparison) writerHadPayload(ctx context.Context, l *batchlog.Batch, row, named int64) (bool, error) {
	find := func(row int64) (int, bool) {
		return slices.BinarySearchFunc(l.Rows.Payloads, row, func(p replica.Payload, row int64) int { return cmp.Compare(p.Row, row) })
	}
	i, found := find(row)
	if found {
		own, err := c.file.Payloads(ctx, row-1, row, 1)
		return len(own) == 1 && own[0].Equal(&l.Rows.Payloads[i]), err
	}
	if row == l.After.Payload {
		return HadTip(ctx, c.file, c.filePosition, l)
	}
	if l.Rows.Removal == nil || named < row || named > l.After.Payload {
		return false, nil
	}
	// Had the writer given these row ids to other payloads, its batch would add or remove the payload with id
	// named. If the batch does neither, the writer's rows were the same as the file's.
	_, brings := find(named)
	_, removes := slices.BinarySearch(l.Rows.Removal.Payloads, named)
	return !brings && !removes, nil
}

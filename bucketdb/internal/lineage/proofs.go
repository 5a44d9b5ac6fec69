package lineage

// The problem: a file proves its past to each remote by a bookmark and by its journal. A clone of one remote has neither
// for a second remote, and its forgets soon remove the commit with which that remote ends.
//
// So a clone, and the new file of a replay, take proofs from their source: hashes of the commits that the source can
// still show. A forget may have edited a record between the two pushes, so a commit is also known by facts that no
// forget changes.

import (
	"cmp"
	"context"
	"fmt"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// ProofsOfRows returns proofs of the newest transactions up to last that lie outside the gaps.
func ProofsOfRows(ctx context.Context, rows replica.Reader, gaps catalog.Gaps, last int64) (proofs []replica.Proof, _ error) {
	err := replica.RecordsOf(ctx, rows, 0, last).Each(func(r *replica.Record) error {
		if gaps.Has(r.ID) {
			return nil
		}
		for _, sum := range sumsOf(r) {
			proofs = append(proofs, replica.Proof{Transaction: r.ID, Sum: sum})
		}
		proofs = proofs[max(0, len(proofs)-replica.MaxProofs):]
		return nil
	})
	return proofs, err
}

// ProofsOfLog returns proofs of the last transactions of so many batches or tombstones before the head. It stops at
// one that cannot be read.
func ProofsOfLog(ctx context.Context, log Log, count int64) (proofs []replica.Proof) {
	head := log.Head().Number
	for n := head - 1; n >= max(1, head-count); n-- {
		l, err := log.Get(ctx, n)
		if err != nil || l.IsTrimmed {
			break
		}
		proofs = append(proofs, replica.Proof{Transaction: l.After.Transaction, Sum: l.AsTombstone().LastRecordSum})
	}
	return proofs
}

// sumsOf returns the hashes by which a commit is known: that of its record, and that of its time with the id of its
// run or, without a run, with the last annotation or content that it wrote. The time alone is not enough, since
// clocks can stand still.
func sumsOf(r *replica.Record) []uint64 {
	sums := []uint64{catalog.ShortHash(digest.Of(r.Bytes))}
	t, err := catalog.DecodeRecord(r.Bytes)
	if err != nil {
		return sums
	}
	mark := ""
	for _, f := range t.Facts {
		isAnnotation := f.Entity == catalog.Root && f.Value.Kind == catalog.JSON
		if isAnnotation && tree.IsRunAttribute(f.Attribute) {
			run, _ := tree.ParseRunInfo(f.Value.Bytes) // without an id, only the record's hash counts
			mark = run.ID
			break
		}
		if isAnnotation || f.Value.Kind == catalog.DigestValue {
			mark = fmt.Sprintf("%d %s %s %v", f.Entity, f.Attribute, f.Value.Bytes, f.Value.Digest)
		}
	}
	if mark == "" {
		return sums
	}
	return append(sums, catalog.ShortHash(digest.Of(fmt.Append(nil, t.Time.UnixNano(), isRescued(t), mark))))
}

// hadLastRecord reports whether the file is known to have had the last transaction of the log's state.
func (c *comparison) hadLastRecord(ctx context.Context, rows replica.Reader) (bool, error) {
	last := c.head.After.Transaction
	if last == 0 {
		return false, nil
	}
	records, err := rows.Records(ctx, last-1, last, 1)
	if err != nil || len(records) == 0 {
		return false, err
	}
	for _, sum := range sumsOf(&records[0]) {
		had, err := c.file.HadRecord(ctx, last, sum)
		if err != nil || had {
			return had, err
		}
	}
	return false, nil
}

// isAheadByCommits reports whether the file has had all commits and unreferenced payloads of the log, and has
// committed and forgotten more since. If so, it fills in r. The file need not know which forgets the log has had,
// since the log will take the file's whole state. But that state must bring back nothing that the log has forgotten.
func (c *comparison) isAheadByCommits(ctx context.Context, r *Relation) (bool, error) {
	file, end := c.filePosition, c.head.After
	if !file.IsAtLeast(end) || file.Forgets == end.Forgets || file.Transaction == end.Transaction || end.Transaction == 0 {
		return false, nil
	}
	rows, err := c.log.Rows(ctx)
	if err != nil {
		return false, err
	}
	common, err := c.lastCommon(ctx, rows)
	if err != nil || common.Transaction < end.Transaction {
		return false, err
	}
	same, err := c.hasTailByLogState(ctx, end)
	if err != nil || !same {
		return false, err
	}
	undoes, err := c.hasWhatLogForgot(ctx, rows)
	if err != nil || undoes {
		return false, err
	}
	// A push sends only later chunks, so the log must have all earlier ones that the file has.
	same, err = c.sameChunks(ctx, rows, replica.Position{}, end)
	r.ReplacesState = err == nil && same
	return r.ReplacesState, err
}

// hasWhatLogForgot reports whether the file still has a revision, a payload or a path that the log has forgotten.
func (c *comparison) hasWhatLogForgot(ctx context.Context, rows replica.Reader) (has bool, _ error) {
	ownGaps, errOwn := c.file.Gaps(ctx)
	theirGaps, errTheirs := c.log.Gaps(ctx)
	last := c.head.After.Payload
	err := replica.Join(replica.PayloadsOf(ctx, c.file, 0, last), replica.PayloadsOf(ctx, rows, 0, last), func(_, theirs *replica.Payload) {
		has = has || theirs == nil
	})
	err = cmp.Or(errOwn, errTheirs, err)
	if err != nil || has || !ownGaps.Covers(theirGaps) {
		return err == nil, err
	}
	return c.hasPurgedPath(ctx, rows)
}

// hasPurgedPath reports whether the common commits give a node a name or a directory in the file, and not in the log.
// The file must have forgotten every revision that the log has forgotten. A push that stops at a revision carries a
// later purge without its commit, and a purge leaves no gap and need not free a payload.
func (c *comparison) hasPurgedPath(ctx context.Context, rows replica.Reader) (has bool, _ error) {
	end := c.head.After
	if end.Forgets == 0 {
		return false, nil
	}
	inLog := make(map[pathFact]bool)
	errLog := eachPathFact(ctx, rows, end.Transaction, func(f pathFact) { inLog[f] = true })
	errFile := eachPathFact(ctx, c.file, end.Transaction, func(f pathFact) { has = has || !inLog[f] })
	return has, cmp.Or(errLog, errFile)
}

// pathFact is a name or a directory that a node has had. It has no revision, since a forget moves facts to later commits.
type pathFact struct {
	entity, parent int64
	name           string
}

// eachPathFact calls fn with the names and directories that the transactions up to last set.
func eachPathFact(ctx context.Context, rows replica.Reader, last int64, fn func(pathFact)) error {
	return replica.RecordsOf(ctx, rows, 0, last).Each(func(r *replica.Record) error {
		t, err := catalog.DecodeRecord(r.Bytes)
		if err != nil {
			return err
		}
		for _, f := range t.Facts {
			isOfPath := f.Attribute == catalog.AttributeName || f.Attribute == catalog.AttributeParent
			if isOfPath && f.Value.Kind != catalog.Retracted {
				fn(pathFact{f.Entity, f.Value.Int, string(f.Value.Bytes)})
			}
		}
		return nil
	})
}

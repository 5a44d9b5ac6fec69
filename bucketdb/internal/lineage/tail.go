package lineage

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// The tail of a state is the content that was added after its last transaction: unreferenced payloads, and the
// chunks of an unfinished push. No transaction proves that two replicas share a tail, so tails are compared row by
// row.

// hasTail reports whether the file has also had the tail of batch l: the content added after the batch's last
// transaction. The file must be known to have had the batch's tip.
func (c *comparison) hasTail(ctx context.Context, l *batchlog.Batch) (bool, error) {
	if c.bookmark.StateHash == l.AsTombstone().Fingerprint && (c.bookmark.Batch >= l.Number || l.Before == l.After) {
		return true, nil
	}
	hasRows := l.Expired == nil && l.Snapshot == digest.Digest{}
	if !hasRows || l.Before.Transaction == l.After.Transaction || l.After.Forgets != c.filePosition.Forgets {
		return c.hasTailByLogState(ctx, l.After)
	}
	// The batch has a transaction, so all content after that transaction is in this batch too.
	own, err := c.file.Payloads(ctx, l.Before.Payload, l.After.Payload, math.MaxInt)
	return slices.EqualFunc(own, l.Rows.Payloads, func(a, b replica.Payload) bool { return a.Equal(&b) }), err
}

// hasTailByLogState is like hasTail, but compares the file with the log's latest state. end is the batch's end
// position.
func (c *comparison) hasTailByLogState(ctx context.Context, end replica.Position) (bool, error) {
	c.usedLogState = true
	rows, err := c.log.Rows(ctx)
	if err != nil {
		return false, err
	}
	namedInFile, errFile := c.file.LastNamed(ctx)
	namedInLog, errLog := rows.LastNamed(ctx)
	if err := cmp.Or(errFile, errLog); err != nil {
		return false, err
	}
	begin, source := replica.Position{Payload: namedInLog}, rows
	if namedInFile < namedInLog {
		begin.Payload, source = namedInFile, c.file
	}
	last, err := source.Payloads(ctx, begin.Payload-1, begin.Payload, 1)
	if err != nil {
		return false, err
	}
	if len(last) > 0 {
		begin.Chunk = last[0].LastChunk()
	}
	if same, err := c.sameChunks(ctx, rows, begin, end); err != nil || !same {
		return false, err
	}
	same := true
	own, theirs := replica.PayloadsOf(ctx, c.file, begin.Payload, end.Payload), replica.PayloadsOf(ctx, rows, begin.Payload, end.Payload)
	err = replica.Join(own, theirs, func(own, theirs *replica.Payload) {
		switch {
		case theirs == nil:
			same = same && c.logHasForgetsAfter(end)
		case own == nil: // the file may have forgotten a different payload with that row id
			same = same && theirs.Row <= namedInLog
		default:
			same = same && own.Digest == theirs.Digest
		}
	})
	if err != nil || !same {
		return false, err
	}
	return c.hadEarlierContent(ctx, rows, end)
}

// hadEarlierContent reports whether the file has had the log's content from before the tail. That is in doubt only
// if the file has run forgets since position end, and its journal does not reach back that far. The file may have
// received its last commit from a push that stopped at a revision, and so omitted payloads whose references were
// forgotten. The file then never had those rows, and may have given their ids to other content.
func (c *comparison) hadEarlierContent(ctx context.Context, rows replica.Reader, end replica.Position) (bool, error) {
	if c.filePosition.Forgets == end.Forgets {
		return true, nil
	}
	removal, err := c.file.RemovalSince(ctx, end)
	if err != nil || removal != nil {
		return removal != nil, err
	}
	_, isFile := c.log.(fileLog)
	if !isFile { // a file that adopts a state fetches the chunks that differ, but a push sends a bucket only later chunks
		same, err := c.sameChunks(ctx, rows, replica.Position{}, end)
		if err != nil || !same {
			return false, err
		}
	}
	proven, err := c.bookmarkReaches(ctx, end.Transaction)
	if err != nil || proven {
		return proven, err
	}
	lacks, err := c.lacksUnreferencedPayload(ctx, rows, end)
	return !lacks, err
}

// logHasForgetsAfter reports whether the log has had any forget since position at.
func (c *comparison) logHasForgetsAfter(at replica.Position) bool {
	return at.Forgets != c.head.After.Forgets
}

// sameChunks reports whether the file and the log have the same chunks between two positions, apart from chunks
// that either has forgotten.
func (c *comparison) sameChunks(ctx context.Context, rows replica.Reader, begin, end replica.Position) (same bool, err error) {
	// A chunk that the file never had would remain in the log after a push, so it counts as a difference. The
	// exception is a file whose journal does not cover its forgets, since its push replaces the whole state.
	forgotten := new(replica.Removal)
	if c.filePosition.Forgets != end.Forgets {
		if forgotten, err = c.file.RemovalSince(ctx, end); err != nil {
			return false, err
		}
	}
	same = true
	own, theirs := replica.ChunksOf(ctx, c.file, begin.Chunk, end.Chunk), replica.ChunksOf(ctx, rows, begin.Chunk, end.Chunk)
	err = replica.Join(own, theirs, func(own, theirs *replica.Chunk) {
		switch {
		case theirs == nil:
			same = same && c.logHasForgetsAfter(end)
		case own != nil:
			same = same && *own == *theirs
		case forgotten != nil:
			_, had := slices.BinarySearch(forgotten.Chunks, theirs.Row)
			same = same && had
		}
	})
	return same, err
}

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

// The tail of a state is the content that came after its last transaction: payloads without a name,
// and the chunks of a push that is not finished. No transaction stands for it, so it is compared.

// hasTail reports whether a file that has had the tip of a batch has also had its tail.
func (c *comparison) hasTail(ctx context.Context, l *batchlog.Batch) (bool, error) {
	if c.bookmark.State == l.Summary().Fingerprint && (c.bookmark.Batch >= l.Number || l.Before == l.After) {
		return true, nil
	}
	hasRows := l.Expired == nil && l.Snapshot == digest.Digest{}
	if !hasRows || l.Before.Transaction == l.After.Transaction || l.After.Forgets != c.local.Forgets {
		return c.hasTailOfState(ctx, l.After)
	}
	// The batch has a transaction, and so the whole tail.
	own, err := c.file.Payloads(ctx, l.Before.Payload, l.After.Payload, math.MaxInt)
	return slices.EqualFunc(own, l.Rows.Payloads, func(a, b replica.Payload) bool { return a.Equal(&b) }), err
}

// hasTailOfState is hasTail by the log's latest state, for a batch that ends at a position.
func (c *comparison) hasTailOfState(ctx context.Context, end replica.Position) (bool, error) {
	c.readRows = true
	rows, err := c.log.Rows(ctx)
	if err != nil {
		return false, err
	}
	namedInFile, errFile := c.file.LastNamed(ctx)
	namedInLog, errLog := rows.LastNamed(ctx)
	if err := cmp.Or(errFile, errLog); err != nil {
		return false, err
	}
	begin, side := replica.Position{Payload: namedInLog}, rows
	if namedInFile < namedInLog {
		begin.Payload, side = namedInFile, c.file
	}
	last, err := side.Payloads(ctx, begin.Payload-1, begin.Payload, 1)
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
			same = same && c.logForgotSince(end)
		case own == nil: // the file may have forgotten another payload of that number
			same = same && theirs.Row <= namedInLog
		default:
			same = same && own.Digest == theirs.Digest
		}
	})
	if err != nil || !same {
		return false, err
	}
	return c.hadContent(ctx, rows, end)
}

// hadContent is the part of hasTailOfState for a file that has forgotten since, and whose journal does not reach
// back. It may have got the last commit by a push that stopped at a revision, and so before content whose name was
// forgotten. It has then never had those rows, and may have given their numbers to other content.
func (c *comparison) hadContent(ctx context.Context, rows replica.Reader, end replica.Position) (bool, error) {
	if c.local.Forgets == end.Forgets {
		return true, nil
	}
	removal, err := c.file.RemovalSince(ctx, end)
	if err != nil || removal != nil {
		return removal != nil, err
	}
	_, isFile := c.log.(fileLog)
	if !isFile { // a file that takes a state fetches the chunks that differ, but a bucket gets only later ones
		same, err := c.sameChunks(ctx, rows, replica.Position{}, end)
		if err != nil || !same {
			return false, err
		}
	}
	vouched, err := c.bookmarkReaches(ctx, end.Transaction)
	if err != nil || vouched {
		return vouched, err
	}
	lacks, err := c.lacksUnnamed(ctx, rows, end)
	return !lacks, err
}

func (c *comparison) logForgotSince(at replica.Position) bool {
	return at.Forgets != c.head.After.Forgets
}

// sameChunks is the part of hasTailOfState that compares the chunks between two positions.
func (c *comparison) sameChunks(ctx context.Context, rows replica.Reader, begin, end replica.Position) (same bool, err error) {
	// A chunk that the file never had would stay in the log. It does not if the file's journal has
	// lost its forgets, since a push then replaces the whole state.
	forgotten := new(replica.Removal)
	if c.local.Forgets != end.Forgets {
		if forgotten, err = c.file.RemovalSince(ctx, end); err != nil {
			return false, err
		}
	}
	same = true
	own, theirs := replica.ChunksOf(ctx, c.file, begin.Chunk, end.Chunk), replica.ChunksOf(ctx, rows, begin.Chunk, end.Chunk)
	err = replica.Join(own, theirs, func(own, theirs *replica.Chunk) {
		switch {
		case theirs == nil:
			same = same && c.logForgotSince(end)
		case own != nil:
			same = same && *own == *theirs
		case forgotten != nil:
			_, had := slices.BinarySearch(forgotten.Chunks, theirs.Row)
			same = same && had
		}
	})
	return same, err
}

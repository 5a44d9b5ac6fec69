package lineage

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Order says where a file stands.
type Order int

// The orders.
const (
	Ahead    Order = iota // or level: the file has had all that the log has
	Behind                // the log has had all that the file has, and has more
	Diverged              // each has something that the other is not known to have had
)

// Relation is how a file stands to a log.
type Relation struct {
	Order Order
	// Local is the file's position.
	Local replica.Position
	// End is the log's. If the file is ahead, it leaves out the chunks of an unfinished push that
	// are in the way of the file's, and Unfinished says so.
	End        replica.Position
	Unfinished bool

	// If the file is behind, Previous is the batch in whose state it is, or nil.
	Previous *batchlog.Batch
	// Reload says that it must take the log's state. Otherwise the batches after Previous lead on.
	Reload bool

	// If the two have diverged, Common is the last transaction that both are known to have had.
	Common int64
	// Exact says that they are known to have had no later one in common.
	Exact bool
	// MayBeBehind says that nothing shows a difference: the log has deleted the tombstone that
	// would tell whether it had the file's last commit.
	MayBeBehind bool
	// LeftOut says that the log has had the file's last commit, and only lacks content without a
	// name from before it.
	LeftOut bool
	// Own has the file's payloads that the log lacks, and is not known to have forgotten.
	Own []digest.Digest
	// What describes the first difference.
	What string
}

// comparison is one Relate under way.
type comparison struct {
	file     File
	local    replica.Position
	bookmark replica.Bookmark // the file's, of the log
	log      Log
	head     *batchlog.Batch
	readRows bool // the log's state was needed
}

// Relate compares a file with the log at a place. If another process lets the file forget
// meanwhile, the answer may be wrong; Relation.Local then has fewer forgets than the file.
func Relate(ctx context.Context, file File, log Log, place uint64) (*Relation, error) {
	local, err := file.Position(ctx)
	c := &comparison{file: file, local: local, bookmark: BookmarkOf(file, place), log: log, head: log.Head()}
	r := &Relation{Local: local}
	if err != nil || c.head == nil {
		return r, err
	}
	r.End = c.head.After
	for _, question := range []func(context.Context, *Relation) (bool, error){c.isAhead, c.isAtBatch, c.isAheadOfUnfinished} {
		if yes, err := question(ctx, r); err != nil || yes {
			return r, err
		}
	}
	return r, c.behindOrDiverged(ctx, r)
}

func (c *comparison) isAhead(ctx context.Context, _ *Relation) (bool, error) {
	return c.contains(ctx, c.head)
}

// contains reports whether the file has been in the state after a batch.
//
// Rule 6: only then may it send what follows that state. The proof is its own rows, a bookmark or
// its journal, and never a row that it lacks.
func (c *comparison) contains(ctx context.Context, l *batchlog.Batch) (bool, error) {
	if !c.local.Reaches(l.After) {
		return false, nil
	}
	proved, err := HadTip(ctx, c.file, c.local, l)
	if err == nil && !proved && c.local.Forgets != l.After.Forgets {
		proved, err = c.journalHasTip(ctx, l)
	}
	if err != nil || !proved {
		return false, err
	}
	return c.hasTail(ctx, l)
}

// HadTip reports whether a file at a position has the last rows of a batch or, if it has forgotten
// since, a bookmark with their fingerprint.
func HadTip(ctx context.Context, file File, local replica.Position, l *batchlog.Batch) (bool, error) {
	if !local.Reaches(l.After) {
		return false, nil
	}
	want := l.Summary().Fingerprint
	tip, err := TipOf(ctx, file, l.After)
	same := bucketformat.Fingerprint(l.After, &tip) == want
	if err != nil || same || local.Forgets == l.After.Forgets {
		return same, err
	}
	bookmarks, err := file.Bookmarks()
	return slices.ContainsFunc(bookmarks, func(b replica.Bookmark) bool { return b.State == want }), err
}

// journalHasTip is the proof of a file without a bookmark, as after a push that was killed. Its
// journal must have the batch's last forget and last transaction. Only the head tells the id of a
// forget, so the log must have forgotten nothing since the batch.
func (c *comparison) journalHasTip(ctx context.Context, l *batchlog.Batch) (bool, error) {
	if l.After.Forgets != c.head.After.Forgets {
		return false, nil
	}
	if id, err := c.file.ForgetID(ctx, l.After.Forgets); err != nil || id != c.head.Tip.Forget {
		return false, err
	}
	return c.hadCommit(ctx, l)
}

// hadCommit reports whether the file has the last transaction of a batch, or had it before a forget
// that its journal lists.
func (c *comparison) hadCommit(ctx context.Context, l *batchlog.Batch) (bool, error) {
	if l.After.Transaction == 0 {
		return true, nil
	}
	return c.file.HadRecord(ctx, l.After.Transaction, l.Summary().Record)
}

// firstBatch returns the first batch for which a condition on its end holds, or else the head.
func (c *comparison) firstBatch(ctx context.Context, holds func(end replica.Position) bool) (*batchlog.Batch, error) {
	return batchlog.Search(ctx, c.log.Get, c.head, func(l *batchlog.Batch) (bool, error) { return holds(l.After), nil })
}

// isAtBatch finds out whether a batch before the head ended in the file's state.
func (c *comparison) isAtBatch(ctx context.Context, r *Relation) (bool, error) {
	if c.local == (replica.Position{}) {
		// Taking the state spares a new file the chunks that were forgotten, and the packs that were merged.
		r.Order, r.Reload = Behind, c.head.After.Forgets > 0 || c.head.Expiring
		return true, nil
	}
	if !c.head.After.Reaches(c.local) || c.head.After == c.local {
		return false, nil
	}
	next, err := c.firstBatch(ctx, func(end replica.Position) bool { return !c.local.Reaches(end) })
	if err != nil || next.Number == 1 {
		return false, err
	}
	previous, err := c.log.Get(ctx, next.Number-1)
	if err != nil || previous.After != c.local {
		return false, err
	}
	if found, err := c.contains(ctx, previous); err != nil || !found {
		return false, err
	}
	// A file that needed the log's state as proof may have stopped in the middle of a reload. It then
	// lacks the chunks that the log forgot later, which the next batches may still refer to.
	unsure := c.readRows && c.local.Forgets != c.head.After.Forgets
	r.Order, r.Previous, r.Reload = Behind, previous, next.Number <= c.head.Base.Number || unsure
	return true, nil
}

// isAheadOfUnfinished finds out whether all that the file lacks is the chunks of a push that has
// not finished, while it has more than chunks of its own.
func (c *comparison) isAheadOfUnfinished(ctx context.Context, r *Relation) (bool, error) {
	end := c.head.After.WithoutChunks()
	if !c.local.Reaches(end) || c.local.WithoutChunks() == end {
		return false, nil
	}
	if end != (replica.Position{}) {
		finished, err := c.firstBatch(ctx, func(at replica.Position) bool { return at.Reaches(end) })
		if err != nil || finished.After.Chunk >= c.head.After.Chunk {
			return false, err
		}
		marked, err := c.bookmarked(ctx)
		found := marked != nil && marked.Number >= finished.Number
		if err == nil && !found {
			found, err = c.contains(ctx, finished)
		}
		if err != nil || !found {
			return false, err
		}
		end = finished.After
	}
	r.End, r.Unfinished = end, true
	return true, nil
}

// bookmarked returns the batch of the file's bookmark, or nil if the log has no such batch.
func (c *comparison) bookmarked(ctx context.Context) (*batchlog.Batch, error) {
	if c.bookmark.Batch <= 0 || c.bookmark.Batch > c.head.Number {
		return nil, nil
	}
	l, err := c.log.Get(ctx, c.bookmark.Batch)
	if err != nil || l.Summary().Fingerprint != c.bookmark.State || !c.local.Reaches(l.After.WithoutChunks()) {
		return nil, err
	}
	return l, nil
}

// bookmarkReaches reports whether the bookmark shows that both sides have had the same rows up to a revision.
// It shows nothing of a log that has gone back since, which another replica may have filled again.
// Another file has no batches that would rule that out, so an ordinary bookmark of a file shows nothing either.
func (c *comparison) bookmarkReaches(ctx context.Context, revision int64) (bool, error) {
	if c.bookmark.Revision < revision || c.bookmark.Revision > c.head.After.Transaction {
		return false, nil
	}
	if c.bookmark.State == 0 { // a replay hands down only the revision, and carries the unnamed payloads itself
		return true, nil
	}
	marked, err := c.bookmarked(ctx)
	return marked != nil, err
}

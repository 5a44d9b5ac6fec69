package lineage

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Order says whether a file is ahead of a log, is behind it, or has diverged from it.
type Order int

// The possible results of comparing a file with a log.
const (
	Ahead    Order = iota // the file has had everything that the log has; the two may be equal
	Behind                // the log has had everything that the file has, and has more
	Diverged              // the file and the log each have something that the other is not known to have had
)

// Relation is the result of comparing a file with a log.
type Relation struct {
	Order Order
	// Local is the file's position.
	Local replica.Position
	// LogEnd is the log's position. If AbandonsUnfinishedPush is true, the file is ahead, and LogEnd excludes the
	// chunks of an unfinished push whose row ids the file needs for its own chunks.
	LogEnd                 replica.Position
	AbandonsUnfinishedPush bool
	// ReplacesState is true if a file that is ahead must send its whole state, since it may never have been in the log's.
	ReplacesState bool

	// Previous is set only if the file is behind. It is the batch that ended in the file's state, or nil if there
	// is none.
	Previous *batchlog.Batch
	// NeedsReload is true if a file that is behind must adopt the log's whole state. Otherwise the file can apply
	// the batches after Previous.
	NeedsReload bool

	// Common is set only after a divergence. It is the last transaction that both the file and the log are known to
	// have had.
	Common int64
	// IsCommonExact is true if the file and the log are known to share no transaction after Common.
	IsCommonExact bool
	// IsInDoubt is true if the file may merely be ahead or behind, and a forget has removed the rows that would tell.
	IsInDoubt bool
	// MayBeBehind is true if no difference was found, but the trim has deleted the tombstone that would show
	// whether the log had the file's last commit.
	MayBeBehind bool
	// LogLacksOnlyUnreferenced is true if the log has had the file's last commit, and only lacks unreferenced
	// payloads from before that commit.
	LogLacksOnlyUnreferenced bool
	// LocalOnlyPayloads lists the file's payloads that the log lacks and is not known to have forgotten.
	LocalOnlyPayloads []digest.Digest
	// Difference describes the first difference between the file and the log, for an error message.
	Difference string
}

// comparison holds the state of one call of Relate.
type comparison struct {
	file         File
	filePosition replica.Position
	bookmark     replica.Bookmark // the last state that the file is known to have shared with the log
	log          Log
	head         *batchlog.Batch
	usedLogState bool // a proof needed the log's whole state
}

// Relate compares a file with a log. remote is the id under which the file bookmarks that log. If another process
// runs a forget on the file meanwhile, the result may be wrong. The caller can detect this: Relation.Local then
// counts fewer forgets than the file does.
func Relate(ctx context.Context, file File, log Log, remote uint64) (*Relation, error) {
	local, err := file.Position(ctx)
	c := &comparison{file: file, filePosition: local, bookmark: BookmarkOf(file, remote), log: log, head: log.Head()}
	r := &Relation{Local: local}
	if err != nil || c.head == nil {
		return r, err
	}
	r.LogEnd = c.head.After
	for _, question := range []func(context.Context, *Relation) (bool, error){c.isAhead, c.isAtEarlierBatch, c.isAheadOfUnfinishedPush, c.isAheadByCommits} {
		if yes, err := question(ctx, r); err != nil || yes {
			return r, err
		}
	}
	return r, c.behindOrDiverged(ctx, r)
}

func (c *comparison) isAhead(ctx context.Context, _ *Relation) (bool, error) {
	return c.fileHadState(ctx, c.head)
}

// fileHadState reports whether the file is, or once was, in the state after batch l.
//
// Rule 6: only then may the file send what follows that state. The proof is the file's own rows, a bookmark or its
// journal, and never a row that the file lacks.
func (c *comparison) fileHadState(ctx context.Context, l *batchlog.Batch) (bool, error) {
	if !c.filePosition.IsAtLeast(l.After) {
		return false, nil
	}
	proved, err := HadTip(ctx, c.file, c.filePosition, l)
	if err == nil && !proved && c.filePosition.Forgets != l.After.Forgets {
		proved, err = c.journalHasTip(ctx, l)
	}
	if err != nil || !proved {
		return false, err
	}
	return c.hasTail(ctx, l)
}

// HadTip reports whether a file at position local has the same last transaction, chunk and payload as batch l. If
// the file has run a forget since, a bookmark with the batch's fingerprint also counts.
func HadTip(ctx context.Context, file File, local replica.Position, l *batchlog.Batch) (bool, error) {
	if !local.IsAtLeast(l.After) {
		return false, nil
	}
	want := l.AsTombstone().Fingerprint
	tip, err := TipOf(ctx, file, l.After)
	same := bucketformat.Fingerprint(l.After, &tip) == want
	if err != nil || same || local.Forgets == l.After.Forgets {
		return same, err
	}
	bookmarks, err := file.Bookmarks()
	return slices.ContainsFunc(bookmarks, func(b replica.Bookmark) bool { return b.StateHash == want }), err
}

// journalHasTip proves from the file's journal of forgets that the file had the tip of batch l. That is needed if
// there is no bookmark, as after a push that was killed. The journal must have the batch's last forget and last
// transaction. Only the head reveals the id of a forget, so the log must have had no forget since batch l.
func (c *comparison) journalHasTip(ctx context.Context, l *batchlog.Batch) (bool, error) {
	if l.After.Forgets != c.head.After.Forgets {
		return false, nil
	}
	if id, err := c.file.ForgetID(ctx, l.After.Forgets); err != nil || id != c.head.Tip.Forget {
		return false, err
	}
	return c.hadCommit(ctx, l)
}

// hadCommit reports whether the file has the last transaction of batch l, or had it before a forget that the file's
// journal lists.
func (c *comparison) hadCommit(ctx context.Context, l *batchlog.Batch) (bool, error) {
	if l.After.Transaction == 0 {
		return true, nil
	}
	return c.file.HadRecord(ctx, l.After.Transaction, l.AsTombstone().LastRecordSum)
}

// firstBatch returns the first batch whose end position satisfies match, or else the head.
func (c *comparison) firstBatch(ctx context.Context, match func(end replica.Position) bool) (*batchlog.Batch, error) {
	return batchlog.Search(ctx, c.log.Get, c.head, func(l *batchlog.Batch) (bool, error) { return match(l.After), nil })
}

// isAtEarlierBatch reports whether a batch before the head ended in the file's current state. If so, it fills in r.
func (c *comparison) isAtEarlierBatch(ctx context.Context, r *Relation) (bool, error) {
	if c.filePosition == (replica.Position{}) {
		// A new file adopts the whole state, so that it need not fetch forgotten chunks or read packs that were
		// merged.
		r.Order, r.NeedsReload = Behind, c.head.After.Forgets > 0 || c.head.IsFormat3
		return true, nil
	}
	if !c.head.After.IsAtLeast(c.filePosition) || c.head.After == c.filePosition {
		return false, nil
	}
	next, err := c.firstBatch(ctx, func(end replica.Position) bool { return !c.filePosition.IsAtLeast(end) })
	if err != nil || next.Number == 1 {
		return false, err
	}
	previous, err := c.log.Get(ctx, next.Number-1)
	if err != nil || previous.After != c.filePosition {
		return false, err
	}
	if found, err := c.fileHadState(ctx, previous); err != nil || !found {
		return false, err
	}
	// If the proof needed the log's whole state, the file may have stopped in the middle of a reload. It then lacks
	// the chunks that the log forgot later, which the next batches may still refer to.
	unsure := c.usedLogState && c.filePosition.Forgets != c.head.After.Forgets
	r.Order, r.Previous, r.NeedsReload = Behind, previous, next.Number <= c.head.Base.Number || unsure
	return true, nil
}

// isAheadOfUnfinishedPush reports whether the file lacks only the chunks of an unfinished push, and has new rows
// other than chunks. If so, it fills in r.
func (c *comparison) isAheadOfUnfinishedPush(ctx context.Context, r *Relation) (bool, error) {
	end := c.head.After.WithoutChunks()
	if !c.filePosition.IsAtLeast(end) || c.filePosition.WithoutChunks() == end {
		return false, nil
	}
	if end != (replica.Position{}) {
		finished, err := batchlog.BeforeUnfinishedPush(ctx, c.log.Get, c.head)
		if err != nil || finished == nil {
			return false, err
		}
		bookmarked, err := c.bookmarkedBatch(ctx)
		found := bookmarked != nil && bookmarked.Number >= finished.Number
		if err == nil && !found {
			found, err = c.fileHadState(ctx, finished)
		}
		if err != nil || !found {
			return false, err
		}
		end = finished.After
	}
	r.LogEnd, r.AbandonsUnfinishedPush = end, true
	return true, nil
}

// bookmarkedBatch returns the batch that the file's bookmark refers to, or nil if the log has no such batch.
func (c *comparison) bookmarkedBatch(ctx context.Context) (*batchlog.Batch, error) {
	if c.bookmark.Batch <= 0 || c.bookmark.Batch > c.head.Number {
		return nil, nil
	}
	l, err := c.log.Get(ctx, c.bookmark.Batch)
	if err != nil || l.AsTombstone().Fingerprint != c.bookmark.StateHash || !c.filePosition.IsAtLeast(l.After.WithoutChunks()) {
		return nil, err
	}
	return l, nil
}

// bookmarkReaches reports whether the bookmark shows that the file and the log have had the same rows up to
// revision. It shows nothing if the log was rolled back since, because another replica may have refilled the log.
// Another file has no batches that could rule out a rollback, so an ordinary bookmark of a file shows nothing
// either.
func (c *comparison) bookmarkReaches(ctx context.Context, revision int64) (bool, error) {
	if c.bookmark.Revision < revision || c.bookmark.Revision > c.head.After.Transaction {
		return false, nil
	}
	if c.bookmark.StateHash == 0 { // a replay passes on only the bookmark's revision, and copies the unreferenced payloads itself
		return true, nil
	}
	bookmarked, err := c.bookmarkedBatch(ctx)
	return bookmarked != nil, err
}

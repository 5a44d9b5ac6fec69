package lineage

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// behindOrDiverged sets r.Order when neither the file nor the log is known to have been in the other's current
// state.
//
// Rule 7: the file may adopt the log's state only if the log has had the file's last commit, and has the file's
// unreferenced payloads. The file then loses only chunks that no payload lists, and forgets that it has not pushed.
func (c *comparison) behindOrDiverged(ctx context.Context, r *Relation) error {
	rows, err := c.log.Rows(ctx)
	if err != nil {
		return err
	}
	common, err := c.lastCommon(ctx, rows)
	if err != nil {
		return err
	}
	r.Order, r.Common, r.IsCommonExact = Diverged, common.Transaction, true
	if err := c.findLocalOnlyPayloads(ctx, r, rows, common); err != nil {
		return err
	}
	if common.Transaction < c.filePosition.Transaction {
		if r.IsCommonExact, err = c.isCommonExact(ctx, common.Transaction); err != nil {
			return err
		}
		err = c.findDoubt(ctx, r, rows, common)
		if err != nil {
			return err
		}
		r.Difference, err = c.describeDivergence(ctx, rows, common.Transaction)
		return err
	}
	if len(r.LocalOnlyPayloads) > 0 {
		r.Difference = fmt.Sprintf("only the file has payload %v, which has no name", r.LocalOnlyPayloads[0])
		return c.findDoubt(ctx, r, rows, common)
	}
	r.Order, r.NeedsReload = Behind, true
	return nil
}

// lastCommon returns the last transaction that both the file and the log are known to have had, and a payload row
// up to which they are known to have been equal. Each kind of proof may move the result forward. If a forget has
// removed the proof, the result is too early. That is safe: it can only turn "behind" into "diverged", and then
// neither database is changed.
func (c *comparison) lastCommon(ctx context.Context, rows replica.Reader) (common replica.Position, err error) {
	bookmarked, err := c.bookmarkedBatch(ctx)
	if err != nil {
		return common, err
	}
	if bookmarked != nil {
		common = bookmarked.After
	}
	hadLast, err := c.hadLastRecord(ctx, rows)
	if err != nil {
		return common, err
	}
	if hadLast {
		common.Transaction = c.head.After.Transaction
	}
	// recordIfCommon reports whether the file had batch l's last commit. If so, it advances common.Transaction.
	recordIfCommon := func(l *batchlog.Batch) (bool, error) {
		had, err := c.hadCommit(ctx, l)
		if had {
			common.Transaction = max(common.Transaction, l.After.Transaction)
		}
		return had || l.After.Transaction <= common.Transaction, err
	}
	// The file and the log may have diverged within the first batch whose last commit the file has not had.
	firstUnshared, err := batchlog.Search(ctx, c.log.Get, c.head, func(l *batchlog.Batch) (bool, error) {
		had, err := recordIfCommon(l)
		return !had || l.After.Transaction >= c.filePosition.Transaction, err
	})
	if err != nil {
		return common, err
	}
	// If the log has had the file's last commit, that commit was in this batch.
	withLastCommit, err := c.firstBatch(ctx, func(end replica.Position) bool { return end.Transaction >= c.filePosition.Transaction })
	if err != nil {
		return common, err
	}
	if _, err := recordIfCommon(withLastCommit); err != nil {
		return common, err
	}
	if was, err := c.fileHadState(ctx, withLastCommit); err != nil {
		return common, err
	} else if was {
		common.Transaction = max(common.Transaction, withLastCommit.After.Transaction)
		common.Payload = max(common.Payload, withLastCommit.After.Payload)
	}
	common.Transaction, err = c.lastMatchingCommit(ctx, common.Transaction, rows, recordsOf(withLastCommit), recordsOf(firstUnshared))
	return common, err
}

// lastMatchingCommit returns the last transaction, from common on, that matches between the file and any of the
// parts of the log. It stops where the two are seen to differ. A repair or a replay repeats a commit with its time,
// and perhaps under its number, so a match after a difference proves nothing.
func (c *comparison) lastMatchingCommit(ctx context.Context, common int64, parts ...replica.Reader) (int64, error) {
	alike := []int64{common}
	last := max(common, c.filePosition.Transaction) // the latest transaction that the file and the log can have in common
	var errJournal error
	forgot := func(t *catalog.Transaction) bool {
		had, err := c.forgotFactsAbout(ctx, t)
		errJournal = cmp.Or(errJournal, err)
		return had
	}
	for _, theirs := range parts {
		err := replica.Join(replica.RecordsOf(ctx, c.file, common, last), replica.RecordsOf(ctx, theirs, common, last), func(a, b *replica.Record) {
			switch {
			case a == nil || b == nil || a.ID > last:
			case sameCommit(a.Bytes, b.Bytes, forgot):
				alike = append(alike, a.ID)
			case !sameTime(a.Bytes, b.Bytes):
				last = a.ID - 1
			}
		})
		if err != nil {
			return common, err
		}
	}
	return slices.Max(slices.DeleteFunc(alike, func(id int64) bool { return id > last })), errJournal
}

// forgotFactsAbout reports whether the file's transaction with id t.ID had facts about all the entities in t, until
// a forget in the file's journal removed those facts.
func (c *comparison) forgotFactsAbout(ctx context.Context, t *catalog.Transaction) (_ bool, err error) {
	var edits []catalog.TransactionEdit
	sort.Search(int(c.filePosition.Forgets), func(forgets int) bool { // find the oldest forget that the journal still covers
		removal, failed := c.file.RemovalSince(ctx, replica.Position{Transaction: t.ID, Forgets: int64(forgets)})
		err = cmp.Or(err, failed)
		if removal != nil {
			edits = removal.Edits
		}
		return removal != nil
	})
	if len(edits) == 0 || edits[len(edits)-1].Transaction != t.ID {
		return false, err
	}
	return !slices.ContainsFunc(t.Facts, func(f catalog.Fact) bool {
		_, edited := slices.BinarySearch(edits[len(edits)-1].Entities, f.Entity)
		return !edited
	}), err
}

// recordsOf returns the transactions of batch l. A later forget may have removed them from the log's current state.
func recordsOf(l *batchlog.Batch) replica.Reader {
	s := bucketformat.NewState()
	for _, r := range l.Rows.Records {
		s.AddRecord(r)
	}
	return s
}

// sameCommit reports whether two records with the same id are the same commit, although a forget may have removed
// facts from either. They must have the same time, and no contradicting facts. Clocks can stand still, so the time
// alone is not enough: the records must also share a fact, or one must be empty, or forgot must confirm that a once
// had facts about the entities of b. A commit that a repair has restored never matches the lost original.
func sameCommit(a, b []byte, forgot func(*catalog.Transaction) bool) bool {
	if bytes.Equal(a, b) {
		return true
	}
	one, errOne := catalog.DecodeRecord(a)
	other, errOther := catalog.DecodeRecord(b)
	if errOne != nil || errOther != nil || !one.Time.Equal(other.Time) || isRescued(one) != isRescued(other) {
		return false
	}
	type about struct {
		entity    int64
		attribute string
	}
	values := make(map[about]catalog.Value, len(one.Facts))
	for _, f := range one.Facts {
		values[about{f.Entity, f.Attribute}] = f.Value
	}
	shared := len(one.Facts) == 0 || len(other.Facts) == 0
	for _, f := range other.Facts {
		v, both := values[about{f.Entity, f.Attribute}]
		if both && !v.Equal(&f.Value) {
			return false
		}
		shared = shared || both
	}
	return shared || forgot(other)
}

// isRescued reports whether t is a commit that a repair has restored to a bucket.
func isRescued(t *catalog.Transaction) bool {
	return slices.ContainsFunc(t.Facts, func(f catalog.Fact) bool {
		return f.Entity == catalog.Root && f.Attribute == tree.AttributeRescuing && f.Value.Kind == catalog.JSON
	})
}

// isCommonExact reports whether the file is known not to have pushed any commit after transaction common. Such a
// push would have written the log's next batch with a transaction, and that batch would end with a commit of the
// file.
func (c *comparison) isCommonExact(ctx context.Context, common int64) (bool, error) {
	next, err := c.firstBatch(ctx, func(end replica.Position) bool { return end.Transaction > common })
	if err != nil {
		return false, err
	}
	if next.After.Transaction <= common {
		return true, nil
	}
	if next.Number > 1 {
		before, err := c.log.Get(ctx, next.Number-1)
		if err != nil || before.IsTrimmed { // the trim may have deleted the batch of such a push
			return false, err
		}
	}
	end := next.After.WithoutChunks()
	if c.filePosition.Forgets > end.Forgets {
		end.Payload = 0 // a pull that stops at a revision may end before payloads that were forgotten
	}
	if !c.filePosition.IsAtLeast(end) {
		return true, nil
	}
	if had, err := c.hadCommit(ctx, next); err != nil || had {
		return false, err
	}
	// The file's lack of the commit is proof only if its journal lists every forget since that batch.
	removal, err := c.file.RemovalSince(ctx, next.After)
	return removal != nil, err
}

// findDoubt sets r.IsInDoubt and r.MayBeBehind. There is no doubt if two commits with one number are seen to differ, or
// if the side that could be ahead has not forgotten since the common position.
func (c *comparison) findDoubt(ctx context.Context, r *Relation, rows replica.Reader, common replica.Position) error {
	file, end := c.filePosition, c.head.After
	differ := false
	own, theirs := replica.RecordsOf(ctx, c.file, common.Transaction, file.Transaction), replica.RecordsOf(ctx, rows, common.Transaction, file.Transaction)
	err := replica.Join(own, theirs, func(a, b *replica.Record) {
		differ = differ || a != nil && b != nil && !sameTime(a.Bytes, b.Bytes)
	})
	if err != nil || differ {
		return err
	}
	fileForgot := file.Forgets > end.Forgets && file.IsAtLeast(end.WithoutChunks())
	logForgot := end.Forgets > common.Forgets && end.Transaction >= file.Transaction
	if !r.IsCommonExact {
		r.MayBeBehind, err = c.mayEndTrimmedBatch(ctx)
	}
	r.IsInDoubt = fileForgot || logForgot
	return err
}

// mayEndTrimmedBatch reports whether the trim may have deleted a batch that ended with the file's last commit.
func (c *comparison) mayEndTrimmedBatch(ctx context.Context) (bool, error) {
	last := c.filePosition.Transaction
	withLastCommit, err := c.firstBatch(ctx, func(end replica.Position) bool { return end.Transaction >= last })
	if err != nil || withLastCommit.After.Transaction <= last || withLastCommit.Number == 1 {
		return false, err
	}
	before, err := c.log.Get(ctx, withLastCommit.Number-1)
	return err == nil && before.IsTrimmed, err
}

// describeDivergence describes, for an error message, how the file and the log continue after transaction common.
func (c *comparison) describeDivergence(ctx context.Context, rows replica.Reader, common int64) (string, error) {
	own, errOwn := c.file.Records(ctx, common, c.filePosition.Transaction, 1)
	theirs, errTheirs := rows.Records(ctx, common, c.head.After.Transaction, 1)
	if err := cmp.Or(errOwn, errTheirs); err != nil {
		return "", err
	}
	if len(own) == 0 || len(theirs) == 0 {
		return fmt.Sprintf("the file is at revision %d, the other side at %d, and each has stored or forgotten something that the other is not known to have",
			c.filePosition.Transaction, c.head.After.Transaction), nil
	}
	return fmt.Sprintf("the file continues with %s, the other side with %s", describeCommit(own[0]), describeCommit(theirs[0])), nil
}

// describeCommit describes a transaction by its number, its time, and the first node name that it sets.
func describeCommit(r replica.Record) string {
	t, err := catalog.DecodeRecord(r.Bytes)
	if err != nil {
		return fmt.Sprintf("revision %d", r.ID)
	}
	text := fmt.Sprintf("revision %d of %s", r.ID, t.Time.Format(time.RFC3339))
	for i := range t.Facts {
		if f := &t.Facts[i]; f.Attribute == catalog.AttributeName && f.Value.Kind == catalog.Text {
			return fmt.Sprintf("%s (%q)", text, f.Value.Bytes)
		}
	}
	return text
}

// RefineCommonOfFiles improves r.Common and r.IsCommonExact for two files that have diverged. A file has no batches
// that show where a push ended. So the result is exact only if the two files are seen to differ right after it, or
// if it is the revision in one file's bookmark of the other.
func RefineCommonOfFiles(ctx context.Context, r *Relation, file, other File, bookmarks ...replica.Bookmark) error {
	last := min(r.Local.Transaction, r.LogEnd.Transaction) // the latest transaction that both files can have in common
	err := replica.Join(replica.RecordsOf(ctx, file, r.Common, last), replica.RecordsOf(ctx, other, r.Common, last), func(a, b *replica.Record) {
		if a != nil && b != nil && !sameTime(a.Bytes, b.Bytes) {
			last = min(last, a.ID-1)
		}
	})
	r.IsCommonExact = r.Common == last
	for _, b := range bookmarks {
		if b.Revision > 0 && r.Common <= b.Revision && b.Revision <= last {
			r.Common, r.IsCommonExact = b.Revision, true
		}
	}
	return err
}

// sameTime reports whether two encoded transaction records are valid and have the same commit time.
func sameTime(a, b []byte) bool {
	one, errOne := catalog.DecodeRecord(a)
	other, errOther := catalog.DecodeRecord(b)
	return errOne == nil && errOther == nil && one.Time.Equal(other.Time)
}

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

// behindOrDiverged decides the case in which neither side is known to have been in the other's state.
//
// Rule 7: the file may take the log's state only if the log has had its last commit, and has its
// content without a name. It then loses nothing but unlisted chunks and forgets of its own.
func (c *comparison) behindOrDiverged(ctx context.Context, r *Relation) error {
	rows, err := c.log.Rows(ctx)
	if err != nil {
		return err
	}
	common, err := c.lastCommon(ctx, rows)
	if err != nil {
		return err
	}
	r.Order, r.Common, r.Exact = Diverged, common.Transaction, true
	if err := c.findOwn(ctx, r, rows, common); err != nil {
		return err
	}
	if common.Transaction < c.local.Transaction {
		if r.Exact, err = c.isExact(ctx, common.Transaction); err != nil {
			return err
		}
		if !r.Exact {
			r.MayBeBehind, err = c.mayBeBehind(ctx, rows, common.Transaction)
		}
		if err != nil {
			return err
		}
		r.What, err = c.describe(ctx, rows, common.Transaction)
		return err
	}
	if len(r.Own) > 0 {
		r.What = fmt.Sprintf("only the file has payload %v, which has no name", r.Own[0])
		return nil
	}
	r.Order, r.Reload = Behind, true
	return nil
}

// lastCommon returns the last transaction that both sides are known to have had, and a payload up
// to which they are known to have been equal. Each kind of proof may move the answer forward. Where
// proof is forgotten, the answer is too early. That is safe: it can only turn "behind" into
// "diverged", which changes nothing.
func (c *comparison) lastCommon(ctx context.Context, rows replica.Reader) (common replica.Position, err error) {
	marked, err := c.bookmarked(ctx)
	if err != nil {
		return common, err
	}
	if marked != nil {
		common = marked.After
	}
	// visit reports whether the file had a batch's last commit, and takes note if so.
	visit := func(l *batchlog.Batch) (bool, error) {
		had, err := c.hadCommit(ctx, l)
		if had {
			common.Transaction = max(common.Transaction, l.After.Transaction)
		}
		return had || l.After.Transaction <= common.Transaction, err
	}
	// The two may have parted within the first batch that the file has not had.
	parted, err := batchlog.Search(ctx, c.log.Get, c.head, func(l *batchlog.Batch) (bool, error) {
		had, err := visit(l)
		return !had || l.After.Transaction >= c.local.Transaction, err
	})
	if err != nil {
		return common, err
	}
	// If the log has had the file's last commit, this batch brought it.
	level, err := c.firstBatch(ctx, func(end replica.Position) bool { return end.Transaction >= c.local.Transaction })
	if err != nil {
		return common, err
	}
	if _, err := visit(level); err != nil {
		return common, err
	}
	if was, err := c.contains(ctx, level); err != nil {
		return common, err
	} else if was {
		common.Transaction = max(common.Transaction, level.After.Transaction)
		common.Payload = max(common.Payload, level.After.Payload)
	}
	common.Transaction, err = c.lastAlike(ctx, common.Transaction, rows, recordsOf(level), recordsOf(parted))
	return common, err
}

// lastAlike moves a common transaction forward by the records that the file and parts of the log have.
// It stops where the two are seen to differ. A repair or a replay repeats a commit with its time, and
// perhaps under its number, so a likeness after that proves nothing.
func (c *comparison) lastAlike(ctx context.Context, common int64, parts ...replica.Reader) (int64, error) {
	alike := []int64{common}
	last := max(common, c.local.Transaction) // that both can have had
	var errJournal error
	forgot := func(t *catalog.Transaction) bool {
		had, err := c.forgotFactsOf(ctx, t)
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

// forgotFactsOf reports whether the file's transaction of that id was about all the entities of another, before a
// forget that its journal lists.
func (c *comparison) forgotFactsOf(ctx context.Context, t *catalog.Transaction) (_ bool, err error) {
	var edits []catalog.Edit
	sort.Search(int(c.local.Forgets), func(forgets int) bool { // for the first that it lists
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

// recordsOf returns the transactions of a batch, which a forget may have taken from the state.
func recordsOf(l *batchlog.Batch) replica.Reader {
	s := bucketformat.NewState()
	for _, r := range l.Rows.Records {
		s.AddRecord(r)
	}
	return s
}

// sameCommit reports whether two records of one id are the same commit, of which either side may
// have forgotten some facts. They have the same time, and no fact in which they contradict each
// other. Clocks that stand still exist, so the time alone would not do: they share a fact, or the first
// side forgot those of the second. What a repair has brought back is another commit than the one that was lost.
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

func isRescued(t *catalog.Transaction) bool {
	return slices.ContainsFunc(t.Facts, func(f catalog.Fact) bool {
		return f.Entity == catalog.Root && f.Attribute == tree.AttributeRescuing && f.Value.Kind == catalog.JSON
	})
}

// isExact reports whether the file is known not to have pushed any commit after a common one. Such
// a push would have written the next batch with a transaction, and ended it with a commit of the file.
func (c *comparison) isExact(ctx context.Context, common int64) (bool, error) {
	next, err := c.firstBatch(ctx, func(end replica.Position) bool { return end.Transaction > common })
	if err != nil {
		return false, err
	}
	if next.After.Transaction <= common {
		return true, nil
	}
	if next.Number > 1 {
		before, err := c.log.Get(ctx, next.Number-1)
		if err != nil || before.Trimmed { // the batch of such a push may be gone
			return false, err
		}
	}
	end := next.After.WithoutChunks()
	if c.local.Forgets > end.Forgets {
		end.Payload = 0 // a pull that stops at a revision may end before payloads that were forgotten
	}
	if !c.local.Reaches(end) {
		return true, nil
	}
	if had, err := c.hadCommit(ctx, next); err != nil || had {
		return false, err
	}
	// "Not had" counts only if the journal lists all that the file may have forgotten since.
	removal, err := c.file.RemovalSince(ctx, next.After)
	return removal != nil, err
}

// mayBeBehind reports whether the trim may have taken a batch that ended with the file's last commit,
// while no transaction that both sides still have differs.
func (c *comparison) mayBeBehind(ctx context.Context, rows replica.Reader, common int64) (bool, error) {
	last := c.local.Transaction
	level, err := c.firstBatch(ctx, func(end replica.Position) bool { return end.Transaction >= last })
	if err != nil || level.After.Transaction <= last || level.Number == 1 {
		return false, err
	}
	before, err := c.log.Get(ctx, level.Number-1)
	if err != nil || !before.Trimmed {
		return false, err
	}
	differ := false
	err = replica.Join(replica.RecordsOf(ctx, c.file, common, last), replica.RecordsOf(ctx, rows, common, last), func(a, b *replica.Record) {
		differ = differ || a != nil && b != nil && !sameTime(a.Bytes, b.Bytes)
	})
	return !differ, err
}

// describe says how the two sides go on after a common transaction.
func (c *comparison) describe(ctx context.Context, rows replica.Reader, common int64) (string, error) {
	own, errOwn := c.file.Records(ctx, common, c.local.Transaction, 1)
	theirs, errTheirs := rows.Records(ctx, common, c.head.After.Transaction, 1)
	if err := cmp.Or(errOwn, errTheirs); err != nil {
		return "", err
	}
	if len(own) == 0 || len(theirs) == 0 {
		return fmt.Sprintf("the file is at revision %d, the other side at %d, and each has stored or forgotten something that the other is not known to have",
			c.local.Transaction, c.head.After.Transaction), nil
	}
	return fmt.Sprintf("the file continues with %s, the other side with %s", describeCommit(own[0]), describeCommit(theirs[0])), nil
}

// describeCommit returns a transaction's number, its time, and the first name in it.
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

// BaseOfFiles improves Relation.Common and Relation.Exact for two files that have diverged. A file
// has no batches that would say where a push ended. So the answer is exact only if the two are seen
// to differ right after it, or if it is the revision of a bookmark that one has of the other.
func BaseOfFiles(ctx context.Context, r *Relation, file, other File, bookmarks ...replica.Bookmark) error {
	last := min(r.Local.Transaction, r.End.Transaction) // that both can have had
	err := replica.Join(replica.RecordsOf(ctx, file, r.Common, last), replica.RecordsOf(ctx, other, r.Common, last), func(a, b *replica.Record) {
		if a != nil && b != nil && !sameTime(a.Bytes, b.Bytes) {
			last = min(last, a.ID-1)
		}
	})
	r.Exact = r.Common == last
	for _, b := range bookmarks {
		if b.Revision > 0 && r.Common <= b.Revision && b.Revision <= last {
			r.Common, r.Exact = b.Revision, true
		}
	}
	return err
}

func sameTime(a, b []byte) bool {
	one, errOne := catalog.DecodeRecord(a)
	other, errOther := catalog.DecodeRecord(b)
	return errOne == nil && errOther == nil && one.Time.Equal(other.Time)
}

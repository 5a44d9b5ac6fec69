package bucketdb

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/replica"
)

// Where either side has forgotten, the rows that would show a common past may be gone. Missing
// rows never count as proof, or a push could drop a commit that it has never seen.

// relateExpiring works out the relation where the file or the log has forgotten.
func (c *comparison) relateExpiring(ctx context.Context, r *relation) error {
	if ahead, err := c.contains(ctx, r.head); err != nil || ahead {
		return err
	}
	if c.local == (replica.Position{}) {
		r.from, r.reload = 1, true
		return nil
	}
	if found, err := c.findEnd(ctx, r); err != nil || found {
		return err
	}
	if found, err := c.findUnfinished(ctx, r); err != nil || found {
		return err
	}
	common, err := c.lastCommon(ctx)
	if err != nil {
		return err
	}
	what := fmt.Sprintf("the file is at revision %d, the bucket at %d, and each has committed or forgotten something that the other is not known to have",
		c.local.Transaction, r.head.After.Transaction)
	if common.Transaction == c.local.Transaction {
		s, err := c.headState(ctx)
		if err != nil {
			return err
		}
		if what, err = ownPayload(ctx, c.db, s.State, common.Payload); err != nil || what == "" {
			r.from, r.reload = 1, true
			return err
		}
	}
	return &DivergedError{Revision: common.Transaction, What: what}
}

// headState returns the log's state after its head.
func (c *comparison) headState(ctx context.Context) (_ *logState, err error) {
	if c.state == nil {
		if c.state, err = c.bucket.load(ctx, c.head); err != nil {
			c.state = nil
		}
	}
	return c.state, err
}

// wasAt reports whether a file has been in the state with a fingerprint, by its last rows then
// or, if it has forgotten since, by a bookmark.
func wasAt(ctx context.Context, db database, local, at replica.Position, fingerprint uint64) (bool, error) {
	if !reaches(local, at) {
		return false, nil
	}
	tip, err := tipOf(ctx, db, at)
	if same := batch.Fingerprint(at, &tip) == fingerprint; err != nil || same || local.Forgets == at.Forgets {
		return same, err
	}
	bookmarks, err := db.Bookmarks()
	return slices.ContainsFunc(bookmarks, func(b replica.Bookmark) bool { return b.State == fingerprint }), err
}

// contains reports whether the file has been in the state after a batch.
func (c *comparison) contains(ctx context.Context, l *batchlog.Batch) (bool, error) {
	was, err := wasAt(ctx, c.db, c.local, l.After, l.Summary().Fingerprint)
	if err == nil && !was && reaches(c.local, l.After) && c.local.Forgets != l.After.Forgets {
		was, err = c.remembers(ctx, l)
	}
	if err != nil || !was {
		return false, err
	}
	return c.hasTail(ctx, l)
}

// remembers reports whether the file's journal has the last forget and the last transaction of a
// batch after which the log has forgotten nothing. There is no bookmark after a push that was
// killed, or made by an earlier release.
func (c *comparison) remembers(ctx context.Context, l *batchlog.Batch) (bool, error) {
	if l.After.Forgets != c.head.After.Forgets {
		return false, nil
	}
	if id, err := c.db.ForgetID(ctx, l.After.Forgets); err != nil || id != c.head.Tip.Forget {
		return false, err
	}
	return c.hadLast(ctx, l)
}

func hasPayload(s *batch.State, p *replica.Payload) bool {
	own := s.Payloads[p.Row]
	return own != nil && own.Digest == p.Digest
}

// hadLast reports whether the file has, or has just forgotten, the last transaction of a batch.
func (c *comparison) hadLast(ctx context.Context, l *batchlog.Batch) (bool, error) {
	if l.After.Transaction == 0 {
		return true, nil
	}
	return c.db.HadRecord(ctx, l.After.Transaction, l.Summary().Record)
}

// findEnd looks for a batch that ends exactly where the file does.
func (c *comparison) findEnd(ctx context.Context, r *relation) (bool, error) {
	if !reaches(r.head.After, c.local) || r.head.After == c.local {
		return false, nil
	}
	from, _, err := c.bucket.search(ctx, r.head.Number, func(l *batchlog.Batch) (bool, error) { return !reaches(c.local, l.After), nil })
	if err != nil || from == 1 {
		return false, err
	}
	previous, err := c.bucket.log.MustGet(ctx, from-1)
	if err != nil || previous.After != c.local {
		return false, err
	}
	found, err := c.contains(ctx, previous)
	if found {
		// A file without a bookmark there may have stopped in a reload, which leaves out the chunks
		// that the log forgot later. The state has been read for it already.
		unsure := c.state != nil && c.local.Forgets != r.head.After.Forgets
		r.from, r.previous, r.reload = from, previous, from <= r.head.Base.Number || unsure
	}
	return found, err
}

// withoutChunks returns the numbers of a position that never go back.
func withoutChunks(p replica.Position) replica.Position {
	p.Chunk = 0
	return p
}

// findUnfinished finds out whether all that the file lacks is the chunks of a push that has not
// finished, while it has more than chunks of its own.
func (c *comparison) findUnfinished(ctx context.Context, r *relation) (bool, error) {
	end := withoutChunks(r.head.After)
	if !reaches(c.local, end) || withoutChunks(c.local) == end {
		return false, nil
	}
	if end != (replica.Position{}) {
		_, l, err := c.bucket.search(ctx, r.head.Number, func(l *batchlog.Batch) (bool, error) { return reaches(l.After, end), nil })
		if err != nil || l.After.Chunk >= r.head.After.Chunk {
			return false, err
		}
		marked, err := c.bookmarked(ctx)
		found := marked != nil && marked.Number >= l.Number
		if err == nil && !found {
			found, err = c.contains(ctx, l)
		}
		if err != nil || !found {
			return false, err
		}
		end = l.After
	}
	r.finished = &end
	return true, nil
}

// bookmarked returns the batch of the file's bookmark, or nil if the log has no such batch.
func (c *comparison) bookmarked(ctx context.Context) (*batchlog.Batch, error) {
	b := bookmarkOf(c.db, c.bucket.place())
	if b.Batch <= 0 || b.Batch > c.head.Number {
		return nil, nil
	}
	l, err := c.bucket.log.MustGet(ctx, b.Batch)
	if err != nil || l.Summary().Fingerprint != b.State || !reaches(c.local, withoutChunks(l.After)) {
		return nil, err
	}
	return l, nil
}

// lastCommon returns the last transaction that both are known to have had, and a payload up to
// which they are known to have been the same.
func (c *comparison) lastCommon(ctx context.Context) (common replica.Position, err error) {
	note := func(at replica.Position) { common = farther(common, at) }
	if marked, err := c.bookmarked(ctx); err != nil {
		return common, err
	} else if marked != nil {
		note(marked.After)
	}
	// What the file has forgotten makes this stop too early.
	_, parted, err := c.bucket.search(ctx, c.head.Number, func(l *batchlog.Batch) (bool, error) {
		had, err := c.hadLast(ctx, l)
		if had {
			note(replica.Position{Transaction: l.After.Transaction})
		}
		return !had || c.isLevel(l), err
	})
	level := parted // the batch that brought the file's last transaction, if any did
	if err == nil && !c.isLevel(parted) {
		_, level, err = c.bucket.search(ctx, c.head.Number, func(l *batchlog.Batch) (bool, error) { return c.isLevel(l), nil })
	}
	if err != nil {
		return common, err
	}
	if had, err := c.hadLast(ctx, level); err != nil {
		return common, err
	} else if had {
		note(replica.Position{Transaction: level.After.Transaction})
	}
	if was, err := c.contains(ctx, level); err != nil {
		return common, err
	} else if was {
		note(level.After)
	}
	s, err := c.headState(ctx)
	if err != nil {
		return common, err
	}
	for _, records := range []map[int64][]byte{s.Records, recordsOf(&level.Rows), recordsOf(&parted.Rows)} {
		if common.Transaction, err = lastShared(ctx, c.db, records, common.Transaction); err != nil {
			return common, err
		}
	}
	return common, nil
}

// isLevel reports whether a batch reaches the file's last transaction, or is the head.
func (c *comparison) isLevel(l *batchlog.Batch) bool {
	return l.After.Transaction >= c.local.Transaction || l.Number == c.head.Number
}

func recordsOf(rows *replica.Rows) map[int64][]byte {
	records := make(map[int64][]byte, len(rows.Records))
	for _, r := range rows.Records {
		records[r.ID] = r.Bytes
	}
	return records
}

// lastShared returns the last of a file's transactions after one that is among some records, as
// it is or as it was before either side forgot some of its facts.
func lastShared(ctx context.Context, db database, records map[int64][]byte, last int64) (int64, error) {
	own, err := db.Records(ctx, last, math.MaxInt64-1, math.MaxInt)
	if err != nil {
		return last, err
	}
	for _, r := range slices.Backward(own) {
		if other, ok := records[r.ID]; ok && sameCommit(r.Bytes, other) {
			return r.ID, nil
		}
	}
	return last, nil
}

// sameCommit reports whether two records of one id have the same time, and no fact in which they
// contradict each other. Clocks that stand still exist, so the time alone would not do.
func sameCommit(a, b []byte) bool {
	one, err := catalog.DecodeRecord(a)
	other, also := catalog.DecodeRecord(b)
	if errors.Join(err, also) != nil || !one.Time.Equal(other.Time) {
		return false
	}
	type about struct {
		entity    int64
		attribute string
	}
	values, shared := make(map[about]catalog.Value, len(one.Facts)), len(one.Facts) == 0 || len(other.Facts) == 0
	for _, f := range one.Facts {
		values[about{f.Entity, f.Attribute}] = f.Value
	}
	for _, f := range other.Facts {
		if v, ok := values[about{f.Entity, f.Attribute}]; ok {
			if shared = true; !v.Equal(&f.Value) {
				return false
			}
		}
	}
	return shared
}

// ownPayload describes a payload after a row that a file has without a name and a state lacks, or
// returns "". The state must have had the file's transactions, and so all before what they name.
func ownPayload(ctx context.Context, db database, s *batch.State, after int64) (string, error) {
	unnamed, err := db.Unnamed(ctx)
	if err != nil || len(unnamed) == 0 {
		return "", err
	}
	payloads, err := db.Payloads(ctx, after, math.MaxInt64, math.MaxInt)
	for i := len(payloads) - 1; i >= 0 && unnamed[payloads[i].Row]; i-- {
		if p := &payloads[i]; !hasPayload(s, p) {
			return fmt.Sprintf("only the file has payload %v, which has no name", p.Digest), nil
		}
	}
	return "", err
}

// placeOf returns what stands for a place in a bookmark.
func placeOf(name []byte) uint64 { return catalog.ShortSum(sha256.Sum256(name)) }

func (b *bucket) place() uint64 { return placeOf(b.identity[:]) }

// bookmarkOf returns a file's bookmark of a place, or the zero value.
func bookmarkOf(db database, place uint64) replica.Bookmark {
	all, _ := db.Bookmarks() // it only saves time here
	if i := slices.IndexFunc(all, func(b replica.Bookmark) bool { return b.Place == place }); i >= 0 {
		return all[i]
	}
	return replica.Bookmark{}
}

// bookmark notes that a file has been in the state after a batch, which may be nil. A file that
// cannot be written does not forget either, so a failure does not matter.
func (b *bucket) bookmark(db database, l *batchlog.Batch, seen inventory) {
	if l == nil {
		return
	}
	mark := replica.Bookmark{Place: b.place(), State: l.Summary().Fingerprint, Batch: l.Number, PackTime: seen.time, PackSum: seen.sum}
	if old := bookmarkOf(db, mark.Place); seen != (inventory{}) || old.State != mark.State || old.Batch != mark.Batch {
		_ = db.SetBookmark(mark)
	}
}

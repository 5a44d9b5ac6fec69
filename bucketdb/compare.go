package bucketdb

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
)

// relation describes the relative positions of a file and a bucket that have not
// diverged.
type relation struct {
	local replica.Position
	head  *batchlog.Batch // nil while the log is empty
	// from is the first batch with rows that the file lacks, or zero.
	from int64
	// previous is the batch before from, or nil when that is the first.
	previous *batchlog.Batch
	// reload says that the file is behind, but cannot go on by the batches.
	reload bool
	// finished, if not nil, is the end of the log without an unfinished push's chunks, which
	// are in the way of the file's.
	finished *replica.Position
	state    *logState // after the head, if that had to be read
}

// end returns the bucket's last position.
func (r *relation) end() replica.Position {
	if r.head == nil {
		return replica.Position{}
	}
	if r.finished != nil {
		return *r.finished
	}
	return r.head.After
}

// comparison works out a relation.
type comparison struct {
	bucket *bucket
	db     database
	local  replica.Position
	head   *batchlog.Batch
	state  *logState // see headState
}

// compare returns the relative positions of a file and the bucket, or the error
// [DivergedError].
func (b *bucket) compare(ctx context.Context, db database) (r *relation, err error) {
	b.near(bookmarkOf(db, b.place()).Batch)
	for {
		c := comparison{bucket: b, db: db}
		if c.local, err = db.Position(ctx); err != nil {
			return nil, err
		}
		if c.head, err = b.head(ctx); err != nil {
			return nil, err
		}
		r = &relation{local: c.local, head: c.head}
		switch {
		case c.head == nil:
			return r, nil
		case c.head.Expiring || c.local.Forgets > 0:
			err = c.relateExpiring(ctx, r)
		default:
			err = c.relate(ctx, r)
		}
		r.state = c.state
		// Another process may have forgotten the rows that were being compared.
		if now, other := db.Position(ctx); other != nil || now.Forgets == c.local.Forgets {
			return r, cmp.Or(err, other)
		} else if err == nil && r.from == 0 {
			return r, nil
		}
	}
}

// relate works out the relation where both have all rows that they ever had.
func (c *comparison) relate(ctx context.Context, r *relation) error {
	head := r.head
	if c.local == (replica.Position{}) && head.After != c.local {
		r.from = 1 // a file that is to become a clone
		return nil
	}
	agrees, err := c.agrees(ctx, head)
	if agrees && reaches(c.local, head.After) {
		agrees, err = c.hasTail(ctx, head)
	}
	if err != nil || agrees && reaches(c.local, head.After) {
		return err
	}
	if agrees && reaches(head.After, c.local) {
		// The first batch that reaches as far as the file, or further.
		k, at, err := c.bucket.search(ctx, head.Number, func(l *batchlog.Batch) (bool, error) { return reaches(l.After, c.local), nil })
		if err != nil {
			return err
		}
		if r.from, r.previous, err = c.join(ctx, k, at); err != nil || r.from != 0 {
			return err
		}
	}
	if found, err := c.findUnfinished(ctx, r); err != nil || found {
		return err
	}
	return c.parted(ctx, head.Number)
}

// join returns the batch from which the log continues the file, given the first
// batch that reaches as far. It returns zero when they have diverged.
func (c *comparison) join(ctx context.Context, k int64, at *batchlog.Batch) (from int64, previous *batchlog.Batch, err error) {
	if at.After == c.local {
		if has, err := c.has(ctx, at); err != nil || !has {
			return 0, nil, err
		}
		return k + 1, at, nil
	}
	// The file may end between two batches, or have parts of several: a push sends all
	// chunks before the rows that reference them.
	from, _, err = c.bucket.search(ctx, k, func(l *batchlog.Batch) (bool, error) { return !reaches(c.local, l.After), nil })
	if err != nil {
		return 0, nil, err
	}
	if from > 1 {
		if previous, err = c.bucket.log.MustGet(ctx, from-1); err != nil {
			return 0, nil, err
		}
		if has, err := c.has(ctx, previous); err != nil || !has {
			return 0, nil, err
		}
	}
	for l, err := range c.bucket.log.Range(ctx, from, k) {
		if err != nil {
			return 0, nil, err
		}
		what, err := c.difference(ctx, l)
		if err != nil || what != "" {
			return 0, nil, err
		}
	}
	return from, previous, nil
}

// reaches reports whether a position is at or beyond another in each of its
// numbers.
func reaches(p, other replica.Position) bool {
	return p.Transaction >= other.Transaction && p.Chunk >= other.Chunk && p.Payload >= other.Payload && p.Forgets >= other.Forgets
}

// agrees reports whether the last rows of a batch are the file's, as far as the
// file goes. A zero digest stands for a row that was removed before it was
// pushed.
func (c *comparison) agrees(ctx context.Context, l *batchlog.Batch) (bool, error) {
	if l.Expired != nil {
		return false, &batchlog.ExpiredError{Number: l.Number}
	}
	record, chunk, payload, err := c.db.At(ctx, l.After)
	if err != nil {
		return false, err
	}
	return (c.local.Transaction < l.After.Transaction || batch.RecordSum(record) == l.Tip.Record) &&
		(c.local.Chunk < l.After.Chunk || chunk == l.Tip.Chunk) &&
		(c.local.Payload < l.After.Payload || payload == l.Tip.Payload), nil
}

// search returns the first batch up to last for which a condition holds; it
// must hold for all later ones, the last included.
func (b *bucket) search(ctx context.Context, last int64, holds func(*batchlog.Batch) (bool, error)) (int64, *batchlog.Batch, error) {
	low, high := int64(0), last
	var at *batchlog.Batch
	for high-low > 1 || at == nil {
		middle := low + (high-low+1)/2
		if high-low == 1 {
			middle = high
		}
		l, err := b.log.MustGet(ctx, middle)
		if err != nil {
			return 0, nil, err
		}
		ok, err := holds(l)
		if err != nil {
			return 0, nil, err
		}
		switch {
		case ok:
			high, at = middle, l
		case middle == high:
			return 0, nil, damage.Errorf("batch %d of %s does not follow those before it", middle, b.store)
		default:
			low = middle
		}
	}
	return high, at, nil
}

// parted returns the error that says where a file and a log up to a number have
// diverged.
func (c *comparison) parted(ctx context.Context, last int64) error {
	// The first batch that the file does not have.
	_, at, err := c.bucket.search(ctx, last, func(l *batchlog.Batch) (bool, error) {
		agrees, err := c.agrees(ctx, l)
		return !agrees || !reaches(c.local, l.After) || l.Number == last, err
	})
	if err != nil {
		return err
	}
	d := &DivergedError{Revision: at.Before.Transaction}
	if d.What, err = c.difference(ctx, at); err != nil {
		return err
	}
	if d.What == "" {
		d.What = fmt.Sprintf("the file is at revision %d, with %d stored chunks and %d payloads, the bucket at %d, with %d and %d, and each has something the other lacks",
			c.local.Transaction, c.local.Chunk, c.local.Payload, at.After.Transaction, at.After.Chunk, at.After.Payload)
	}
	return d
}

// difference describes the first row of a batch that differs in the file, or
// returns "".
func (c *comparison) difference(ctx context.Context, l *batchlog.Batch) (string, error) {
	last := min(c.local.Transaction, l.After.Transaction)
	records, err := c.db.Records(ctx, l.Before.Transaction, last, batch.MaxSize)
	if err != nil {
		return "", err
	}
	for i, r := range l.Rows.Records {
		switch {
		case i >= len(records):
			if r.ID <= last {
				return fmt.Sprintf("the bucket has %s, the file has none of that number", told(r)), nil
			}
		case !bytes.Equal(records[i].Bytes, r.Bytes):
			return fmt.Sprintf("the file continues with %s, the bucket with %s", told(records[i]), told(r)), nil
		}
	}
	if len(records) > len(l.Rows.Records) {
		return fmt.Sprintf("the file has %s, which the bucket lacks", told(records[len(l.Rows.Records)])), nil
	}
	if what, err := c.payloads(ctx, l); what != "" || err != nil {
		return what, err
	}
	return c.chunks(ctx, l)
}

func (c *comparison) payloads(ctx context.Context, l *batchlog.Batch) (string, error) {
	theirs := make(map[int64]digest.Digest, len(l.Rows.Payloads))
	last := min(c.local.Payload, l.After.Payload)
	for i := range l.Rows.Payloads {
		if p := &l.Rows.Payloads[i]; p.Row <= last {
			theirs[p.Row] = p.Digest
		}
	}
	ours := make(map[int64]digest.Digest, len(theirs))
	for after := l.Before.Payload; ; {
		payloads, err := c.db.Payloads(ctx, after, last, 4096)
		if err != nil || len(payloads) == 0 {
			return unlike("payload", ours, theirs), err
		}
		for i := range payloads {
			after = payloads[i].Row
			ours[after] = payloads[i].Digest
		}
	}
}

func (c *comparison) chunks(ctx context.Context, l *batchlog.Batch) (string, error) {
	theirs := make(map[int64]digest.Digest, len(l.Rows.Chunks))
	last := min(c.local.Chunk, l.After.Chunk)
	for _, r := range l.Rows.Chunks {
		if r.Row <= last {
			theirs[r.Row] = r.Digest
		}
	}
	ours := make(map[int64]digest.Digest, len(theirs))
	for after := l.Before.Chunk; ; {
		chunks, err := c.db.Chunks(ctx, after, last, 4096)
		if err != nil || len(chunks) == 0 {
			return unlike("chunk", ours, theirs), err
		}
		for _, r := range chunks {
			after = r.Row
			ours[after] = r.Digest
		}
	}
}

// unlike describes the first row in which the two differ, or returns "".
func unlike(what string, ours, theirs map[int64]digest.Digest) string {
	first := int64(0)
	for _, rows := range []map[int64]digest.Digest{ours, theirs} {
		for row := range rows {
			if ours[row] != theirs[row] && (first == 0 || row < first) {
				first = row
			}
		}
	}
	if first == 0 {
		return ""
	}
	return fmt.Sprintf("the file has %s as its %s number %d, the bucket %s", orNone(ours[first]), what, first, orNone(theirs[first]))
}

func orNone(d digest.Digest) string {
	if d == (digest.Digest{}) {
		return "none"
	}
	return d.String()
}

// told describes a transaction: its number, its time, and the first name in it.
func told(r replica.Record) string {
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

// content describes the first difference between the chunks and payloads of a
// batch and those of the file, or returns "".
func (c *comparison) content(ctx context.Context, l *batchlog.Batch) (string, error) {
	if what, err := c.payloads(ctx, l); what != "" || err != nil {
		return what, err
	}
	return c.chunks(ctx, l)
}

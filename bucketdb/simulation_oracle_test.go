package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// oracle follows the log from outside, batch by batch, and checks its invariants. Of package batch
// it uses only the decoders.
type oracle struct {
	db      *memoryDB
	batches []loggedBatch
	states  []*memoryTables // before the first batch, and after each
	objects map[objectstore.Path][]byte

	chunks []*loggedChunk
	rows   map[int64]*loggedChunk
	named  map[objectstore.Path]bool // the packs that batches have introduced
	// old is the last batch that some GC could take for older than its grace period.
	old int64
	// purge is the last batch that brought a purge, or zero.
	purge int64
	// spare is the last batch of which a spare was written, or zero.
	spare int64
	// trim is the range of the log in which anything may lie, or nothing.
	trim bucketformat.Trim

	labels map[string]int64 // the revisions of what was written
	asks   map[string]*ask  // writes to live databases
}

// loggedBatch is a batch as it was written.
type loggedBatch struct {
	*bucketformat.Batch
	path objectstore.Path
	data []byte
	time time.Time // the store's
}

// loggedChunk is a chunk that the log has or had.
type loggedChunk struct {
	replica.Chunk
	places    []loggedPlace
	gone      int64 // the batch that removed it, or zero
	abandoned bool
}

// loggedPlace is where a chunk lies from a batch on.
type loggedPlace struct {
	since  int64
	pack   objectstore.Path
	offset int64
}

func newOracle() oracle {
	past := &ancestry{commits: make(map[int64]*pastCommit), forgets: make(map[catalog.ForgetID]*pastForget)}
	return oracle{
		db: &memoryDB{data: make(map[digest.Digest][]byte), past: past}, states: []*memoryTables{{}}, objects: make(map[objectstore.Path][]byte),
		rows: make(map[int64]*loggedChunk), named: make(map[objectstore.Path]bool), labels: make(map[string]int64), asks: make(map[string]*ask),
	}
}

// head returns the rows after the last batch.
func (o *oracle) head() *memoryTables { return o.states[len(o.batches)] }

// last returns the last batch, or the zero value.
func (o *oracle) last() loggedBatch {
	if len(o.batches) == 0 {
		return loggedBatch{Batch: new(bucketformat.Batch)}
	}
	return o.batches[len(o.batches)-1]
}

// batch checks and applies the next batch of the log.
func (w *world) batch(data []byte) {
	o := &w.oracle
	last, before := o.last(), o.head()
	b, err := bucketformat.Decode(data)
	if err != nil {
		w.fail("batch %d: %v", last.Number+1, err)
	}
	w.tell("batch %d: %+v, base %d, abandons %v, removes %v", b.Number, b.After, b.Base.Number, b.Abandons, b.Removes())
	if b.Abandons {
		w.abandon(b)
	}
	var previous digest.Digest
	if last.Number > 0 {
		previous = bucketformat.Sum(last.data)
	}
	if b.Number != last.Number+1 || b.Previous != previous || b.Before != o.db.at || b.Identity != w.identity {
		w.fail("rule: batch %d does not follow the one before", b.Number)
	}
	if b.Horizon < last.Horizon || last.Expiring && !b.Expiring || b.Base != last.Base && b.Base.Number <= last.Base.Number {
		w.fail("rule: batch %d takes the horizon, the format or the base back", b.Number)
	}
	w.places(b, last.Horizon)
	w.rows(b)
	o.batches, o.states = append(o.batches, loggedBatch{b, batchlog.Path(b.Number), data, w.now}), append(o.states, o.db.tables())
	w.descends(b.Number, before, o.head())
	if b.Base != last.Base {
		w.base(b.Base)
	}
	w.count("batches", 1)
}

// abandon drops the chunks of a push that did not finish.
func (w *world) abandon(b *bucketformat.Batch) {
	o := &w.oracle
	for row, c := range o.rows {
		if row > b.Before.Chunk {
			c.gone, c.abandoned = b.Number, true
			delete(o.rows, row)
		}
	}
	o.db.chunks = slices.DeleteFunc(slices.Clone(o.db.chunks), func(c replica.Chunk) bool { return c.Row > b.Before.Chunk })
	o.db.at.Chunk = min(o.db.at.Chunk, b.Before.Chunk)
	w.count("pushes abandoned", 1)
}

// places checks that the chunks that a batch adds or moves are where it says they are.
func (w *world) places(b *bucketformat.Batch, horizon int64) {
	o := &w.oracle
	packs := make([][]byte, len(b.Packs))
	for i, ref := range b.Packs {
		if ref.Name.InLog() {
			packs[i] = b.Pack // which was decoded with the batch
			continue
		}
		path := bucket.PackPath(ref.Name)
		if o.named[path] {
			w.fail("rule: batch %d introduces %s again", b.Number, path)
		}
		if bucket.TimeOf(ref.Name) <= horizon {
			w.fail("rule: batch %d names %s, which lies before the horizon", b.Number, path)
		}
		if packs[i], o.named[path] = o.objects[path], true; int64(len(packs[i])) != ref.Size {
			w.fail("needed: batch %d names %s of %d bytes, and there are %d", b.Number, path, ref.Size, len(packs[i]))
		}
	}
	place := func(c *loggedChunk, at bucketformat.Place) {
		data, err := w.compressor.Open(nil, packs[at.Pack][at.Offset:at.Offset+at.Stored], at.Codec, c.Size)
		if err != nil || digest.Of(data) != c.Digest {
			w.fail("needed: batch %d: chunk %d is not where it says: %v", b.Number, c.Row, err)
		}
		c.places = append(c.places, loggedPlace{b.Number, bucket.PackPath(b.Packs[at.Pack].Name), at.Offset})
	}
	for i, c := range b.Rows.Chunks {
		if slices.ContainsFunc(o.chunks, func(old *loggedChunk) bool { return old.Digest == c.Digest && !old.abandoned }) {
			w.count("chunks that came back", 1)
		}
		o.rows[c.Row] = &loggedChunk{Chunk: c}
		o.chunks = append(o.chunks, o.rows[c.Row])
		place(o.rows[c.Row], b.Places[i])
	}
	for _, m := range b.Moves {
		if o.rows[m.Row] == nil {
			w.fail("rule: batch %d moves chunk %d, which is not there", b.Number, m.Row)
		}
		place(o.rows[m.Row], m.Place)
	}
	w.count("chunks moved", len(b.Moves))
	w.count("packs retired", len(b.Retired))
}

// rows applies the rows of a batch, or those of its snapshot.
func (w *world) rows(b *bucketformat.Batch) {
	o, rows := &w.oracle, &b.Rows
	if b.Snapshot != (digest.Digest{}) {
		s := w.stateOf(b.Number, b.Snapshot)
		if s.at != b.After || slices.ContainsFunc(s.chunks, func(c replica.Chunk) bool { return o.rows[c.Row] == nil || o.rows[c.Row].Chunk != c }) {
			w.fail("rule: the snapshot of batch %d ends elsewhere, or has a chunk that the log lacks", b.Number)
		}
		o.db.chunks, o.db.payloads = nil, nil
		rows = &replica.Rows{Chunks: s.chunks, Payloads: s.payloads, Records: s.records, Removal: &replica.Removal{ID: b.Tip.Forget, All: true, Gaps: s.gaps}}
		w.count("forgets sent as snapshots", 1)
	} else if rows.Removal != nil {
		w.count("forgets sent as differences", 1)
	}
	if err := o.db.apply(b.Before, b.After, rows); err != nil || o.db.at != b.After {
		w.fail("rule: batch %d leads to %+v: %v", b.Number, o.db.at, err)
	}
	record, chunk, payload, _ := o.db.At(context.Background(), b.After)
	forget, _ := o.db.ForgetID(context.Background(), b.After.Forgets)
	if b.Tip != (bucketformat.Tip{Record: bucketformat.RecordSum(record), Chunk: chunk, Payload: payload, Forget: forget}) {
		w.fail("rule: batch %d says otherwise what its last rows are", b.Number)
	}
	for _, c := range o.rows {
		if there := slices.Contains(o.db.chunks, c.Chunk); c.gone == 0 && !there {
			c.gone = b.Number
		} else if c.gone != 0 && there {
			w.fail("rule: batch %d has chunk %d, which batch %d removed", b.Number, c.Row, c.gone)
		}
	}
}

// descends checks that batch n loses what members have forgotten, and nothing else.
func (w *world) descends(n int64, before, now *memoryTables) {
	if err := now.checkPast(); err != nil {
		w.fail("kept: the log after batch %d: %v", n, err)
	}
	if !now.includes(before) {
		w.fail("kept: batch %d drops a commit, a forget or a payload", n)
	}
	for c := now.commit; c != before.commit; c = c.parent {
		w.inOrder(c.label, c.record.ID, c.parent)
		w.count("commits", 1)
	}
	for f := now.forgot; f != before.forgot; f = f.parent {
		if slices.ContainsFunc(f.payloads, func(p replica.Payload) bool { return listsPayload(now.payloads, p) }) ||
			slices.ContainsFunc(f.chunks, func(c replica.Chunk) bool { return slices.Contains(now.chunks, c) }) {
			w.fail("forgotten: batch %d keeps content that its forget dropped", n)
		}
		if f.purged != "" {
			w.oracle.purge = n
			w.count("purges", 1)
		} else {
			w.inOrder(f.label, f.after.at.Transaction, nil)
			w.count("forgets", 1)
		}
	}
}

// snapshotOf returns the state in a snapshot.
func (w *world) snapshotOf(s bucket.Snapshot) *bucketformat.State {
	object := w.oracle.objects[s.Path()]
	state, err := bucketformat.DecodeState(io.NewSectionReader(bytes.NewReader(object), 0, int64(len(object))), w.identity, s.Number, s.Sum)
	if err != nil {
		w.fail("needed: the log names %s: %v", s.Path(), err)
	}
	return state
}

func (w *world) stateOf(n int64, sum digest.Digest) *memoryTables {
	return w.tablesOf(w.snapshotOf(bucket.Snapshot{Number: n, Sum: sum}))
}

func (w *world) tablesOf(s *bucketformat.State) *memoryTables {
	t := &memoryTables{at: s.Position, gaps: s.Gaps}
	var errs [3]error
	t.chunks, errs[0] = s.Chunks(context.Background(), 0, math.MaxInt64, math.MaxInt)
	t.payloads, errs[1] = s.Payloads(context.Background(), 0, math.MaxInt64, math.MaxInt)
	t.records, errs[2] = s.Records(context.Background(), 0, math.MaxInt64, math.MaxInt)
	if err := errors.Join(errs[:]...); err != nil {
		w.fail("snapshot: %v", err)
	}
	return t
}

// snapshotIsRight compares the rows and places of a base's snapshot, or of a spare, with the log.
func (w *world) snapshotIsRight(snapshot bucket.Snapshot) *bucketformat.State {
	o, s, n := &w.oracle, w.snapshotOf(snapshot), snapshot.Number
	if !w.tablesOf(s).equal(o.states[n]) {
		w.fail("snapshot: %s is not what the log has", snapshot.Path())
	}
	for _, c := range o.chunks {
		if c.places[0].since > n || c.gone != 0 && c.gone <= n {
			continue
		}
		var then loggedPlace
		for _, at := range c.places {
			if at.since <= n {
				then = at
			}
		}
		if at, _ := s.Chunk(c.Row); bucket.PackPath(at.Pack) != then.pack || at.Offset != then.offset {
			w.fail("snapshot: %s has chunk %d elsewhere", snapshot.Path(), c.Row)
		}
	}
	return s
}

// base checks a new base against the log.
func (w *world) base(base bucketformat.Base) {
	o := &w.oracle
	if base.Number > o.old {
		w.fail("grace: batch %d is the base, and only those up to %d are old enough", base.Number, o.old)
	}
	if s := w.snapshotIsRight(bucket.SnapshotOf(base)); int64(len(s.Packs)) != base.Packs {
		w.fail("snapshot: that of base %d has %d packs, not %d", base.Number, len(s.Packs), base.Packs)
	}
	for n := range base.Swept {
		if !o.isTombstone(batchlog.Path(n+1)) && !o.trim.Covers(n+1) {
			w.fail("rule: base %d says that batch %d is a tombstone", base.Number, n+1)
		}
	}
	w.count("bases", 1)
}

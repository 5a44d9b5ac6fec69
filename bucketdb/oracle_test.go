package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// oracle follows the log from outside, batch by batch, and checks its invariants.
type oracle struct {
	db      *memoryDB
	bytes   [][]byte // of the batches
	ends    []replica.Position
	horizon int64
	named   map[objectstore.Path]int64
	labels  map[string]int64 // the revisions of what was written
	asks    map[string]*ask  // writes to live databases
	order   []ordered        // those that are in the log
}

// observe processes new batches in the log.
func (w *world) observe() {
	for {
		data, _, err := objectstore.ReadAll(context.Background(), w.inner, batchlog.Path(int64(len(w.oracle.bytes))+1))
		if errors.Is(err, objectstore.ErrNotFound) {
			return
		}
		if err != nil {
			w.fail("log: %v", err)
		}
		w.batch(data)
	}
}

// batch checks and applies the next batch of the log.
func (w *world) batch(data []byte) {
	o := &w.oracle
	b, err := batch.Decode(data)
	if err != nil {
		w.fail("batch %d: %v", len(o.bytes)+1, err)
	}
	var previous digest.Digest
	if n := len(o.bytes); n > 0 {
		previous = batch.Sum(o.bytes[n-1])
	}
	if b.Abandons {
		o.db.chunks = slices.DeleteFunc(slices.Clone(o.db.chunks), func(c replica.Chunk) bool { return c.Row > b.Before.Chunk })
		o.db.at.Chunk = b.Before.Chunk
	}
	if b.Number != int64(len(o.bytes))+1 || b.Previous != previous || b.Before != o.db.at || b.Identity != w.identity {
		w.fail("rule: batch %d does not follow the one before", b.Number)
	}
	w.packs(b)
	for _, r := range b.Rows.Records {
		t, err := catalog.DecodeRecord(r.Bytes)
		if err != nil {
			w.fail("batch %d: %v", b.Number, err)
		}
		label := string(t.Facts[1].Value.Bytes)
		if o.labels[label] != 0 {
			w.fail("once: the write %q is in the log twice", label)
		}
		o.labels[label] = r.ID
		w.inOrder(label, r.ID, b.Number)
	}
	if err := o.db.apply(b.Before, b.After, &b.Rows); err != nil {
		w.fail("rule: batch %d: %v", b.Number, err)
	}
	record, chunk, payload, _ := o.db.At(context.Background(), b.After)
	if b.Tip != (batch.Tip{Record: batch.RecordSum(record), Chunk: chunk, Payload: payload}) {
		w.fail("rule: batch %d says otherwise what its last rows are", b.Number)
	}
	if b.Horizon < o.horizon {
		w.fail("rule: batch %d takes the horizon back", b.Number)
	}
	o.horizon = b.Horizon
	o.bytes, o.ends = append(o.bytes, data), append(o.ends, b.After)
}

// packs checks that a batch's chunks are where the batch says they are.
func (w *world) packs(b *batch.Batch) {
	packs := make([][]byte, len(b.Packs))
	for i, ref := range b.Packs {
		path := packPath(ref.Name)
		if _, own := ref.Name.LogNumber(); own {
			packs[i] = b.Pack // which was decoded with the batch
			continue
		}
		if _, ok := w.oracle.named[path]; ok {
			w.fail("rule: batch %d introduces %s again", b.Number, path)
		}
		w.oracle.named[path] = ref.Size
		if timeOf(ref.Name) <= w.oracle.horizon {
			w.fail("rule: batch %d names %s, which lies before the horizon", b.Number, path)
		}
		var err error
		if packs[i], _, err = objectstore.ReadAll(context.Background(), w.inner, path); err != nil || int64(len(packs[i])) != ref.Size {
			w.fail("named: batch %d names %s of %d bytes, and there is: %d bytes, %v", b.Number, path, ref.Size, len(packs[i]), err)
		}
	}
	for i, c := range b.Rows.Chunks {
		place := b.Places[i]
		data, err := w.compressor.Open(nil, packs[place.Pack][place.Offset:place.Offset+place.Stored], place.Codec, c.Size)
		if err != nil || digest.Of(data) != c.Digest {
			w.fail("named: batch %d: chunk %v is not where it says: %v", b.Number, c.Digest, err)
		}
	}
}

// deleted records a violation if the log refers to the deleted object.
func (w *world) deleted(path objectstore.Path) {
	if _, ok := w.oracle.named[path]; ok {
		w.violation = "named: " + string(path) + " was deleted, which the log names"
	}
}

// snapshotsAreRight compares the snapshots with the log.
func (w *world) snapshotsAreRight() {
	b := newBucket(w.inner, w.identity)
	numbers, err := b.snapshots(context.Background())
	if err != nil {
		w.fail("%v", err)
	}
	for _, n := range numbers {
		s, err := b.getSnapshot(context.Background(), n)
		if err == nil {
			err = s.fill()
		}
		if err == nil {
			_, err = s.verify(context.Background(), w.oracle.db, n, batch.Sum(w.oracle.bytes[n-1]))
			err = errors.Join(err, s.Close())
		}
		if err != nil {
			w.fail("snapshot: %v", err)
		}
		w.snapshots++
	}
}

// unchanged checks that the log and its bundles have not changed since they were written.
func (w *world) unchanged() {
	for _, meta := range w.listing(false) {
		s, ok := batchlog.SpanOf(meta.Path)
		if !ok {
			continue
		}
		data, _, err := objectstore.ReadAll(context.Background(), w.inner, meta.Path)
		if err != nil {
			w.fail("%v", err)
		}
		u, err := batch.DecodeBundle(data)
		if err != nil || u.First != s.First || !slices.EqualFunc(u.Batches, w.oracle.bytes[s.First-1:s.Last], bytes.Equal) {
			w.fail("bundle: %s is not what the log has: %v", meta.Path, err)
		}
		w.bundles++
	}
	w.snapshotsAreRight()
	for i, data := range w.oracle.bytes {
		now, _, err := objectstore.ReadAll(context.Background(), w.inner, batchlog.Path(int64(i)+1))
		if err != nil || !bytes.Equal(now, data) {
			w.fail("log: batch %d was changed: %v", i+1, err)
		}
	}
}

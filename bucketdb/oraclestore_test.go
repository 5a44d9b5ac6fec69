package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// The oracle sees every write and deletion, and checks after each that nothing needed is gone.

// observe takes note of what has changed in the store.
func (w *world) observe() {
	w.age()
	if len(w.touched) == 0 {
		return
	}
	for _, path := range w.touched {
		data, _, err := objectstore.ReadAll(context.Background(), w.inner, path)
		if err != nil && !errors.Is(err, objectstore.ErrNotFound) {
			w.fail("%v", err)
		}
		if w.oracle.objects[path] = data; err != nil {
			delete(w.oracle.objects, path)
		}
		w.isEncrypted(path, data)
		n, inLog := batchlog.Number(path)
		switch {
		case path == batchlog.TrimPath:
			w.trimGrows(data)
		case inLog && w.oracle.trim.Covers(n):
			w.inTrim(data)
		case inLog && n > w.oracle.last().Number:
			w.batch(data)
		case inLog:
			w.tombstone(w.oracle.batches[n-1], data)
		case err == nil:
			w.copyIsRight(path, data)
		}
	}
	w.touched = nil
	w.neededIsThere()
}

// isEncrypted checks that the store of an encrypted world does not show an object's bytes.
func (w *world) isEncrypted(path objectstore.Path, data []byte) {
	if w.key == nil || len(data) == 0 {
		return
	}
	if stored, _, err := objectstore.ReadAll(context.Background(), w.raw, path); err != nil || bytes.Contains(stored, data) {
		w.fail("encrypted: %s is not: %v", path, err)
	}
}

// age finds the batches that the running GCs may take for old.
func (w *world) age() {
	o := &w.oracle
	for _, p := range w.processes {
		for p.gc != nil && !p.gc.DryRun && o.old < o.last().Number && w.now.Sub(o.batches[o.old].time) >= p.gc.Grace {
			o.old++
		}
	}
}

func (o *oracle) isTombstone(path objectstore.Path) bool {
	return bucketformat.IsTombstone(o.objects[path])
}

// holds reports whether a pack, or the batch that it lies in, is there.
func (o *oracle) holds(path objectstore.Path) bool {
	return o.objects[path] != nil && !o.isTombstone(path)
}

// tombstone checks what has taken the place of a batch.
func (w *world) tombstone(b loggedBatch, data []byte) {
	t, err := bucketformat.DecodeTombstone(data, w.identity)
	if err != nil || *t != *b.Tombstone(bucketformat.Sum(b.data)) {
		w.fail("log: batch %d was deleted, or replaced with other than its tombstone: %v", b.Number, err)
	}
	w.count("tombstones", 1)
}

// copyIsRight compares a bundle or a spare with the log.
func (w *world) copyIsRight(path objectstore.Path, data []byte) {
	o := &w.oracle
	if s, ok := batchlog.SpanOf(path); ok {
		u, err := bucketformat.DecodeBundle(data)
		if err != nil || u.First != s.First || !slices.EqualFunc(u.Batches, o.batches[s.First-1:s.Last], func(a []byte, b loggedBatch) bool { return bytes.Equal(a, b.data) }) {
			w.fail("bundle: %s is not what the log has: %v", path, err)
		}
		w.count("bundles", 1)
	}
	if s, ok := bucket.ParseSnapshot(path); ok && s.Kind == bucket.Spare {
		w.snapshotIsRight(s)
		o.spare = max(o.spare, s.Number)
		w.count("spares", 1)
	}
}

// trusted returns the newest base whose own batch is a tombstone, or the zero value.
func (o *oracle) trusted() bucketformat.Base {
	for _, b := range slices.Backward(o.batches) {
		if b.Base.Number == 0 || o.isTombstone(batchlog.Path(b.Base.Number)) {
			return b.Base
		}
	}
	return bucketformat.Base{}
}

// hasSpare reports whether batch n has a spare, which batch zero needs not.
func (o *oracle) hasSpare(n int64) bool {
	for path := range o.objects {
		if s, ok := bucket.ParseSnapshot(path); ok && s.Kind == bucket.Spare && s.Number == n {
			return true
		}
	}
	return n == 0
}

// neededIsThere checks that the head can be cloned, and so can every state that is too recent to
// free.
func (w *world) neededIsThere() {
	o := &w.oracle
	need := func(path objectstore.Path, why string, n int64) {
		if !o.holds(path) {
			w.fail("needed: %s is gone, which has %s %d", path, why, n)
		}
	}
	trusted := o.trusted()
	if !o.hasSpare(o.spare) || o.spare < trusted.Number {
		w.fail("spare: that of batch %d is gone, or is older than base %d", o.spare, trusted.Number)
	}
	for _, base := range []bucketformat.Base{trusted, o.last().Base} {
		if base.Number > 0 {
			need(statePath(base.Number, base.Snapshot), "base", base.Number)
		}
	}
	for _, b := range o.batches[trusted.Number:] {
		if need(b.path, "batch", b.Number); b.Snapshot != (digest.Digest{}) {
			need(statePath(b.Number, b.Snapshot), "the rows of batch", b.Number)
		}
	}
	for _, c := range o.chunks {
		if c.gone == 0 || c.gone > o.old && !c.abandoned {
			need(c.places[len(c.places)-1].pack, "chunk", c.Row)
		}
	}
}

// onlyNeededIsLeft checks the store after a GC without a grace period.
func (w *world) onlyNeededIsLeft() {
	o := &w.oracle
	base, needed := o.last().Base, make(map[objectstore.Path]bool)
	for _, c := range o.chunks {
		needed[c.places[len(c.places)-1].pack] = needed[c.places[len(c.places)-1].pack] || c.gone == 0
		for _, at := range c.places {
			if c.gone != 0 && c.gone <= o.purge && o.holds(at.pack) {
				w.fail("purged: %s still has chunk %d, which was gone by the purge in batch %d", at.pack, c.Row, o.purge)
			}
		}
	}
	if !o.hasSpare(o.last().Number) {
		w.fail("spare: the head has none after a GC")
	}
	for _, b := range o.batches {
		if o.holds(b.path) && (o.callsForBase(b) || b.Number <= base.Number) {
			w.fail("garbage: batch %d is left, and the base is %d", b.Number, base.Number)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(o.objects)) {
		snapshot, isSnapshot := bucket.ParseSnapshot(path)
		n := snapshot.Number
		span, isBundle := batchlog.SpanOf(path)
		if strings.HasPrefix(string(path), bucket.PackPrefix) && !needed[path] || isBundle && span.First <= base.Number ||
			isSnapshot && n <= base.Number && path != statePath(base.Number, base.Snapshot) ||
			isSnapshot && snapshot.Kind == bucket.Spare && n != o.last().Number {
			w.fail("garbage: %s is left, which nothing needs", path)
		}
		data := o.objects[path]
		if isSnapshot {
			data = w.uncompressed(data, n)
		}
		for f := o.db.forgot; f != nil; f = f.parent {
			if f.purged != "" && bytes.Contains(data, []byte(f.purged)) {
				w.fail("purged: %s still has the name %q", path, f.purged)
			}
		}
	}
}

// callsForBase reports whether only a new base frees what a batch has removed. Abandoned chunks in packs
// need none: a GC deletes or rewrites packs without it.
// Nor does a removal that only announces revisions which the log never had.
func (o *oracle) callsForBase(b loggedBatch) bool {
	r := b.Rows.Removal
	dropsRows := r != nil && len(r.Edits)+len(r.Payloads)+len(r.Chunks) > 0
	if dropsRows || b.After.Forgets != b.Before.Forgets || b.Snapshot != (digest.Digest{}) {
		return true
	}
	for _, c := range o.chunks {
		for _, at := range c.places {
			if c.gone == b.Number && strings.HasPrefix(string(at.pack), batchlog.Prefix) && o.holds(at.pack) {
				return true
			}
		}
	}
	return false
}

// uncompressed returns the rows in a snapshot of batch n, which the log need not name.
func (w *world) uncompressed(snapshot []byte, n int64) []byte {
	packs, err := bucketformat.DecodePackList(snapshot, w.identity, n)
	if err != nil {
		w.fail("snapshot: %v", err)
	}
	frame, err := bucketformat.OpenFrame(bytes.NewReader(snapshot[bucketformat.PackListSize(int64(len(packs))):]))
	if err != nil {
		w.fail("snapshot: %v", err)
	}
	defer frame.Close()
	var rows bytes.Buffer
	if _, err := rows.ReadFrom(frame); err != nil {
		w.fail("snapshot: %v", err)
	}
	return rows.Bytes()
}

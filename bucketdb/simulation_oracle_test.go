package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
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
	locations []loggedLocation
	gone      int64 // the batch that removed it, or zero
	abandoned bool
}

// loggedLocation is where a chunk lies from a batch on.
type loggedLocation struct {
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
	w.tell("batch %d: %+v, base %d, abandons %v, removes %v", b.Number, b.After, b.Base.Number, b.AbandonsChunks, b.RemovesRows())
	if b.AbandonsChunks {
		w.abandon(b)
	}
	var previous digest.Digest
	if last.Number > 0 {
		previous = bucketformat.BatchDigest(last.data)
	}
	if b.Number != last.Number+1 || b.Previous != previous || b.Before != o.db.at || b.Identity != w.identity {
		w.fail("rule: batch %d does not follow the one before", b.Number)
	}
	if b.Horizon < last.Horizon || last.IsFormat3 && !b.IsFormat3 || b.Base != last.Base && b.Base.Number <= last.Base.Number {
		w.fail("rule: batch %d takes the horizon, the format or the base back", b.Number)
	}
	w.checkLocations(b, last.Horizon)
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

// checkLocations checks that the chunks that a batch adds or moves are where it says they are.
func (w *world) checkLocations(b *bucketformat.Batch, horizon int64) {
	o := &w.oracle
	packs := make([][]byte, len(b.Packs))
	for i, ref := range b.Packs {
		if ref.Name.IsEmbedded() {
			packs[i] = b.EmbeddedPack // which was decoded with the batch
			continue
		}
		path := bucket.PackPath(ref.Name)
		if o.named[path] {
			w.fail("rule: batch %d introduces %s again", b.Number, path)
		}
		if bucket.PackTimestamp(ref.Name) <= horizon {
			w.fail("rule: batch %d names %s, which lies before the horizon", b.Number, path)
		}
		if packs[i], o.named[path] = o.objects[path], true; int64(len(packs[i])) != ref.Size {
			w.fail("needed: batch %d names %s of %d bytes, and there are %d", b.Number, path, ref.Size, len(packs[i]))
		}
	}
	location := func(c *loggedChunk, at bucketformat.Location) {
		data, err := w.compressor.Decompress(nil, packs[at.Pack][at.Offset:at.Offset+at.StoredSize], at.Codec, c.Size)
		if err != nil || digest.Of(data) != c.Digest {
			w.fail("needed: batch %d: chunk %d is not where it says: %v", b.Number, c.Row, err)
		}
		c.locations = append(c.locations, loggedLocation{b.Number, bucket.PackPath(b.Packs[at.Pack].Name), at.Offset})
	}
	for i, c := range b.Rows.Chunks {
		if slices.ContainsFunc(o.chunks, func(old *loggedChunk) bool { return old.Digest == c.Digest && !old.abandoned }) {
			w.count("chunks that came back", 1)
		}
		o.rows[c.Row] = &loggedChunk{Chunk: c}
		o.chunks = append(o.chunks, o.rows[c.Row])
		location(o.rows[c.Row], b.Locations[i])
	}
	for _, m := range b.Moves {
		if o.rows[m.Row] == nil {
			w.fail("rule: batch %d moves chunk %d, which is not there", b.Number, m.Row)
		}
		location(o.rows[m.Row], m.Location)
	}
	w.count("chunks moved", len(b.Moves))
	w.count("packs retired", len(b.RetiredPacks))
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
		rows = &replica.Rows{Chunks: s.chunks, Payloads: s.payloads, Records: s.records, Removal: &replica.Removal{ID: b.Tip.Forget, DeletesAllTransactions: true, Gaps: s.gaps}}
		w.count("forgets sent as snapshots", 1)
	} else if rows.Removal != nil {
		w.count("forgets sent as differences", 1)
	}
	if err := o.db.apply(b.Before, b.After, rows); err != nil || o.db.at != b.After {
		w.fail("rule: batch %d leads to %+v: %v", b.Number, o.db.at, err)
	}
	record, chunk, payload, _ := o.db.At(context.Background(), b.After)
	forget, _ := o.db.ForgetID(context.Background(), b.After.Forgets)
	if b.Tip != (bucketformat.Tip{Record: bucketformat.RecordDigest(record), Chunk: chunk, Payload: payload, Forget: forget}) {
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
	if !now.supersedes(before) {
		w.fail("kept: batch %d drops a commit, a forget or a payload", n)
	}
	for c := now.commit; c != before.commit; c = c.parent {
		w.inOrder(c.label, c.record.ID, c.parent)
		w.count("commits", 1)
	}
	for f := now.forgot; !before.forgot.follows(f); f = f.parent {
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
	state, err := bucketformat.DecodeSnapshot(io.NewSectionReader(bytes.NewReader(object), 0, int64(len(object))), w.identity, s.Number, s.Sum)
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
		if c.locations[0].since > n || c.gone != 0 && c.gone <= n {
			continue
		}
		var then loggedLocation
		for _, at := range c.locations {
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
	if s := w.snapshotIsRight(bucket.SnapshotOf(base)); int64(len(s.Packs)) != base.PackCount {
		w.fail("snapshot: that of base %d has %d packs, not %d", base.Number, len(s.Packs), base.PackCount)
	}
	for n := range base.TombstonedUpTo {
		if !o.isTombstone(batchlog.Path(n+1)) && !o.trim.Covers(n+1) {
			w.fail("rule: base %d says that batch %d is a tombstone", base.Number, n+1)
		}
	}
	w.count("bases", 1)
}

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
		n, inLog := batchlog.ParsePath(path)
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
	if err != nil || *t != *b.Tombstone(bucketformat.BatchDigest(b.data)) {
		w.fail("log: batch %d was deleted, or replaced with other than its tombstone: %v", b.Number, err)
	}
	w.count("tombstones", 1)
}

// copyIsRight compares a bundle or a spare with the log.
func (w *world) copyIsRight(path objectstore.Path, data []byte) {
	o := &w.oracle
	if s, ok := batchlog.ParseBundlePath(path); ok {
		u, err := bucketformat.DecodeBundle(data)
		if err != nil || u.First != s.First || !slices.EqualFunc(u.Batches, o.batches[s.First-1:s.Last], func(a []byte, b loggedBatch) bool { return bytes.Equal(a, b.data) }) {
			w.fail("bundle: %s is not what the log has: %v", path, err)
		}
		w.count("bundles", 1)
	}
	if s, ok := bucket.ParseSnapshot(path); ok && s.Kind == bucket.SnapshotSpare {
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
		if s, ok := bucket.ParseSnapshot(path); ok && s.Kind == bucket.SnapshotSpare && s.Number == n {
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
			need(c.locations[len(c.locations)-1].pack, "chunk", c.Row)
		}
	}
}

// onlyNeededIsLeft checks the store after a GC without a grace period.
func (w *world) onlyNeededIsLeft() {
	o := &w.oracle
	base, needed := o.last().Base, make(map[objectstore.Path]bool)
	for _, c := range o.chunks {
		needed[c.locations[len(c.locations)-1].pack] = needed[c.locations[len(c.locations)-1].pack] || c.gone == 0
		for _, at := range c.locations {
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
		span, isBundle := batchlog.ParseBundlePath(path)
		if strings.HasPrefix(string(path), bucket.PackPrefix) && !needed[path] || isBundle && span.First <= base.Number ||
			isSnapshot && n <= base.Number && path != statePath(base.Number, base.Snapshot) ||
			isSnapshot && snapshot.Kind == bucket.SnapshotSpare && n != o.last().Number {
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
		for _, at := range c.locations {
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
	frame, err := bucketformat.NewFrameReader(bytes.NewReader(snapshot[bucketformat.PackListSize(int64(len(packs))):]))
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

// ancestry has every commit and forget that was made in a world, each with the one before it. It
// forgets nothing, so it knows what the code under test has to work out from the rows that are
// left. A nil one records nothing.
type ancestry struct {
	mu      sync.Mutex
	commits map[int64]*pastCommit // by time
	forgets map[catalog.ForgetID]*pastForget
}

// pastCommit is a commit as it was made. Nil stands for the empty database.
type pastCommit struct {
	parent *pastCommit
	label  string
	key    int64
	record replica.Record
}

// pastForget is a forget as it was made. Nil stands for none.
type pastForget struct {
	parent *pastForget
	label  string
	purged string       // the name of a file, or empty
	after  memoryTables // of the file that made it
	// payloads and chunks are those that it dropped.
	payloads []replica.Payload
	chunks   []replica.Chunk
}

func (a *ancestry) addCommit(at time.Time, c *pastCommit) {
	if a != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.commits[at.UnixNano()] = c
	}
}

func (a *ancestry) addForget(id catalog.ForgetID, f *pastForget) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.forgets[id] = f
}

// commitOf returns the commit of the last record, whatever is left of that.
func (a *ancestry) commitOf(records []replica.Record) *pastCommit {
	if a == nil || len(records) == 0 {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.commits[decoded(records[len(records)-1]).Time.UnixNano()]
}

func (a *ancestry) forgetOf(id catalog.ForgetID) *pastForget {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.forgets[id]
}

// follows reports whether a commit is another, or comes after it.
func (c *pastCommit) follows(other *pastCommit) bool {
	for c != nil && c != other {
		c = c.parent
	}
	return c == other
}

// follows reports whether a forget is another, or comes after it.
func (f *pastForget) follows(other *pastForget) bool {
	for f != nil && f != other {
		f = f.parent
	}
	return f == other
}

// latest returns the revision of the last write of a key up to a commit, or zero.
func (c *pastCommit) latest(key int64) int64 {
	for ; c != nil; c = c.parent {
		if c.key == key {
			return c.record.ID
		}
	}
	return 0
}

// hasHad reports whether the tables have a payload, or have forgotten it.
func (t *memoryTables) hasHad(p replica.Payload) bool {
	forgotten := p.Row <= t.at.Payload && t.forgot.dropped(p)
	return forgotten || listsPayload(t.payloads, p)
}

// dropped reports whether a forget, or one before it, has dropped a payload.
func (f *pastForget) dropped(p replica.Payload) bool {
	for f != nil && !listsPayload(f.payloads, p) {
		f = f.parent
	}
	return f != nil
}

// keeps reports whether the tables have, or have forgotten, all commits and payloads of others.
func (t *memoryTables) keeps(other *memoryTables) bool {
	lacks := func(p replica.Payload) bool {
		if t.hasHad(p) {
			return false
		}
		// A push that stops at a revision may end before the row of a forgotten file's payload.
		return !t.forgot.dropped(p) || !namedBy(other.records)[p.Digest]
	}
	return t.commit.follows(other.commit) && !slices.ContainsFunc(other.payloads, lacks)
}

// includes reports whether the tables have all that happened to others, but for chunks that no
// payload lists.
func (t *memoryTables) includes(other *memoryTables) bool {
	return t.keeps(other) && t.forgot.follows(other.forgot) && t.at.IsAtLeast(other.at.WithoutChunks())
}

// supersedes is like includes, but a forget of others also counts if the tables' own forgets have removed all that it did.
func (t *memoryTables) supersedes(other *memoryTables) bool {
	for f := other.forgot; !t.forgot.follows(f); f = f.parent {
		hasPayload := slices.ContainsFunc(f.payloads, func(p replica.Payload) bool { return listsPayload(t.payloads, p) })
		hasChunk := slices.ContainsFunc(f.chunks, func(c replica.Chunk) bool { return slices.Contains(t.chunks, c) })
		// After a push that stops at a revision, the forget may cover later commits that the others never got.
		hasRevision := slices.ContainsFunc(t.records, func(r replica.Record) bool {
			return r.ID <= other.at.Transaction && f.after.gaps.Has(r.ID) && !t.gaps.Has(r.ID)
		})
		// A later commit has the name only with a version of its own, which the purge has never seen.
		hasName := f.purged != "" && slices.ContainsFunc(t.records, func(r replica.Record) bool {
			return r.ID <= other.at.Transaction && bytes.Contains(r.Bytes, []byte(f.purged))
		})
		if hasName || hasPayload || hasChunk || hasRevision {
			return false
		}
	}
	return t.keeps(other) && t.at.IsAtLeast(other.at.WithoutChunks())
}

// hasChunksOf reports whether the tables have all chunks of others.
func (t *memoryTables) hasChunksOf(other *memoryTables) bool {
	return t.at.Chunk >= other.at.Chunk && !slices.ContainsFunc(other.chunks, func(c replica.Chunk) bool { return !slices.Contains(t.chunks, c) })
}

// checkPast returns an error unless the records and gaps are what the last forget left of the
// commits before it, and the later commits as they were made.
func (t *memoryTables) checkPast() error {
	var want []replica.Record
	var gaps catalog.Gaps
	left, c := new(memoryTables), t.commit
	if t.forgot != nil {
		left = &t.forgot.after
	}
	for ; !left.commit.follows(c); c = c.parent {
		want = append(want, c.record)
	}
	if c != nil { // which is before the forget's own in a file that stopped at a revision
		for _, r := range slices.Backward(left.records) {
			if r.ID <= c.record.ID {
				want = append(want, r)
			}
		}
		gaps = left.gaps.Before(c.record.ID)
	}
	switch slices.Reverse(want); {
	case !slices.EqualFunc(t.records, want, sameRecord):
		return errors.New("its transactions are not those that were committed and not forgotten")
	case !slices.Equal(t.gaps, gaps):
		return fmt.Errorf("it has the gaps %v, not %v", t.gaps, gaps)
	case t.at.Forgets != left.at.Forgets:
		return fmt.Errorf("it counts %d forgets, not %d", t.at.Forgets, left.at.Forgets)
	}
	return nil
}

package bucketdb

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// memoryDB is an in-memory database whose writes produce every kind of row. As in a file, rows
// are appended or forgotten, and must be consistent with each other.
type memoryDB struct {
	mu sync.Mutex
	memoryTables
	data         map[digest.Digest][]byte // shared by all databases in a world
	past         *ancestry                // likewise; may be nil
	origin       replica.Origin
	cloned       bool
	bookmarks    []replica.Bookmark
	journalLimit int // in entries
	// gate blocks a running process before and after each commit.
	gate func(ctx context.Context, what string) error
}

// memoryTables is what a commit changes. Copies share the slices, which are never changed in place.
type memoryTables struct {
	at       replica.Position
	chunks   []replica.Chunk
	payloads []replica.Payload
	records  []replica.Record
	gaps     catalog.Gaps
	journal  []memoryEntry // the newest last

	// The code under test cannot see these.
	commit *pastCommit // the last, or nil
	forgot *pastForget // likewise
}

func (d *memoryDB) clone() *memoryDB {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &memoryDB{
		memoryTables: d.memoryTables, data: d.data, past: d.past, origin: d.origin, cloned: d.cloned,
		bookmarks: d.bookmarks, journalLimit: d.journalLimit,
	}
}

// tables returns the tables as they are now.
func (d *memoryDB) tables() *memoryTables { return &d.clone().memoryTables }

// appended returns a copy of a slice with one more element.
func appended[T any](all []T, one T) []T { return append(slices.Clip(all), one) }

func (d *memoryDB) Position(context.Context) (replica.Position, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.at, nil
}

func (d *memoryDB) Origin(context.Context) (replica.Origin, bool, error) {
	return d.origin, d.cloned, nil
}

func (d *memoryDB) SetOrigin(ctx context.Context, o replica.Origin) error {
	if err := d.gate(ctx, "origin"); err != nil {
		return err
	}
	d.origin, d.cloned = o, true
	return nil
}

func (d *memoryDB) At(_ context.Context, at replica.Position) (record []byte, chunk, payload digest.Digest, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.records {
		if r.ID == at.Transaction {
			record = r.Bytes
		}
	}
	for _, c := range d.chunks {
		if c.Row == at.Chunk {
			chunk = c.Digest
		}
	}
	for i := range d.payloads {
		if d.payloads[i].Row == at.Payload {
			payload = d.payloads[i].Digest
		}
	}
	return record, chunk, payload, nil
}

func (d *memoryDB) Chunks(_ context.Context, after, last int64, limit int) (out []replica.Chunk, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.chunks {
		if c.Row > after && c.Row <= last && len(out) < limit {
			out = append(out, c)
		}
	}
	return out, nil
}

func (d *memoryDB) ChunkByDigest(_ context.Context, sum digest.Digest) (replica.Chunk, bool, error) {
	for _, c := range d.tables().chunks {
		if c.Digest == sum {
			return c, true, nil
		}
	}
	return replica.Chunk{}, false, nil
}

func (d *memoryDB) Payloads(_ context.Context, after, last int64, limit int) (out []replica.Payload, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range d.payloads {
		if p := d.payloads[i]; p.Row > after && p.Row <= last && len(out) < limit {
			out = append(out, p)
		}
	}
	return out, nil
}

func (d *memoryDB) Records(_ context.Context, after, last int64, limit int) (out []replica.Record, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.records {
		if r.ID > after && r.ID <= last && limit > 0 {
			out = append(out, r)
			limit -= len(r.Bytes)
		}
	}
	return out, nil
}

func (d *memoryDB) Extent(_ context.Context, records []replica.Record) (end replica.Position, err error) {
	named := namedBy(records)
	end.Transaction = lastRecordID(records)
	for _, p := range d.tables().payloads {
		if named[p.Digest] {
			end.Payload = p.Row
			for _, e := range p.Entries {
				end.Chunk = max(end.Chunk, e.Chunk)
			}
		}
	}
	return end, nil
}

func (d *memoryDB) CheckTables(_ context.Context, problem func(error)) error {
	if err := d.check(d.tables()); err != nil {
		problem(err)
	}
	return nil
}

func (d *memoryDB) Gaps(context.Context) (catalog.Gaps, error) { return d.tables().gaps, nil }

func (d *memoryDB) LastNamed(context.Context) (last int64, _ error) {
	t := d.tables()
	named := namedBy(t.records)
	for _, p := range t.payloads {
		if named[p.Digest] {
			last = p.Row
		}
	}
	return last, nil
}

func (d *memoryDB) file() *replica.DB { return nil }

// decoded returns the transaction of a record that was checked before.
func decoded(r replica.Record) *catalog.Transaction {
	t, err := catalog.DecodeRecord(r.Bytes)
	if err != nil {
		panic(err)
	}
	return t
}

// namedBy returns the payloads that records name.
func namedBy(records []replica.Record) map[digest.Digest]bool {
	named := make(map[digest.Digest]bool)
	for _, r := range records {
		for _, f := range decoded(r).Facts {
			if f.Value.Kind == catalog.DigestValue {
				named[f.Value.Digest] = true
			}
		}
	}
	return named
}

func (d *memoryDB) Bookmarks() ([]replica.Bookmark, error) { return d.clone().bookmarks, nil }

// SetBookmark implements database. A world has one place.
func (d *memoryDB) SetBookmark(b replica.Bookmark) error {
	if err := d.gate(context.Background(), "bookmark"); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.bookmarks = []replica.Bookmark{b}
	return nil
}

func (d *memoryDB) view(_ context.Context, fn func(database) error) error { return fn(d.clone()) }

func (d *memoryDB) readChunk(_ context.Context, c replica.Chunk, use func([]byte) error) error {
	if !slices.Contains(d.tables().chunks, c) {
		return fmt.Errorf("%w: there is no chunk %d", catalog.ErrCorrupt, c.Row)
	}
	return use(d.data[c.Digest])
}

func (d *memoryDB) newDraft() draft {
	return &memoryDraft{db: d, data: make(map[digest.Digest][]byte)}
}

// memoryDraft holds rows to be added to a memoryDB.
type memoryDraft struct {
	db   *memoryDB
	mu   sync.Mutex
	data map[digest.Digest][]byte
}

func (t *memoryDraft) Add(_ context.Context, c replica.Chunk, data []byte) error {
	if digest.Of(data) != c.Digest || int64(len(data)) != c.Size {
		return replica.ErrMismatch
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.data[c.Digest] = bytes.Clone(data)
	return nil
}

func (t *memoryDraft) Apply(ctx context.Context, after, to replica.Position, pages *replica.Pages) error {
	if err := t.db.gate(ctx, "apply"); err != nil {
		return err
	}
	rows := &replica.Rows{Removal: pages.Removal}
	err := pages.Each(func(page *replica.Rows) error {
		rows.Chunks = append(rows.Chunks, page.Chunks...)
		rows.Payloads = append(rows.Payloads, page.Payloads...)
		rows.Records = append(rows.Records, page.Records...)
		return nil
	})
	if err != nil {
		return err
	}
	for _, c := range rows.Chunks {
		if t.data[c.Digest] == nil {
			return fmt.Errorf("chunk %v was not added", c.Digest)
		}
	}
	if err := t.db.apply(after, to, rows); err != nil {
		return err
	}
	return t.db.gate(ctx, "applied")
}

func (t *memoryDraft) Leave([]replica.PackLocations) { panic("rows in memory have all content") }

func (t *memoryDraft) Move([]catalog.Location) { panic("rows in memory have all content") }

func (t *memoryDraft) LeaveAll(replica.Locator) { panic("rows in memory have all content") }

func (t *memoryDraft) Close() {}

// apply does what a file does in [replica.Draft.Apply].
func (d *memoryDB) apply(after, to replica.Position, rows *replica.Rows) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.at != after {
		return replica.ErrMoved
	}
	t := d.memoryTables
	if r := rows.Removal; r != nil {
		if err := t.remove(r, to, d.journalLimit); err != nil {
			return err
		}
		t.at.Chunk, t.at.Forgets, t.forgot = to.Chunk, to.Forgets, d.past.forgetOf(r.ID)
	}
	t.chunks, t.payloads, t.records = slices.Concat(t.chunks, rows.Chunks), slices.Concat(t.payloads, rows.Payloads), slices.Concat(t.records, rows.Records)
	if rows.Removal != nil { // rows may come back
		slices.SortFunc(t.chunks, func(a, b replica.Chunk) int { return cmp.Compare(a.Row, b.Row) })
		slices.SortFunc(t.payloads, func(a, b replica.Payload) int { return cmp.Compare(a.Row, b.Row) })
	}
	t.at.Transaction, t.at.Chunk, t.at.Payload = lastRecordID(t.records), max(t.at.Chunk, to.Chunk), max(t.at.Payload, to.Payload)
	if err := d.check(&t); err != nil {
		return err
	}
	t.commit = d.past.commitOf(t.records)
	d.memoryTables = t
	return nil
}

// check returns an error if the rows are inconsistent or out of order.
func (d *memoryDB) check(t *memoryTables) error {
	chunks := make(map[int64]replica.Chunk)
	payloads := make(map[digest.Digest]bool)
	last := replica.Position{}
	for _, c := range t.chunks {
		if c.Row <= last.Chunk || c.Row > t.at.Chunk {
			return fmt.Errorf("%w: chunk row %d after %d, of %d", catalog.ErrCorrupt, c.Row, last.Chunk, t.at.Chunk)
		}
		last.Chunk, chunks[c.Row] = c.Row, c
	}
	var whole []byte
	for i := range t.payloads {
		p := &t.payloads[i]
		whole = whole[:0]
		for _, e := range p.Entries {
			whole = append(whole, d.data[chunks[e.Chunk].Digest]...)
		}
		if p.Row <= last.Payload || payloads[p.Digest] || digest.Of(whole) != p.Digest {
			return fmt.Errorf("%w: payload row %d, with the chunks %v", replica.ErrMismatch, p.Row, p.Entries)
		}
		last.Payload, payloads[p.Digest] = p.Row, true
	}
	for _, r := range t.records {
		t, err := catalog.DecodeRecord(r.Bytes)
		if err != nil {
			return err
		}
		if r.ID != t.ID || r.ID <= last.Transaction {
			return fmt.Errorf("%w: transaction %d after %d", catalog.ErrCorrupt, r.ID, last.Transaction)
		}
		last.Transaction = r.ID
		for i := range t.Facts {
			if v := t.Facts[i].Value; v.Kind == catalog.DigestValue && !payloads[v.Digest] {
				return fmt.Errorf("%w: transaction %d names a payload that is not there", catalog.ErrCorrupt, r.ID)
			}
		}
	}
	return nil
}

// equal reports whether two have the same rows.
func (t *memoryTables) equal(other *memoryTables) bool {
	return t.at == other.at && slices.Equal(t.chunks, other.chunks) && t.equalButChunks(other)
}

func (t *memoryTables) equalButChunks(other *memoryTables) bool {
	return t.at.WithoutChunks() == other.at.WithoutChunks() && slices.Equal(t.gaps, other.gaps) &&
		slices.EqualFunc(t.payloads, other.payloads, samePayload) && slices.EqualFunc(t.records, other.records, sameRecord)
}

func samePayload(a, b replica.Payload) bool {
	return a.Row == b.Row && a.Digest == b.Digest && slices.Equal(a.Entries, b.Entries)
}

func sameRecord(a, b replica.Record) bool { return bytes.Equal(a.Bytes, b.Bytes) }

func listsPayload(all []replica.Payload, p replica.Payload) bool {
	return slices.ContainsFunc(all, func(other replica.Payload) bool { return samePayload(p, other) })
}

// A memoryDB forgets, and keeps its journal, by the rules of package catalog.

// memoryForget says what to forget.
type memoryForget struct {
	keep     uint64 // a bit for each revision before the latest, which always stays
	purge    int    // if not zero, all revisions stay, and it picks a file that goes from them
	unnamed  bool   // content that no file has goes
	unlisted bool   // the journal does not say what changed, as after an earlier release's forget
}

// memoryEntry is an entry of the journal. If first equals last, the changes are not known.
type memoryEntry struct {
	first, last      int64
	id               catalog.ForgetID
	through          int64 // the changes to later transactions are not listed
	records          []memoryEdit
	payloads, chunks []int64
	purge            bool
}

// memoryEdit is a transaction that was removed, or whose facts about some entities changed.
type memoryEdit struct {
	was      replica.Record
	entities []int64
}

// forget carries out a change's forget, and reports whether that changed anything.
func (d *memoryDB) forget(c *change) bool {
	versions, before := d.versions(), d.memoryTables
	f := &pastForget{parent: d.forgot, label: c.label}
	if c.forget.purge > 0 && len(versions) > 0 {
		entity := slices.Sorted(maps.Keys(versions))[c.forget.purge%len(versions)]
		f.label, f.purged = "", versions[entity][0].name // its commit has the label
		delete(versions, entity)
		d.add(c, []catalog.Fact{catalog.JSONFact(catalog.Root, catalog.AttributePurge, []byte("1"))})
	} else {
		d.gaps = gapsOf(d.at.Transaction, func(revision int64) bool {
			return !before.gaps.Has(revision) && (c.forget.keep<<1|1)>>((d.at.Transaction-revision)/2)&1 == 1
		})
	}
	e := memoryEntry{first: d.at.Forgets, last: d.at.Forgets + 1, through: math.MaxInt64, purge: f.purged != ""}
	binary.BigEndian.PutUint64(e.id[:], uint64(c.time.Nanosecond()%1e6))
	e.records = d.rewrite(versions)
	f.payloads, f.chunks = d.dropContent(namedBy(before.records), c.forget.unnamed && d.commit != nil)
	if !e.purge && len(f.payloads) == 0 && slices.Equal(d.gaps, before.gaps) {
		d.memoryTables = before
		return false
	}
	for _, p := range f.payloads {
		e.payloads = append(e.payloads, p.Row)
	}
	for _, c := range f.chunks {
		e.chunks = append(e.chunks, c.Row)
	}
	if c.forget.unlisted && !e.purge {
		e = memoryEntry{first: e.last, last: e.last, id: e.id}
	}
	d.addJournalEntry(e, d.journalLimit)
	d.at.Forgets, d.forgot = e.last, f
	f.after = d.memoryTables
	d.past.addForget(e.id, f)
	return true
}

// gapsOf returns the gaps between the revisions that are kept, which the latest is.
func gapsOf(latest int64, kept func(revision int64) bool) catalog.Gaps {
	var ranges []byte
	count := uint64(0)
	for revision := int64(2); revision < latest; revision += 2 {
		if first := revision; !kept(first) {
			for !kept(revision) {
				revision += 2
			}
			ranges, count = append(binary.AppendUvarint(binary.AppendUvarint(ranges, uint64(first)), uint64(revision-1)), 0), count+1
		}
	}
	// Only package catalog makes gaps: from a removal's encoding, which ends with their count.
	empty := catalog.AppendRemoval(nil, new(catalog.Removal))
	r, err := catalog.DecodeRemoval(append(binary.AppendUvarint(empty[:len(empty)-1], count), ranges...))
	if err != nil {
		panic(err)
	}
	return r.Gaps
}

// rewrite reduces the records to the facts that lead to the versions that a kept revision shows.
func (t *memoryTables) rewrite(versions map[int64][]memoryVersion) (edits []memoryEdit) {
	facts := make(map[int64][]catalog.Fact) // by revision
	for entity, list := range versions {
		var last *memoryVersion
		for i, v := range list {
			switch {
			case v.removed && last != nil:
				facts[v.revision] = append(facts[v.revision], retracted(entity)...)
			case v.removed, i+1 < len(list) && t.gaps.FirstKeptAtOrAfter(v.revision) >= list[i+1].revision:
			case last == nil:
				facts[v.revision], last = append(facts[v.revision], created(entity, v.name, v.content)...), &v
			default:
				facts[v.revision], last = append(facts[v.revision], catalog.DigestFact(entity, catalog.AttributeDigest, v.content)), &v
			}
		}
	}
	var records []replica.Record
	for _, r := range t.records {
		tr, edit := decoded(r), memoryEdit{was: r}
		var left []catalog.Fact
		for _, entity := range entitiesOf(tr.Facts) {
			was, now := factsAbout(tr.Facts, entity), factsAbout(facts[r.ID], entity)
			if entity == catalog.Root && !t.gaps.Has(r.ID) {
				now = was
			}
			if left = append(left, now...); len(now) != len(was) {
				edit.entities = append(edit.entities, entity)
			}
		}
		gone := len(left) == 0 && t.gaps.Has(r.ID)
		if tr.Facts = left; !gone {
			records = append(records, replica.Record{ID: r.ID, Bytes: catalog.AppendRecord(nil, tr)})
		}
		if gone || edit.entities != nil {
			edits = append(edits, edit)
		}
	}
	t.records = records
	return edits
}

func entitiesOf(facts []catalog.Fact) (entities []int64) {
	for _, f := range facts {
		entities = append(entities, f.Entity)
	}
	return slices.Compact(entities)
}

func factsAbout(facts []catalog.Fact, entities ...int64) []catalog.Fact {
	return slices.DeleteFunc(slices.Clone(facts), func(f catalog.Fact) bool { return !slices.Contains(entities, f.Entity) })
}

// dropContent removes the payloads that have lost their names, or all without one, and the chunks
// that only those had.
func (t *memoryTables) dropContent(wasNamed map[digest.Digest]bool, all bool) (payloads []replica.Payload, chunks []replica.Chunk) {
	named, freed, used := namedBy(t.records), make(map[int64]bool), make(map[int64]bool)
	t.payloads = slices.DeleteFunc(slices.Clone(t.payloads), func(p replica.Payload) bool {
		goes, rows := !named[p.Digest] && (all || wasNamed[p.Digest]), used
		if goes {
			payloads, rows = append(payloads, p), freed
		}
		for _, e := range p.Entries {
			rows[e.Chunk] = true
		}
		return goes
	})
	t.chunks = slices.DeleteFunc(slices.Clone(t.chunks), func(c replica.Chunk) bool {
		goes := freed[c.Row] && !used[c.Row]
		if goes {
			chunks = append(chunks, c)
		}
		return goes
	})
	return payloads, chunks
}

// addJournalEntry adds an entry to the journal, and drops the oldest ones.
func (t *memoryTables) addJournalEntry(e memoryEntry, limit int) {
	t.journal = appended(t.journal[max(0, len(t.journal)+1-max(1, limit)):], e)
}

// remove carries out another file's forgets.
func (t *memoryTables) remove(r *replica.Removal, to replica.Position, journalLimit int) error {
	e := memoryEntry{first: t.at.Forgets, last: to.Forgets, id: r.ID, through: t.at.Transaction, payloads: r.Payloads, chunks: r.Chunks, purge: r.Purge}
	t.chunks = slices.DeleteFunc(slices.Clone(t.chunks), func(c replica.Chunk) bool { return slices.Contains(r.Chunks, c.Row) })
	t.payloads = slices.DeleteFunc(slices.Clone(t.payloads), func(p replica.Payload) bool { return slices.Contains(r.Payloads, p.Row) })
	t.records, t.gaps = slices.Clone(t.records), r.Gaps
	for _, edit := range r.Edits {
		i := slices.IndexFunc(t.records, func(r replica.Record) bool { return r.ID == edit.Transaction })
		if i < 0 {
			continue
		}
		tr := decoded(t.records[i])
		tr.Facts, e.records = edit.Apply(tr.Facts), append(e.records, memoryEdit{t.records[i], edit.Entities})
		if edit.IsDeleted && len(tr.Facts) > 0 {
			return fmt.Errorf("%w: transaction %d is to be removed, but still has facts", catalog.ErrCorrupt, tr.ID)
		}
		if t.records[i].Bytes = catalog.AppendRecord(nil, tr); edit.IsDeleted {
			t.records = slices.Delete(t.records, i, i+1)
		}
	}
	if r.DeletesAllTransactions {
		t.records = nil
	}
	if r.DeletesAllTransactions || e.first == e.last {
		t.journal, e = nil, memoryEntry{first: e.last, last: e.last, id: e.id}
	}
	t.addJournalEntry(e, journalLimit)
	return nil
}

func (d *memoryDB) ForgetID(_ context.Context, n int64) (id catalog.ForgetID, err error) {
	for _, e := range d.tables().journal {
		if e.last == n {
			id = e.id
		}
	}
	return id, nil
}

func (d *memoryDB) HadRecord(_ context.Context, id int64, sum uint64) (bool, error) {
	return d.tables().had(func(r replica.Record) bool { return r.ID == id && catalog.ShortHash(digest.Of(r.Bytes)) == sum }), nil
}

// had reports whether a condition holds for a record, as it is or as the journal remembers it.
func (t *memoryTables) had(is func(replica.Record) bool) bool {
	return slices.ContainsFunc(t.records, is) || slices.ContainsFunc(t.journal, func(e memoryEntry) bool {
		return slices.ContainsFunc(e.records, func(edit memoryEdit) bool { return is(edit.was) })
	})
}

func (d *memoryDB) RemovalSince(ctx context.Context, at replica.Position) (*replica.Removal, error) {
	t := d.tables()
	r, edited, reached := &replica.Removal{Gaps: t.gaps}, make(map[int64][]int64), t.at.Forgets
	r.ID, _ = d.ForgetID(ctx, reached) // it never fails
	for _, e := range slices.Backward(t.journal) {
		if reached <= at.Forgets || e.last != reached || e.first == e.last || e.through < at.Transaction {
			break
		}
		for _, edit := range e.records {
			if id := edit.was.ID; id <= at.Transaction {
				edited[id] = append(edited[id], edit.entities...)
			}
		}
		r.Payloads, r.Chunks, r.Purge, reached = append(r.Payloads, e.payloads...), append(r.Chunks, e.chunks...), r.Purge || e.purge, e.first
	}
	if reached > at.Forgets {
		return nil, nil
	}
	set := func(ids []int64) []int64 { return slices.Compact(slices.Sorted(slices.Values(ids))) }
	r.Payloads, r.Chunks = set(r.Payloads), set(r.Chunks)
	for _, id := range slices.Sorted(maps.Keys(edited)) {
		edit := catalog.TransactionEdit{Transaction: id, IsDeleted: true, Entities: set(edited[id])}
		if i := slices.IndexFunc(t.records, func(r replica.Record) bool { return r.ID == id }); i >= 0 {
			edit.IsDeleted, edit.Facts = false, factsAbout(decoded(t.records[i]).Facts, edit.Entities...)
		}
		r.Edits = append(r.Edits, edit)
	}
	return r, nil
}

// change is a write to a memoryDB: a commit, content without a name, or a forget.
type change struct {
	label string
	time  time.Time // below a millisecond, it differs from that of every other in a world
	key   int64     // writes to one key may be conditional on each other

	chunks             [][]byte // of a file's content
	overwrite, removes int      // each picks a file, unless it is zero
	unnamed            bool     // only the content is written
	skips              bool     // a row of chunks was removed before

	forget *memoryForget // if not nil, nothing else happens
}

// newChange draws a change.
func (w *world) newChange(now time.Time) change {
	w.writes++
	c := change{label: fmt.Sprintf("w%d", w.writes), time: now.Add(time.Duration(w.writes) * time.Microsecond).UTC()}
	if w.forgets && w.draw(4) == 0 {
		c.forget = &memoryForget{keep: w.random.Uint64() & (1<<w.draw(8) - 1), unnamed: w.draw(3) == 0, unlisted: w.draw(10) == 0}
		if w.draw(4) == 0 {
			c.forget.purge = 1 + w.draw(100)
		}
		return c
	}
	c.overwrite, c.removes = w.draw(2)*w.draw(100), w.draw(4)/3*w.draw(100)
	for range 1 + w.draw(2) {
		data := fmt.Appendf(nil, "content %d", w.draw(8)) // it may be there, or have been
		if kind := w.draw(12); kind == 0 {
			data = noise.Bytes(w.random.Uint64(), 1500) // beside which a forgotten chunk is little waste
		} else if kind < 8 {
			data = bytes.Repeat(fmt.Appendf(nil, "%s %x", c.label, w.random.Uint64()), 1+w.draw(2)*w.draw(9))
		}
		c.chunks, w.oracle.db.data[digest.Of(data)] = append(c.chunks, data), data
	}
	return c
}

// write makes a change, and reports whether there was anything to do.
func (d *memoryDB) write(c *change) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c.forget != nil {
		return d.forget(c)
	}
	if c.skips {
		d.at.Chunk++
	}
	content := d.publish(c.chunks)
	if c.unnamed {
		return true
	}
	var files []int64
	if c.overwrite+c.removes > 0 {
		files = d.files()
	}
	entity := d.at.Transaction + 1
	facts := created(entity, "file "+c.label+";", content)
	if len(files) > 0 && c.overwrite > 0 {
		entity = files[c.overwrite%len(files)]
		facts = []catalog.Fact{catalog.DigestFact(entity, catalog.AttributeDigest, content)}
	}
	if len(files) > 0 && c.removes > 0 && files[c.removes%len(files)] != entity {
		facts = append(facts, retracted(files[c.removes%len(files)])...)
	}
	d.add(c, facts)
	return true
}

func created(entity int64, name string, content digest.Digest) []catalog.Fact {
	return []catalog.Fact{
		catalog.IntFact(entity, catalog.AttributeParent, catalog.Root), catalog.TextFact(entity, catalog.AttributeName, name),
		catalog.DigestFact(entity, catalog.AttributeDigest, content),
	}
}

func retracted(entity int64) []catalog.Fact {
	return []catalog.Fact{
		catalog.Retract(entity, catalog.AttributeParent), catalog.Retract(entity, catalog.AttributeName), catalog.Retract(entity, catalog.AttributeDigest),
	}
}

// add commits facts. Revisions are the even ids.
func (d *memoryDB) add(c *change, facts []catalog.Fact) {
	d.at.Transaction += 2
	record := replica.Record{ID: d.at.Transaction, Bytes: catalog.AppendRecord(nil, &catalog.Transaction{ID: d.at.Transaction, Time: c.time, Facts: facts})}
	d.records, d.commit = appended(d.records, record), &pastCommit{parent: d.commit, label: c.label, key: c.key, record: record}
	d.past.addCommit(c.time, d.commit)
}

// publish adds the rows that a content lacks, and returns its digest.
func (t *memoryTables) publish(chunks [][]byte) digest.Digest {
	p := replica.Payload{Row: t.at.Payload + 1, Digest: digest.Of(slices.Concat(chunks...))}
	if slices.ContainsFunc(t.payloads, func(there replica.Payload) bool { return there.Digest == p.Digest }) {
		return p.Digest
	}
	for _, data := range chunks {
		c := replica.Chunk{Row: t.at.Chunk + 1, Digest: digest.Of(data), Size: int64(len(data))}
		if i := slices.IndexFunc(t.chunks, func(there replica.Chunk) bool { return there.Digest == c.Digest }); i >= 0 {
			c = t.chunks[i]
		} else {
			t.at.Chunk, t.chunks = c.Row, appended(t.chunks, c)
		}
		p.Size, p.Entries = p.Size+c.Size, append(p.Entries, replica.ChunkRef{Chunk: c.Row, Size: c.Size})
	}
	t.at.Payload, t.payloads = p.Row, appended(t.payloads, p)
	return p.Digest
}

// memoryVersion is a file from one revision on.
type memoryVersion struct {
	revision int64
	name     string
	content  digest.Digest
	removed  bool
}

// versions returns those of each file, in order.
func (t *memoryTables) versions() map[int64][]memoryVersion {
	all := make(map[int64][]memoryVersion)
	for _, r := range t.records {
		for _, f := range decoded(r).Facts {
			if f.Entity == catalog.Root {
				continue
			}
			list := all[f.Entity]
			if len(list) == 0 {
				list = append(list, memoryVersion{revision: r.ID})
			} else if last := list[len(list)-1]; last.revision != r.ID {
				list = append(list, memoryVersion{revision: r.ID, name: last.name, content: last.content})
			}
			switch v := &list[len(list)-1]; f.Value.Kind {
			case catalog.Retracted:
				v.removed = true
			case catalog.Text:
				v.name = string(f.Value.Bytes)
			case catalog.DigestValue:
				v.content = f.Value.Digest
			default:
			}
			all[f.Entity] = list
		}
	}
	return all
}

// files returns those of the latest revision, ascending.
func (t *memoryTables) files() (entities []int64) {
	for entity, list := range t.versions() {
		if !list[len(list)-1].removed {
			entities = append(entities, entity)
		}
	}
	slices.Sort(entities)
	return entities
}

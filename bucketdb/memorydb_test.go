package bucketdb

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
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
	end.Transaction = lastOf(records)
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

func (d *memoryDB) read(_ context.Context, c replica.Chunk, use func([]byte) error) error {
	if !slices.Contains(d.tables().chunks, c) {
		return fmt.Errorf("%w: there is no chunk %d", catalog.ErrCorrupt, c.Row)
	}
	return use(d.data[c.Digest])
}

func (d *memoryDB) draft() draft {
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

func (t *memoryDraft) Leave([]replica.Places) { panic("rows in memory have all content") }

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
	t.at.Transaction, t.at.Chunk, t.at.Payload = lastOf(t.records), max(t.at.Chunk, to.Chunk), max(t.at.Payload, to.Payload)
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

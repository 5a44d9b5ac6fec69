package payload

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// Published is a payload that a commit made readable.
type Published struct {
	Digest digest.Digest
	Size   int64 // in bytes
	// Deduplicated says that an equal payload was published already.
	Deduplicated bool
}

// Draft is a payload whose chunks are stored but that is not published yet. Its
// life: an upload begins it, its chunks are stored, a commit publishes it, and
// Settle or Abandon ends it. Its methods belong to one goroutine at a time.
//
// Its list of chunks does not count toward the memory budget, which would otherwise limit the size
// of a payload. docs/reference/objects.md says what the list takes.
type Draft struct {
	store     *Store
	published Published
	surplus   []heap.Location // records that the last Publish did not need
	ended     atomic.Bool
	number    uint64 // by which a holder knows it
	content   []byte // see Held
	recovered bool   // see recover

	releaseUpload func() // nil until Prepare has uploaded it

	newBytes atomic.Int64 // see NewBytes

	held atomic.Int64          // bytes that count toward Spill.Held
	pool atomic.Pointer[Draft] // that it last spilled into, or nil

	mu     sync.Mutex
	order  []uint32 // the payload's chunks as positions in chunks
	chunks []draftChunk
	known  map[digest.Digest]uint32 // position in chunks
	relies []int64                  // offsets of the stored records that it found
	shared map[int64]*sharedRecord  // by offset; see rewrite.go
}

// draftChunk is a chunk of a draft. It is stored already, or has a new record in
// the heap, or both when the stored one is damaged and the record heals it.
type draftChunk struct {
	first    int // the position at which the chunk first arrived, which stores it
	digest   digest.Digest
	stored   stored
	location heap.Location // of the new record, unless the stored one is intact
	size     int64
	heals    bool // it is not one of the draft's own, but of an equal payload
	isNew    bool // it had no row
	spilled  bool // see Spill; it has no record and no row here
}

// fresh reports whether the chunk has a record of the draft's own.
func (c *draftChunk) fresh() bool { return c.size > 0 && c.stored.state != intact }

func newDraft(s *Store) *Draft {
	return &Draft{store: s, number: s.drafts.Add(1), known: make(map[digest.Digest]uint32)}
}

// Digest returns the payload's digest.
func (d *Draft) Digest() digest.Digest { return d.published.Digest }

// Number returns what a guest's holder knows the draft by.
func (d *Draft) Number() uint64 { return d.number }

// IsOf reports whether a store has made the draft.
func (d *Draft) IsOf(s *Store) bool { return d.store == s }

// Size returns the payload's size in bytes.
func (d *Draft) Size() int64 { return d.published.Size }

// NewBytes returns the size of its chunks so far that the database did not know. It may be called at any time.
func (d *Draft) NewBytes() int64 { return d.newBytes.Load() }

// RecordBytes returns the size of the records that a complete draft has added to the file.
func (d *Draft) RecordBytes() (bytes int64) {
	for i := range d.chunks {
		c := &d.chunks[i]
		if c.fresh() {
			bytes += d.store.heap.End(c.location) - c.location.Offset
		}
	}
	return bytes
}

// Deduplicated reports whether Publish has found an equal payload.
func (d *Draft) Deduplicated() bool { return d.published.Deduplicated }

// whole stores a payload that is all in memory.
func (d *Draft) whole(ctx context.Context, data []byte) error {
	d.published.Size = int64(len(data))
	whole := sha256.New()
	for rest := data; len(rest) > 0; {
		n := cutOf(ctx)(rest, true)
		sum := whole // the first chunk needs no second hash
		if len(rest) == len(data) {
			whole.Write(rest[:n])
		} else {
			sum = sha256.New()
			digest.WriteBoth(whole, rest[:n], sum, rest[:n])
		}
		if err := d.add(ctx, d.reserve(), digest.Digest(sum.Sum(nil)), rest[:n]); err != nil {
			return err
		}
		rest = rest[n:]
	}
	whole.Sum(d.published.Digest[:0])
	return nil
}

// reserve returns the next position in the payload's order.
func (d *Draft) reserve() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.order = append(d.order, 0)
	return len(d.order) - 1
}

// add makes sure that a chunk is in the file and puts it in its place.
func (d *Draft) add(ctx context.Context, seq int, name digest.Digest, data []byte) error {
	i, first := d.claim(seq, name)
	if !first {
		return nil
	}
	c, err := d.keep(ctx, name, data)
	if err != nil {
		return err
	}
	if c.isNew {
		d.newBytes.Add(c.size)
	}
	c.first = seq
	d.mu.Lock()
	defer d.mu.Unlock()
	d.chunks[i] = c
	return nil
}

// addStored appends a chunk that has a row and was just verified. Nothing else may be adding.
func (d *Draft) addStored(row *catalog.Chunk) {
	seq := d.reserve()
	i, first := d.claim(seq, row.Digest)
	if first {
		d.chunks[i] = draftChunk{first: seq, digest: row.Digest, size: row.Size, stored: stored{*row, intact}}
	}
}

// keep gives a chunk a new record, unless the file has an intact one.
func (d *Draft) keep(ctx context.Context, name digest.Digest, data []byte) (draftChunk, error) {
	if d.store.holder != nil {
		return d.keepAtHolder(ctx, name, data)
	}
	uploader := d.store.uploader.Load()
	if uploader != nil {
		(*uploader).MakeWay()
	}
	if p := d.store.spiller.Load(); p != nil {
		return p.keep(ctx, d, name, data)
	}
	return d.keepOwn(ctx, name, data)
}

// keepOwn is keep with a record that the draft owns.
func (d *Draft) keepOwn(ctx context.Context, name digest.Digest, data []byte) (c draftChunk, err error) {
	c = draftChunk{digest: name, size: int64(len(data))}
	if c.stored, err = d.store.lookUp(ctx, name, data, d.rely); err == nil && c.fresh() {
		c.isNew = c.stored.state == absent
		c.location, err = d.newRecord(name, data)
	}
	return c, err
}

// claim records a chunk at its position and reports whether this is its first
// occurrence.
func (d *Draft) claim(seq int, name digest.Digest) (i uint32, first bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	i, known := d.known[name]
	if !known {
		i = uint32(len(d.chunks))
		d.chunks = append(d.chunks, draftChunk{first: seq})
		d.known[name] = i
	}
	d.order[seq] = i
	return i, d.chunks[i].first == seq
}

// Publish writes the rows of the draft's chunks and payload. It may run more than
// once, when a commit is tried again: the last run counts.
func (d *Draft) Publish(tx *catalog.Tx) error {
	if d.store.holder != nil {
		return d.publishAtHolder(tx)
	}
	err := d.publish(tx)
	if errors.Is(err, ErrGone) {
		if err = d.recover(&tx.View); err == nil {
			err = d.publish(tx)
		}
	}
	if err == nil && d.recovered { // the commit has not counted on those records
		return d.store.heap.Sync()
	}
	return err
}

func (d *Draft) publish(tx *catalog.Tx) error {
	d.surplus = d.surplus[:0]
	_, found, err := tx.Payload(d.published.Digest)
	if err != nil {
		return err
	}
	d.published.Deduplicated = found
	put, hasRow := tx.PutChunk, found
	if len(d.order) == 1 { // if that chunk is new, both rows are added together
		put = func(c *catalog.Chunk) error {
			hasRow = true
			return tx.PutSingle(c)
		}
	}
	rows := make([]int64, len(d.chunks))
	for i := range d.chunks {
		row, used, err := d.chunks[i].publish(tx, found, put)
		if err != nil {
			return err
		}
		if d.chunks[i].fresh() && !used {
			d.surplus = append(d.surplus, d.chunks[i].location)
		}
		rows[i] = row
	}
	if hasRow {
		return nil
	}
	payload := catalog.Payload{Digest: d.published.Digest, Size: d.published.Size}
	return tx.PutPayload(&payload, func(yield func(catalog.ChunkRef) bool) {
		for _, i := range d.order {
			if !yield(catalog.ChunkRef{Chunk: rows[i], Size: d.chunks[i].size}) {
				return
			}
		}
	})
}

// publish returns the row of a chunk, and whether it references the draft's own record.
// What was seen when the chunk was stored may have changed: the row is looked up again.
// If the payload exists, perhaps cut in other places, it only heals and adds no row.
func (c *draftChunk) publish(tx *catalog.Tx, exists bool, put func(*catalog.Chunk) error) (row int64, used bool, err error) {
	there, found, err := tx.ChunkByDigest(c.digest)
	switch {
	case err != nil:
		return 0, false, err
	case !found && (exists || c.heals):
		return 0, false, nil
	case !found && !c.fresh():
		return 0, false, fail(ErrGone, "chunk %v was already in the file when it was uploaded, but is no longer; upload the payload again", c.digest)
	case !found:
		fresh := catalog.Chunk{Digest: c.digest, Offset: c.location.Offset, Size: c.size, Stored: c.location.Stored}
		err = put(&fresh)
		return fresh.ID, true, err
	case c.fresh() && there.Offset == c.location.Offset: // by an earlier commit of this draft
		return there.ID, true, nil
	case c.stored.state == damaged && there.Offset == c.stored.row.Offset:
		return there.ID, true, tx.MoveChunk(there.ID, c.location.Offset, c.location.Stored)
	}
	return there.ID, false, nil
}

// EndPublished ends a draft that is published. Records that turned out to be stored already
// become free space.
func (d *Draft) EndPublished() { d.end(d.surplus) }

// Abandon ends a draft that is not to be published. Its records become free space. Free space
// at the file's end goes back to the disk, which it may have filled.
func (d *Draft) Abandon() {
	if d.ended.Load() || d.content != nil {
		d.end(nil)
		return
	}
	if d.store.holder != nil {
		d.store.holder.Abandon(d.number)
	}
	var records []heap.Location
	for i := range d.chunks {
		if d.chunks[i].fresh() {
			records = append(records, d.chunks[i].location)
		}
	}
	d.end(records)
	_ = d.store.heap.Shrink() // on failure the space stays free within the file
}

// end gives back some of the draft's records, once.
func (d *Draft) end(records []heap.Location) {
	if d.ended.Swap(true) {
		return
	}
	if d.content != nil {
		d.store.memory.letGo(d.Size() + entryCost)
		return
	}
	if d.store.holder != nil {
		d.store.holder.Release(d.number)
	}
	if d.releaseUpload != nil {
		d.releaseUpload()
	}
	if p := d.store.spiller.Load(); p != nil {
		p.leave(d)
	}
	for _, offset := range d.relies {
		d.store.relied.add(offset, -1)
	}
	for _, record := range records {
		d.free(record)
	}
}

// NewReader returns a reader of a complete draft. It fails once the draft has ended. It keeps the
// chunk that it read last, which does not count toward the memory budget.
func (d *Draft) NewReader() *Reader {
	content := &draftContent{draft: d, loaded: -1}
	var end int64
	for _, i := range d.order {
		end += d.chunks[i].size
		content.chunks, content.ends = append(content.chunks, d.chunks[i].digest), append(content.ends, end)
	}
	return &Reader{store: d.store, payload: catalog.Payload{Digest: d.Digest(), Size: d.Size()}, waits: true, draft: content}
}

// draftContent is the bytes of a draft. It may be used concurrently.
type draftContent struct {
	draft  *Draft
	chunks []digest.Digest
	ends   []int64 // of each

	mu     sync.Mutex
	loaded int // the chunk that data has
	data   []byte
}

func (c *draftContent) readAt(ctx context.Context, p []byte, offset int64) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n < len(p) {
		at := offset + int64(n)
		i := sort.Search(len(c.ends), func(i int) bool { return c.ends[i] > at })
		if i == len(c.ends) {
			return n, io.EOF
		}
		if i != c.loaded {
			c.loaded = -1
			c.data, err = c.draft.Chunk(ctx, c.chunks[i])
			if err != nil {
				return n, err
			}
			c.loaded = i
		}
		n += copy(p[n:], c.data[int64(len(c.data))-(c.ends[i]-at):])
	}
	return n, nil
}

// Chunk returns the verified bytes of one of the draft's chunks. It may be called at any time.
func (d *Draft) Chunk(ctx context.Context, name digest.Digest) ([]byte, error) {
	s := d.store
	c, found := d.find(name)
	switch {
	case !found:
		return nil, fail(ErrClosed, "the content was not committed when it was opened, and its batch has ended; open the file again")
	case d.content != nil:
		return d.content, nil
	case s.holder != nil:
		return s.holder.Read(ctx, d.number, name)
	}
	data := make([]byte, c.size)
	if c.fresh() {
		return data, s.heap.Read(c.location, name, data)
	}
	if !c.spilled {
		return data, s.heap.Read(RecordLocation(&c.stored.row), name, data) // which the draft relies on
	}
	var row catalog.Chunk
	err := d.commitSpilled(ctx)
	if err == nil {
		err = s.catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
			row, _, err = v.ChunkByDigest(name)
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	return data, s.ReadChunk(ctx, row.ID, data)
}

// find returns a chunk of a draft that has not ended.
func (d *Draft) find(name digest.Digest) (draftChunk, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ended.Load() {
		return draftChunk{}, false
	}
	if d.known == nil { // a complete draft drops it
		d.known = make(map[digest.Digest]uint32)
		for i := range d.chunks {
			d.known[d.chunks[i].digest] = uint32(i)
		}
	}
	i, found := d.known[name]
	if !found {
		return draftChunk{}, false
	}
	return d.chunks[i], true
}

// Redraft prepares to publish a payload again that a transaction is about to remove. v is that
// transaction's view. The function that it returns makes the draft, and must be called before the
// removed records can be reused. Publishing fails with ErrGone if the file lacks a chunk.
func (s *Store) Redraft(v *catalog.View, p *catalog.Payload) (func() *Draft, error) {
	var rows []catalog.Chunk
	for at := int64(0); at < p.Size; {
		chunks, _, err := Run(v, p, at)
		if err != nil {
			return nil, err
		}
		for i := range chunks {
			at += chunks[i].Size
		}
		rows = append(rows, chunks...)
	}
	return func() *Draft {
		d := newDraft(s)
		d.published = Published{Digest: p.Digest, Size: p.Size}
		for i := range rows {
			d.rely(&rows[i])
			d.addStored(&rows[i])
		}
		return d
	}, nil
}

// heal adds to a complete draft the damaged chunks of an equal payload that is cut in other
// places, because one of the two was joined or appended to. Chunks that both have were compared as they were
// added. buffer has chunk.Max bytes, or is nil to take memory when it is needed.
func (d *Draft) heal(ctx context.Context, buffer []byte) error {
	s := d.store
	if s.holder != nil {
		return d.completeAtHolder(ctx)
	}
	if d.published.Size <= chunk.MinAppended || s.catalog.Lacks(d.published.Digest) {
		return nil
	}
	var equal catalog.Payload // empty if there is none
	err := s.catalog.ReadFew(ctx, catalog.Live, func(v *catalog.View) (err error) {
		equal, _, err = v.Payload(d.published.Digest)
		return err
	})
	cutAlike := equal.Chunks == 1 && len(d.order) == 1
	if err != nil || cutAlike {
		return err
	}
	own := draftReader{draft: d}
	err = s.eachChunk(ctx, &equal, func(c *catalog.Chunk, start int64) error {
		if _, both := d.known[c.Digest]; both {
			return nil
		}
		data := buffer
		if data == nil {
			b, err := s.memory.get(ctx, c.Size, "a chunk")
			if err != nil {
				return err
			}
			defer s.memory.put(b)
			data = b.data
		}
		return d.healChunk(ctx, c, data[:c.Size], &own, start)
	})
	if IsDamage(err) {
		return nil // a manifest that is damaged, or was just forgotten: no chunk can mend that
	}
	return err
}

// healChunk gives the draft a new record for a chunk, if the stored one is damaged or missing.
func (d *Draft) healChunk(ctx context.Context, c *catalog.Chunk, data []byte, own *draftReader, start int64) error {
	if err := own.read(ctx, data, start); errors.Is(err, ErrNotLocal) {
		return nil // the file has a bucket, which heals it
	} else if err != nil {
		return err
	}
	if digest.Of(data) != c.Digest {
		return fail(ErrDamaged, "manifest of payload %v: chunk %v is not at byte %d", d.published.Digest, c.Digest, start)
	}
	other, err := d.keep(ctx, c.Digest, data)
	if err == nil && other.fresh() {
		other.heals = true
		d.known[c.Digest] = uint32(len(d.chunks))
		d.chunks = append(d.chunks, other)
	}
	return err
}

// draftReader reads the bytes of a complete draft, unverified, at ascending offsets.
type draftReader struct {
	draft *Draft
	seq   int   // of the current chunk
	start int64 // and where it begins
}

func (r *draftReader) read(ctx context.Context, p []byte, offset int64) (err error) {
	d := r.draft
	for len(p) > 0 && r.seq < len(d.order) && err == nil {
		c := &d.chunks[d.order[r.seq]]
		within := offset - r.start
		if within >= c.size {
			r.seq, r.start = r.seq+1, r.start+c.size
			continue
		}
		if c.spilled {
			return ErrNotLocal
		}
		part := p[:min(int64(len(p)), c.size-within)]
		if c.fresh() {
			err = d.store.heap.ReadRaw(c.location, part, within)
		} else {
			_, err = d.store.withChunk(ctx, span{row: c.stored.row.ID, size: c.size}, func(h *heap.Heap, row *catalog.Chunk) error {
				return h.ReadRaw(RecordLocation(row), part, within)
			})
		}
		p, offset = p[len(part):], offset+int64(len(part))
	}
	return err
}

// relied counts the drafts that found a record in the file and so have no copy of their own.
type relied struct {
	// finding is shared from before a row is read until its record is counted, so that the
	// record is not reused in between.
	finding sync.RWMutex

	mu      sync.Mutex
	records map[int64]int // by offset
}

func (r *relied) add(offset int64, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.records == nil {
		r.records = make(map[int64]int)
	}
	if r.records[offset] += n; r.records[offset] == 0 {
		delete(r.records, offset)
	}
}

// rely keeps the record of a stored chunk in place until the draft ends.
func (d *Draft) rely(row *catalog.Chunk) {
	d.store.relied.add(row.Offset, 1)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.relies = append(d.relies, row.Offset)
}

// recover gives the draft its own record of each chunk that it relied on and that was
// forgotten since.
func (d *Draft) recover(v *catalog.View) error {
	var data []byte
	for i := range d.chunks {
		c := &d.chunks[i]
		if c.fresh() || c.heals || !c.stored.row.Local() {
			continue
		}
		if _, found, err := v.ChunkByDigest(c.digest); err != nil {
			return err
		} else if found {
			continue
		}
		if int64(cap(data)) < c.size {
			data = make([]byte, c.size)
		}
		if err := d.store.heap.Read(RecordLocation(&c.stored.row), c.digest, data[:c.size]); IsDamage(err) {
			continue // publishing it says so
		} else if err != nil {
			return err
		}
		location, err := d.store.heap.Append(c.digest, data[:c.size])
		if err != nil {
			return err
		}
		d.mu.Lock()
		c.stored, c.location, d.recovered = stored{}, location, true
		d.mu.Unlock()
	}
	return nil
}

// Reuse frees the records of forgotten chunks, except those that are still read and those that an
// upload needs. It reports whether there are such.
func (s *Store) Reuse(read []catalog.Chunk) (withheld bool) {
	s.relied.finding.Lock()
	defer s.relied.finding.Unlock()
	needed := make(map[int64]bool)
	for i := range read {
		needed[read[i].Offset] = true
	}
	s.relied.mu.Lock()
	for offset := range s.relied.records {
		needed[offset] = true
	}
	s.relied.mu.Unlock()
	return s.heap.Reuse(func(loc heap.Location) bool { return needed[loc.Offset] })
}

const (
	// MostHeld is the size in bytes up to which a draft can stay in memory.
	MostHeld = 64 << 10
	// heldShare is the part of the memory budget that such drafts have together.
	heldShare = 8
)

// Hold returns a draft whose content stays in memory, or nil if there is no room for it. It never waits.
// Such a draft cannot be published: store its [Draft.Held] first.
func (s *Store) Hold(data []byte) *Draft {
	size := int64(len(data))
	if size > MostHeld || !s.memory.hold(size+entryCost) {
		return nil
	}
	name := digest.Of(data)
	d := &Draft{store: s, published: Published{Digest: name, Size: size}, content: append([]byte{}, data...)}
	d.order, d.chunks = []uint32{0}, []draftChunk{{digest: name, size: size}}
	return d
}

// Hold is [Store.Hold] of all that was written. Unless it returns nil, it ends the upload.
func (u *Upload) Hold() (d *Draft) {
	all, ok := u.holdable()
	if ok {
		d = u.store.Hold(all)
	}
	if d != nil {
		u.end(errFinished())
	}
	return d
}

// holdable returns all that was written, if that is still in memory and small enough to stay there.
func (u *Upload) holdable() (all []byte, ok bool) {
	if u.err != nil || u.draft != nil || u.spool == nil || u.Size() > MostHeld {
		return nil, false
	}
	return u.spool.Bytes()
}

// Held returns the content of a draft that stays in memory, and nil for any other. It must not be changed.
func (d *Draft) Held() []byte { return d.content }

// hold takes some bytes for a draft, and reports whether they were to spare.
func (m *memory) hold(n int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiting > 0 || m.drafts+n > m.limit/heldShare || !m.fits(n) {
		return false
	}
	m.drafts += n
	return true
}

func (m *memory) letGo(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.drafts -= n
	m.used -= n
	m.wake()
}

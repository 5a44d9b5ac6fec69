package payload

import (
	"context"
	"crypto/sha256"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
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

// Settle ends a draft that is published. Records that turned out to be stored already
// become free space.
func (d *Draft) Settle() { d.end(d.surplus) }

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

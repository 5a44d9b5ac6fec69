package payload

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// Published describes a payload that a commit has made readable.
type Published struct {
	Digest digest.Digest
	Size   int64 // in bytes
	// Deduplicated is true if the database already had an equal payload.
	Deduplicated bool
}

// Draft is a staged payload: its chunks are stored, but no commit has published it yet. An upload creates the draft
// and stores the chunks. A commit then calls Publish. Finally CloseAfterCommit or Abandon ends the draft. Only one
// goroutine may use a draft at a time.
//
// A draft's list of chunks does not count toward the memory budget, since the budget would then limit the size of a
// payload. docs/reference/objects.md gives the list's memory use.
type Draft struct {
	store              *Store
	published          Published
	unusedRecords      []heap.Location // the draft's records that the last Publish did not need
	ended              atomic.Bool
	number             uint64 // identifies the draft in a guest's messages to the holder
	inlineData         []byte // the whole payload, if Store.NewInlineDraft keeps the draft in memory; otherwise nil
	hasRecoveredChunks bool   // recoverForgottenChunks has appended records

	releaseUpload func() // nil until Store.PrepareCommit has uploaded the draft to the upstream
	early         earlyUpload

	newBytes atomic.Int64 // total size of the chunks that the database did not have yet

	unspilledBytes atomic.Int64          // the draft's bytes that count toward SpillOptions.MaxUncommittedBytes
	spillPool      atomic.Pointer[Draft] // the spiller's pool that last took a chunk of this draft, or nil

	mu              sync.Mutex
	chunkOrder      []uint32 // the payload's chunks in order, as indexes into chunks
	chunks          []draftChunk
	chunkIndex      map[digest.Digest]uint32 // maps a digest to its index in chunks
	retainedOffsets []int64                  // offsets of the records that retainRecord protects from reuse
	sharedRecords   map[int64]*sharedRecord  // the records shared with another draft, by offset; see ShareRecords
}

// draftChunk is one distinct chunk of a draft. The chunk is either stored already, or has a new record in the heap.
// It is both if the stored record is damaged and the new record will replace it.
type draftChunk struct {
	firstPosition           int // the position in Draft.chunkOrder whose add call stores the chunk
	digest                  digest.Digest
	existing                existingChunk
	location                heap.Location // the new record; unset if the existing record is intact
	size                    int64
	repairsDuplicatePayload bool // the chunk is not part of the draft; it repairs a stored payload with equal content
	isNew                   bool // the catalog had no row for the chunk
	spilled                 bool // the spiller's pool stores the chunk, so location and existing.row are unset
}

// hasOwnRecord reports whether the draft has a new record for the chunk, because no intact record existed.
func (c *draftChunk) hasOwnRecord() bool { return c.size > 0 && c.existing.state != chunkIntact }

// needsUpload reports whether an upstream lacks the chunk, and only this draft can send it.
func (c *draftChunk) needsUpload() bool { return c.hasOwnRecord() && c.isNew }

func newDraft(s *Store) *Draft {
	return &Draft{store: s, number: s.lastDraftNumber.Add(1), chunkIndex: make(map[digest.Digest]uint32)}
}

// Digest returns the payload's digest.
func (d *Draft) Digest() digest.Digest { return d.published.Digest }

// Number returns the number that identifies the draft in a guest's messages to the holder.
func (d *Draft) Number() uint64 { return d.number }

// BelongsTo reports whether the draft belongs to store s.
func (d *Draft) BelongsTo(s *Store) bool { return d.store == s }

// Size returns the payload's size in bytes.
func (d *Draft) Size() int64 { return d.published.Size }

// NewBytes returns the total size of the draft's chunks so far that the database did not have yet. It may be called
// concurrently with any other method.
func (d *Draft) NewBytes() int64 { return d.newBytes.Load() }

// RecordBytes returns the size of the records that a complete draft has added to the file.
func (d *Draft) RecordBytes() (bytes int64) {
	for i := range d.chunks {
		c := &d.chunks[i]
		if c.hasOwnRecord() {
			bytes += d.store.heap.End(c.location) - c.location.Offset
		}
	}
	return bytes
}

// Deduplicated reports whether Publish has found an equal payload.
func (d *Draft) Deduplicated() bool { return d.published.Deduplicated }

// storeWhole cuts a payload that is entirely in memory into chunks, stores them, and sets the draft's size and
// digest.
func (d *Draft) storeWhole(ctx context.Context, data []byte) error {
	d.published.Size = int64(len(data))
	whole := sha256.New()
	for rest := data; len(rest) > 0; {
		n := cutFuncFor(ctx)(rest, true)
		sum := whole // the first chunk's digest is the payload's hash so far, so it needs no hash of its own
		if len(rest) == len(data) {
			whole.Write(rest[:n])
		} else {
			sum = sha256.New()
			digest.WriteBoth(whole, rest[:n], sum, rest[:n])
		}
		if err := d.addChunk(ctx, d.reservePosition(), digest.Digest(sum.Sum(nil)), rest[:n]); err != nil {
			return err
		}
		rest = rest[n:]
	}
	whole.Sum(d.published.Digest[:0])
	return nil
}

// reservePosition appends a slot to the payload's chunk order, and returns the slot's index.
func (d *Draft) reservePosition() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.chunkOrder = append(d.chunkOrder, 0)
	return len(d.chunkOrder) - 1
}

// addChunk puts a chunk at the given position of the payload, and stores the chunk unless the draft already has it.
func (d *Draft) addChunk(ctx context.Context, position int, name digest.Digest, data []byte) error {
	i, first := d.assignPosition(position, name)
	if !first {
		return nil
	}
	c, err := d.storeChunk(ctx, name, data)
	if err != nil {
		return err
	}
	if c.isNew {
		d.newBytes.Add(c.size)
	}
	c.firstPosition = position
	d.early.add(ctx, d.store, &c)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.chunks[i] = c
	return nil
}

// addExistingChunk appends a chunk from [Store.describeIntact]. It must not run concurrently with other additions to the
// draft.
func (d *Draft) addExistingChunk(c existingChunk) {
	position := d.reservePosition()
	i, first := d.assignPosition(position, c.row.Digest)
	if first {
		d.chunks[i] = draftChunk{firstPosition: position, digest: c.row.Digest, size: c.row.Size, existing: c}
	}
}

// describeIntact describes a chunk that has a row, and needs no new record.
func (s *Store) describeIntact(ctx context.Context, row *catalog.Chunk) existingChunk {
	c, ok := s.retainUpstream(ctx, *row)
	if !ok {
		c.row = *row
	}
	c.state = chunkIntact
	return c
}

// storeChunk writes a new record for a chunk, unless the database file has an intact one. In a guest the holder
// does the storing, and with SpillOptions the spiller does.
func (d *Draft) storeChunk(ctx context.Context, name digest.Digest, data []byte) (draftChunk, error) {
	if d.store.holder != nil {
		return d.storeChunkAtHolder(ctx, name, data)
	}
	d.store.evictIfDiskIsFull()
	if p := d.store.spiller.Load(); p != nil {
		return p.storeChunk(ctx, d, name, data)
	}
	return d.storeOwnChunk(ctx, name, data)
}

// evictIfDiskIsFull makes room for new records, if the database has a bucket from which content can be read again.
func (s *Store) evictIfDiskIsFull() {
	uploader := s.uploader.Load()
	if uploader != nil {
		(*uploader).EvictIfDiskIsFull()
	}
}

// storeOwnChunk appends a record that this draft owns, unless the database file has an intact record of the chunk.
func (d *Draft) storeOwnChunk(ctx context.Context, name digest.Digest, data []byte) (draftChunk, error) {
	return d.storeChunkRetaining(ctx, name, data, d.retainRecord)
}

// storeChunkRetaining is like storeOwnChunk, but calls retain with the row of a chunk that the file has already.
func (d *Draft) storeChunkRetaining(ctx context.Context, name digest.Digest, data []byte, retain func(*catalog.Chunk)) (c draftChunk, err error) {
	c = draftChunk{digest: name, size: int64(len(data))}
	if c.existing, err = d.store.findExistingChunk(ctx, name, data, retain); err == nil && c.hasOwnRecord() {
		c.isNew = c.existing.state == chunkAbsent
		c.location, err = d.newRecord(name, data)
	}
	return c, err
}

// assignPosition puts a chunk at the given position of the payload, and returns the chunk's index in d.chunks. first is
// true if the chunk was first added at this position; the caller must then store the chunk.
func (d *Draft) assignPosition(position int, name digest.Digest) (i uint32, first bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	i, known := d.chunkIndex[name]
	if !known {
		i = uint32(len(d.chunks))
		d.chunks = append(d.chunks, draftChunk{firstPosition: position})
		d.chunkIndex[name] = i
	}
	d.chunkOrder[position] = i
	return i, d.chunks[i].firstPosition == position
}

// Publish writes the rows of the draft's chunks and payload. It may run again when a commit is retried; only the
// last run counts.
func (d *Draft) Publish(tx *catalog.Tx) error {
	if d.store.holder != nil {
		return d.publishAtHolder(tx)
	}
	err := d.publish(tx)
	if errors.Is(err, ErrGone) {
		if err = d.recoverForgottenChunks(&tx.View); err == nil {
			err = d.publish(tx)
		}
	}
	if err == nil && d.hasRecoveredChunks { // the commit's own sync does not cover the recovered records
		return d.store.heap.Sync()
	}
	return err
}

func (d *Draft) publish(tx *catalog.Tx) error {
	d.unusedRecords = d.unusedRecords[:0]
	_, found, err := tx.Payload(d.published.Digest)
	if err != nil {
		return err
	}
	d.published.Deduplicated = found
	put, hasRow := tx.PutChunk, found
	if len(d.chunkOrder) == 1 { // if the only chunk is new, PutSingleChunkPayload adds the chunk's and the payload's rows together
		put = func(c *catalog.Chunk) error {
			hasRow = true
			return tx.PutSingleChunkPayload(c)
		}
	}
	rows := make([]int64, len(d.chunks))
	for _, i := range d.inPayloadOrder() {
		row, used, err := d.chunks[i].publish(tx, found, put)
		if err != nil {
			return err
		}
		if d.chunks[i].hasOwnRecord() && !used {
			d.unusedRecords = append(d.unusedRecords, d.chunks[i].location)
		}
		rows[i] = row
	}
	if hasRow {
		return nil
	}
	payload := catalog.Payload{Digest: d.published.Digest, Size: d.published.Size}
	return tx.PutPayload(&payload, func(yield func(catalog.ChunkRef) bool) {
		for _, i := range d.chunkOrder {
			if !yield(catalog.ChunkRef{Chunk: rows[i], Size: d.chunks[i].size}) {
				return
			}
		}
	})
}

// inPayloadOrder returns the indexes of d.chunks, which are in the order in which parallel workers have come to them. A
// pack has its chunks in the order of their rows, and a range of a payload should be one range of a pack.
func (d *Draft) inPayloadOrder() []int {
	indexes := make([]int, len(d.chunks))
	for i := range indexes {
		indexes[i] = i
	}
	slices.SortStableFunc(indexes, func(a, b int) int { return d.chunks[a].firstPosition - d.chunks[b].firstPosition })
	return indexes
}

// publish adds or repairs the chunk's row. It returns the row id, and whether the row references the draft's own
// record. It looks the row up again, since the row may have changed after the chunk was stored. If exists is true,
// an equal payload exists already, perhaps with other chunk boundaries. publish then only repairs a damaged chunk,
// and adds no row.
func (c *draftChunk) publish(tx *catalog.Tx, exists bool, put func(*catalog.Chunk) error) (row int64, used bool, err error) {
	current, found, err := tx.ChunkByDigest(c.digest)
	switch {
	case err != nil:
		return 0, false, err
	case !found && (exists || c.repairsDuplicatePayload):
		return 0, false, nil
	case !found && !c.hasOwnRecord():
		return 0, false, newError(ErrGone, "a forget has deleted chunk %v, which this upload shares with an old file; write the content again", c.digest)
	case !found:
		fresh := catalog.Chunk{Digest: c.digest, Offset: c.location.Offset, Size: c.size, StoredSize: c.location.Stored}
		err = put(&fresh)
		return fresh.ID, true, err
	case c.hasOwnRecord() && current.Offset == c.location.Offset: // an earlier commit of this draft added the row
		return current.ID, true, nil
	case c.existing.state == chunkDamaged && c.existing.readUpstream == nil && current.Offset == c.existing.row.Offset:
		return current.ID, true, tx.MoveChunk(current.ID, c.location.Offset, c.location.Stored)
	}
	return current.ID, false, nil
}

// CloseAfterCommit ends a draft after its commit has succeeded. It frees the draft's records that turned out to be
// duplicates.
func (d *Draft) CloseAfterCommit() { d.end(d.unusedRecords) }

// Abandon ends a draft that will not be published, and frees the draft's records. It also truncates free space at
// the end of the database file, since the draft may have filled the disk.
func (d *Draft) Abandon() {
	if d.ended.Load() || d.inlineData != nil {
		d.end(nil)
		return
	}
	if d.store.holder != nil {
		d.store.holder.Abandon(d.number)
	}
	var records []heap.Location
	for i := range d.chunks {
		if d.chunks[i].hasOwnRecord() {
			records = append(records, d.chunks[i].location)
		}
	}
	d.end(records)
	_ = d.store.heap.Shrink() // on failure the space stays free within the file
}

// end releases the draft's resources, and frees the given records. Later calls do nothing.
func (d *Draft) end(records []heap.Location) {
	if d.ended.Swap(true) {
		return
	}
	d.early.end()
	for _, offset := range d.retainedOffsets {
		d.store.recordRefs.add(offset, -1)
	}
	if d.inlineData != nil {
		d.store.memory.releaseInline(d.Size() + entryCost)
		return
	}
	if d.store.holder != nil {
		d.store.holder.Release(d.number)
	}
	if d.releaseUpload != nil {
		d.releaseUpload()
	}
	if p := d.store.spiller.Load(); p != nil {
		p.removeDraft(d)
	}
	for _, record := range records {
		d.releaseRecord(record)
	}
}

// NewReader returns a reader of a complete draft. Reads fail once the draft has ended. The reader buffers the chunk
// that it read last, outside the memory budget.
func (d *Draft) NewReader() *Reader {
	content := &draftContent{draft: d, loadedIndex: -1}
	var end int64
	for _, i := range d.chunkOrder {
		end += d.chunks[i].size
		content.chunks, content.chunkEndOffsets = append(content.chunks, d.chunks[i].digest), append(content.chunkEndOffsets, end)
	}
	return &Reader{store: d.store, payload: catalog.Payload{Digest: d.Digest(), Size: d.Size()}, waitsForMemory: true, draft: content}
}

// draftContent reads the verified bytes of a draft for a Reader. It may be used concurrently.
type draftContent struct {
	draft           *Draft
	chunks          []digest.Digest
	chunkEndOffsets []int64 // the payload offset at which each chunk ends

	mu          sync.Mutex
	loadedIndex int // index of the chunk that data holds, or -1
	data        []byte
}

func (c *draftContent) readAt(ctx context.Context, p []byte, offset int64) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n < len(p) {
		at := offset + int64(n)
		i := sort.Search(len(c.chunkEndOffsets), func(i int) bool { return c.chunkEndOffsets[i] > at })
		if i == len(c.chunkEndOffsets) {
			return n, io.EOF
		}
		if i != c.loadedIndex {
			c.loadedIndex = -1
			c.data, err = c.draft.Chunk(ctx, c.chunks[i])
			if err != nil {
				return n, err
			}
			c.loadedIndex = i
		}
		n += copy(p[n:], c.data[int64(len(c.data))-(c.chunkEndOffsets[i]-at):])
	}
	return n, nil
}

// Chunk returns the verified bytes of one of the draft's chunks. It may be called concurrently with any other
// method.
func (d *Draft) Chunk(ctx context.Context, name digest.Digest) ([]byte, error) {
	s := d.store
	c, inlineData, found := d.find(name)
	switch {
	case !found:
		return nil, newError(ErrClosed, "the content was not committed when it was opened, and its batch has ended; open the file again")
	case inlineData != nil:
		return inlineData, nil
	case s.holder != nil:
		return s.holder.Read(ctx, d.number, name)
	}
	data := make([]byte, c.size)
	if c.hasOwnRecord() {
		return data, s.heap.Read(c.location, name, data)
	}
	if !c.spilled || c.existing.readUpstream != nil {
		return data, s.readExisting(ctx, &c, data)
	}
	var row catalog.Chunk
	err := d.commitSpilled(ctx)
	if err == nil {
		err = s.catalog.ReadSingleQuery(ctx, catalog.LatestRevision, func(v *catalog.View) (err error) {
			row, _, err = v.ChunkByDigest(name)
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	return data, s.ReadChunk(ctx, row.ID, data)
}

// readExisting fills data with the verified bytes of a chunk that a draft shares with the database.
func (s *Store) readExisting(ctx context.Context, c *draftChunk, data []byte) error {
	if c.existing.readUpstream != nil {
		return c.existing.readUpstream(ctx, data)
	}
	return s.heap.Read(RecordLocation(&c.existing.row), c.digest, data) // retainRecord protects this record from reuse
}

// find returns the draft's chunk with a digest, and the chunk's bytes if the draft is in memory. It reports false if
// there is no such chunk, or the draft has ended.
func (d *Draft) find(name digest.Digest) (c draftChunk, inlineData []byte, found bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ended.Load() {
		return draftChunk{}, nil, false
	}
	i, found := d.indexOfChunks()[name]
	if !found {
		return draftChunk{}, nil, false
	}
	return d.chunks[i], d.inlineData, true
}

// indexOfChunks returns d.chunkIndex. It builds the index if the draft has none, as a complete or an in-memory draft
// does not. d.mu is held.
func (d *Draft) indexOfChunks() map[digest.Digest]uint32 {
	if d.chunkIndex == nil {
		d.chunkIndex = make(map[digest.Digest]uint32)
		for i := range d.chunks {
			d.chunkIndex[d.chunks[i].digest] = uint32(i)
		}
	}
	return d.chunkIndex
}

// PrepareRepublish prepares to publish payload p again after the transaction with view v has removed p. The
// returned function creates the draft, and must be called before the removed records can be reused. Publishing the
// draft fails with ErrGone if the database file lacks one of the chunks.
func (s *Store) PrepareRepublish(v *catalog.View, p *catalog.Payload) (func() *Draft, error) {
	var shared []existingChunk
	for at := int64(0); at < p.Size; {
		chunks, _, err := SegmentChunks(v, p, at)
		if err != nil {
			return nil, err
		}
		for i := range chunks {
			at += chunks[i].Size
			shared = append(shared, s.describeIntact(context.Background(), &chunks[i]))
		}
	}
	return func() *Draft {
		d := newDraft(s)
		d.published = Published{Digest: p.Digest, Size: p.Size}
		for i := range shared {
			d.retainRecord(&shared[i].row)
			d.addExistingChunk(shared[i])
		}
		return d
	}, nil
}

// repairDuplicatePayload lets a complete draft repair a stored payload with the same digest but other chunk boundaries.
// The boundaries differ if one of the two was made by a join or an append. The draft gets a new record for each
// damaged chunk of the stored payload. Chunks that the two have in common were already compared when they were
// added to the draft. buffer has chunk.Max bytes; if it is nil, memory is taken from the budget as needed.
func (d *Draft) repairDuplicatePayload(ctx context.Context, buffer []byte) error {
	s := d.store
	if s.holder != nil {
		return d.completeAtHolder(ctx)
	}
	if d.published.Size <= chunk.MinAppended || s.catalog.LacksDigest(d.published.Digest) {
		return nil
	}
	var equal catalog.Payload // zero if no equal payload is stored
	err := s.catalog.ReadFewRows(ctx, catalog.LatestRevision, func(v *catalog.View) (err error) {
		equal, _, err = v.Payload(d.published.Digest)
		return err
	})
	cutAlike := equal.ChunkCount == 1 && len(d.chunkOrder) == 1
	if err != nil || cutAlike {
		return err
	}
	own := draftReader{draft: d}
	err = s.eachChunk(ctx, &equal, func(c *catalog.Chunk, start int64) error {
		_, _, both := d.find(c.Digest)
		if both {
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
		return d.repairChunk(ctx, c, data[:c.Size], &own, start)
	})
	if IsDamage(err) {
		return nil // the manifest is damaged or was just deleted, which no new chunk can repair
	}
	return err
}

// repairChunk gives the draft a new record for chunk c of an equal payload, if c's record is damaged or missing. It
// reads the chunk's bytes from offset start of the draft.
func (d *Draft) repairChunk(ctx context.Context, c *catalog.Chunk, data []byte, own *draftReader, start int64) error {
	if err := own.read(ctx, data, start); errors.Is(err, ErrNotLocal) {
		return nil // the database has a bucket, from which a damaged chunk is read instead
	} else if err != nil {
		return err
	}
	if digest.Of(data) != c.Digest {
		return newError(ErrDamaged, "manifest of payload %v: chunk %v is not at byte %d", d.published.Digest, c.Digest, start)
	}
	other, err := d.storeChunk(ctx, c.Digest, data)
	if err == nil && other.hasOwnRecord() {
		other.repairsDuplicatePayload = true
		d.mu.Lock()
		defer d.mu.Unlock()
		d.indexOfChunks()[c.Digest] = uint32(len(d.chunks))
		d.chunks = append(d.chunks, other)
	}
	return err
}

// draftReader reads the bytes of a complete draft, unverified, at ascending offsets.
type draftReader struct {
	draft      *Draft
	chunkIndex int   // position of the current chunk in draft.chunkOrder
	start      int64 // payload offset at which the current chunk begins
}

func (r *draftReader) read(ctx context.Context, p []byte, offset int64) (err error) {
	d := r.draft
	for len(p) > 0 && r.chunkIndex < len(d.chunkOrder) && err == nil {
		c := &d.chunks[d.chunkOrder[r.chunkIndex]]
		within := offset - r.start
		if within >= c.size {
			r.chunkIndex, r.start = r.chunkIndex+1, r.start+c.size
			continue
		}
		if c.spilled {
			return ErrNotLocal
		}
		part := p[:min(int64(len(p)), c.size-within)]
		if c.hasOwnRecord() {
			err = d.store.heap.ReadRaw(c.location, part, within)
		} else {
			_, err = d.store.withChunk(ctx, chunkSpan{row: c.existing.row.ID, size: c.size}, func(h *heap.Heap, row *catalog.Chunk) error {
				return h.ReadRaw(RecordLocation(row), part, within)
			})
		}
		p, offset = p[len(part):], offset+int64(len(part))
	}
	return err
}

// recordRefs counts, for each existing record, the drafts that deduplicated against it and so have no copy of their
// own. A record with references must not be reused.
type recordRefs struct {
	// lookupMu is read-locked from before a chunk's row is read until the chunk's record is counted.
	// FreeForgottenRecords takes the write lock, so the record cannot be freed in between.
	lookupMu sync.RWMutex

	mu     sync.Mutex
	counts map[int64]int // number of references, by the record's offset
}

func (r *recordRefs) add(offset int64, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = make(map[int64]int)
	}
	if r.counts[offset] += n; r.counts[offset] == 0 {
		delete(r.counts, offset)
	}
}

// retainRecord protects the record of a stored chunk from reuse until the draft ends.
func (d *Draft) retainRecord(row *catalog.Chunk) {
	d.store.recordRefs.add(row.Offset, 1)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.retainedOffsets = append(d.retainedOffsets, row.Offset)
}

// recoverForgottenChunks handles the chunks that the draft deduplicated against, and whose rows a forget has since
// deleted. It copies each of their retained records into a new record that the draft owns.
func (d *Draft) recoverForgottenChunks(v *catalog.View) error {
	var data []byte
	for i := range d.chunks {
		c := &d.chunks[i]
		if c.hasOwnRecord() || c.repairsDuplicatePayload || !c.existing.row.IsLocal() && c.existing.readUpstream == nil {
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
		if err := d.store.readExisting(context.Background(), c, data[:c.size]); IsDamage(err) || err != nil && c.existing.readUpstream != nil {
			continue // publish then reports ErrGone for this chunk
		} else if err != nil {
			return err
		}
		location, err := d.store.heap.Append(c.digest, data[:c.size])
		if err != nil {
			return err
		}
		d.mu.Lock()
		c.existing, c.location, d.hasRecoveredChunks = existingChunk{}, location, true
		d.mu.Unlock()
	}
	return nil
}

// FreeForgottenRecords frees the records of deleted chunks for reuse. It skips the chunks in stillRead, and the
// records that a draft references. It reports whether it skipped any record.
func (s *Store) FreeForgottenRecords(stillRead []catalog.Chunk) (withheld bool) {
	s.recordRefs.lookupMu.Lock()
	defer s.recordRefs.lookupMu.Unlock()
	needed := make(map[int64]bool)
	for i := range stillRead {
		needed[stillRead[i].Offset] = true
	}
	s.recordRefs.mu.Lock()
	for offset := range s.recordRefs.counts {
		needed[offset] = true
	}
	s.recordRefs.mu.Unlock()
	return s.heap.Reuse(func(loc heap.Location) bool { return needed[loc.Offset] })
}

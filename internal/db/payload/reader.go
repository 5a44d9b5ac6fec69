package payload

import (
	"cmp"
	"context"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// Reader reads a published payload. ReadAt and Size may be called concurrently
// with each other and with the others; the others belong to one goroutine at a
// time.
type Reader struct {
	store   *Store
	payload catalog.Payload
	only    *catalog.Chunk // the row of its one chunk when it was opened, or nil
	draft   *draftContent  // nil unless the payload is not published yet
	whole   bool           // see cache.go
	cached  *buffer        // all of the payload, held in place of a pin; or nil

	waits      bool        // see waiting.go
	downloads  atomic.Bool // see downloadShare
	byChecksum atomic.Bool // see reader.go
	position   int64
	ahead      readAhead
	writing    bool // a caller's writer has the current chunk
	closed     atomic.Bool

	// mu guards what ReadAt shares with others.
	mu         sync.Mutex
	segment    *catalog.Segment // the run of the manifest that was used last
	reached    span             // the last chunk whose first byte ReadAt read
	prefetches sync.WaitGroup   // begun with mu held, and only while the reader is open
}

// NewReader opens a payload within the lookup that found it. The reader may outlive that, and keeps the
// content until it is closed, whichever process forgets it.
func (s *Store) NewReader(l *catalog.Lookup, c *catalog.Content) (*Reader, error) {
	r := &Reader{store: s, payload: c.Payload}
	s.noteRead(c.Size)
	if c.Only.ID != 0 {
		r.only = &c.Only
	} else if c.Size > 0 {
		v, err := l.View()
		if err == nil {
			r.segment, err = v.Segment(&r.payload, 0)
		}
		if err != nil {
			return nil, err
		}
	}
	s.countPin(c.ID, 1)
	return r, nil
}

// noteRead lets large uploads make way for the reads of small payloads.
func (s *Store) noteRead(size int64) {
	if size <= chunk.Min {
		s.processors.smallReads.Add(1)
	}
}

// IsQuick reports whether all of the payload is at most one read of the file.
func (r *Reader) IsQuick() bool {
	return r.payload.Size == 0 || r.cached != nil || r.only != nil && r.only.Local()
}

// Size returns the payload's size in bytes.
func (r *Reader) Size() int64 { return r.payload.Size }

// locate returns the chunk that holds the byte at offset.
func (r *Reader) locate(ctx context.Context, offset int64) (span, error) {
	if r.only != nil {
		return r.onlySpan(), nil
	}
	r.mu.Lock()
	segment := r.segment
	r.mu.Unlock()
	if segment == nil || offset < segment.Start || offset >= segment.End() {
		err := r.store.catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
			segment, err = findSegment(v, &r.payload, offset)
			return err
		})
		if err != nil {
			return span{}, r.store.gone(ctx, &r.payload, err)
		}
		r.mu.Lock()
		r.segment = segment
		r.mu.Unlock()
	}
	start := segment.Start
	for i, e := range segment.Entries {
		if offset < start+e.Size {
			return span{row: e.Chunk, start: start, size: e.Size, next: segment.Entries[i+1:]}, nil
		}
		start += e.Size
	}
	return span{}, fail(ErrDamaged, "manifest of payload %v: no chunk holds byte %d", r.payload.Digest, offset)
}

func (r *Reader) onlySpan() span { return span{row: r.only.ID, size: r.only.Size, hint: r.only} }

// gone explains the apparent damage that a reader meets when its payload no
// longer exists because a process of an older release forgot it.
func (s *Store) gone(ctx context.Context, p *catalog.Payload, err error) error {
	if !IsDamage(err) {
		return err
	}
	found := true
	look := s.catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
		_, found, err = v.FindPayload(p.ID)
		return err
	})
	if look == nil && !found {
		return fail(ErrForgotten, "payload %v was forgotten while it was read", p.Digest)
	}
	return err
}

func (r *Reader) check() error {
	if r.closed.Load() {
		return fail(ErrClosed, "the stream is closed")
	}
	return nil
}

// Read reads from the position on, at most to the end of a chunk.
func (r *Reader) Read(ctx context.Context, p []byte) (int, error) {
	if err := r.check(); err != nil {
		return 0, err
	}
	if len(p) == 0 {
		return 0, nil
	}
	if r.position >= r.payload.Size {
		r.ahead.close(r.store)
		return 0, io.EOF
	}
	if r.only != nil && r.position == 0 && int64(len(p)) >= r.payload.Size {
		if err := r.ReadAll(ctx, p[:r.payload.Size]); err != nil {
			return 0, err
		}
		r.position = r.payload.Size
		return int(r.position), nil
	}
	if r.waits {
		return r.readWaiting(ctx, p)
	}
	data, err := r.ahead.at(ctx, r, r.position)
	if err != nil {
		return 0, r.store.gone(ctx, &r.payload, err)
	}
	n := copy(p, data)
	r.position += int64(n)
	return n, nil
}

// WriteTo writes everything from the position on to w, until ctx ends. It distinguishes
// errors of the target from those of the payload. While w is writing, the reader may be
// closed, directly or indirectly by w.
func (r *Reader) WriteTo(ctx context.Context, w io.Writer) (total int64, target, err error) {
	return r.WriteN(ctx, w, math.MaxInt64)
}

// WriteN is WriteTo of at most limit bytes.
func (r *Reader) WriteN(ctx context.Context, w io.Writer, limit int64) (total int64, target, err error) {
	if err := r.check(); err != nil {
		return 0, nil, err
	}
	buffer, release := r.copyBuffer()
	defer release()
	for r.position < r.payload.Size && total < limit {
		if err := ctx.Err(); err != nil {
			return total, nil, err
		}
		data, err := r.next(ctx, buffer, limit-total)
		if err != nil {
			return total, nil, err
		}
		r.writing = true
		n, err := w.Write(data)
		r.writing = false
		if n < 0 || n > len(data) {
			n = 0
		}
		r.position += int64(n)
		total += int64(n)
		if err := r.check(); err != nil {
			r.ahead.close(r.store)
			return total, nil, err
		}
		if err == nil && n < len(data) {
			err = io.ErrShortWrite
		}
		if err != nil {
			return total, err, nil
		}
	}
	return total, nil, nil
}

// Seek moves the position, as io.Seeker specifies. It may lie beyond the end.
func (r *Reader) Seek(offset int64, whence int) (int64, error) {
	if err := r.check(); err != nil {
		return 0, err
	}
	base := int64(0)
	switch whence {
	case io.SeekStart:
	case io.SeekCurrent:
		base = r.position
	case io.SeekEnd:
		base = r.payload.Size
	default:
		return 0, fail(ErrArgument, "whence: %d is not io.SeekStart, io.SeekCurrent or io.SeekEnd", whence)
	}
	if offset > 0 && base+offset < base {
		return 0, fail(ErrArgument, "offset: %d from %d overflows", offset, base)
	}
	if base+offset < 0 {
		return 0, fail(ErrArgument, "offset: position %d is before the start", base+offset)
	}
	r.position = base + offset
	return r.position, nil
}

// Close gives back the reader's memory, except for a chunk that a caller's
// writer has: that comes back when the writer returns. It may be called again.
func (r *Reader) Close() {
	if !r.closed.CompareAndSwap(false, true) {
		return
	}
	if r.cached != nil {
		r.store.drop(r.cached)
		return
	}
	r.mu.Lock()
	r.prefetches.Wait()
	r.mu.Unlock()
	if r.draft == nil {
		r.store.countPin(r.payload.ID, -1)
	}
	if r.writing {
		r.ahead.closeNext(r.store)
	} else {
		r.ahead.close(r.store)
	}
}

// ReadAll fills data, of the payload's size, with all of it. Chunks are verified in place, several at
// a time, so it needs nothing of the memory budget. After an error, data is all zeros.
func (r *Reader) ReadAll(ctx context.Context, data []byte) (err error) {
	switch {
	case r.cached == nil && len(data) > 0 && catalog.IsAtOnce(ctx):
		return catalog.ErrWouldWait
	case r.draft != nil:
		_, err = r.draft.readAt(ctx, data, 0)
	case r.cached != nil:
		copy(data, r.cached.data)
	case r.only != nil:
		err = r.readRepeated(ctx, r.onlySpan(), data)
	case r.whole && r.isAppended():
		err = r.readAppended(ctx, data)
	default:
		err = r.readChunks(ctx, data)
	}
	if err == nil {
		return nil
	}
	clear(data)
	return r.store.gone(ctx, &r.payload, err)
}

func (r *Reader) readChunks(ctx context.Context, data []byte) error {
	group, inGroup := errgroup.WithContext(ctx)
	group.SetLimit(readAheadChunks)
	var err error
	for offset := int64(0); offset < r.payload.Size && err == nil && inGroup.Err() == nil; {
		var spans []span
		for len(spans) < 2 && offset < r.payload.Size && err == nil {
			var at span
			at, err = r.locate(ctx, offset)
			if err == nil {
				r.store.expect(ctx, at)
				at.byChecksum = r.byChecksum.Load()
				spans, offset = append(spans, at), at.end()
			}
		}
		group.Go(func() error { return r.store.readSpans(ctx, spans, data) })
	}
	return cmp.Or(group.Wait(), err, ctx.Err())
}

// readSpans reads chunks into their places in a payload's bytes.
func (s *Store) readSpans(ctx context.Context, spans []span, data []byte) error {
	reads := make([]chunkRead, len(spans))
	errs := make([]error, len(spans))
	for i, at := range spans {
		reads[i] = chunkRead{at, data[at.start:at.end()], func(_ catalog.Chunk, err error) { errs[i] = err }}
	}
	var work sync.WaitGroup
	s.readAll(ctx, &work, reads)
	work.Wait()
	return cmp.Or(errs...)
}

// ReadAt serves random reads: from the cache of verified chunks, from a chunk that it
// reads and verifies whole the first time, or, later, from the blocks of the file that
// hold the bytes and are unchanged.
func (r *Reader) ReadAt(ctx context.Context, p []byte, offset int64) (total int, err error) {
	if err := r.check(); err != nil {
		return 0, err
	}
	if offset < 0 {
		return 0, fail(ErrArgument, "offset: %d is negative", offset)
	}
	if r.draft != nil {
		return r.draft.readAt(ctx, p, offset)
	}
	for total < len(p) {
		at := offset + int64(total)
		if at >= r.payload.Size {
			return total, io.EOF
		}
		s, err := r.locate(ctx, at)
		if err != nil {
			return total, err
		}
		part := p[total:min(int64(len(p)), int64(total)+s.end()-at)]
		if err := r.readSpan(ctx, part, s, at-s.start); err != nil {
			return total, r.store.gone(ctx, &r.payload, err)
		}
		total += len(part)
	}
	return total, nil
}

// readSpan fills p from an offset within one chunk.
func (r *Reader) readSpan(ctx context.Context, p []byte, at span, offset int64) error {
	if offset == 0 {
		r.reach(ctx, at)
	}
	s := r.store
	for ctx.Err() == nil {
		if done, err := s.readKnown(p, at, offset); done || err != nil {
			return err
		}
		if r.byChecksum.Load() && r.readByChecksum(ctx, p, at, offset) {
			return nil
		}
		other := s.loads.begin(at.row)
		if other == nil {
			return r.readFirst(ctx, p, at, offset)
		}
		select {
		case <-other:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// readKnown fills p from a chunk that was verified before, and reports whether it could.
func (s *Store) readKnown(p []byte, at span, offset int64) (bool, error) {
	if b, err := s.cachedChunk(at); b != nil || err != nil {
		if b != nil {
			copy(p, b.data[offset:])
			s.drop(b)
		}
		return b != nil, err
	}
	v, ok := s.vouched.get(at.row)
	if !ok || v.location.Size != at.size {
		return false, nil
	}
	s.used(at.row)
	// A block that does not match is not final: the chunk may have been healed, at
	// another place.
	return s.readBlocks(p, v, offset)
}

// readFirst fills p from a chunk whose load the caller began, and ends the load.
func (r *Reader) readFirst(ctx context.Context, p []byte, at span, offset int64) error {
	s := r.store
	defer s.loads.end(at.row)
	if err := at.check(); err != nil {
		return err
	}
	if err := s.loads.bytes.Acquire(ctx, at.size); err != nil {
		return err
	}
	defer s.loads.bytes.Release(at.size)
	r.makeWay(at.size)
	if r.waits {
		ctx = withWaiting(ctx)
	}
	b, err := s.memory.get(ctx, at.size, "a chunk")
	if err != nil {
		return err
	}
	defer s.drop(b)
	if err := s.load(ctx, at, b); err != nil {
		return err
	}
	copy(p, b.data[offset:])
	return nil
}

// reach notes that ReadAt is at the first byte of a chunk. If it came from the chunk before,
// it reads in sequence, as the programs on a mount do. The next chunks are then loaded in
// the background, and the last one leaves the cache, so that a scan reuses a few buffers
// and evicts nothing else. Between calls the reader holds no memory.
func (r *Reader) reach(ctx context.Context, at span) {
	s := r.store
	r.mu.Lock()
	last := r.reached
	r.reached = at
	r.mu.Unlock()
	if at.start == 0 || last.end() != at.start {
		return
	}
	if last.row != at.row && s.vouched.has(last.row) {
		if b, ok := s.cache.take(last.row); ok {
			s.uncached(b)
		}
	}
	s.expect(ctx, at)
	if r.byChecksum.Load() {
		return
	}
	// This end moves by two chunks at every other call, so that they are read as a pair.
	r.prefetch(ctx, at.next[:min(len(at.next), readAheadChunks+len(at.next)%2)])
}

// prefetch loads the chunks that are not known in the background, as far as memory allows.
func (r *Reader) prefetch(ctx context.Context, chunks []catalog.ChunkRef) {
	s := r.store
	r.mu.Lock()
	defer r.mu.Unlock()
	var reads []chunkRead
	for _, c := range chunks {
		at := span{row: c.Chunk, size: c.Size}
		if r.closed.Load() || at.check() != nil || s.cache.has(at.row) || s.vouched.has(at.row) || s.loads.begin(at.row) != nil {
			continue
		}
		r.makeWay(at.size)
		b := s.memory.getAhead(at.size)
		if b == nil {
			s.loads.end(at.row)
			break
		}
		reads = append(reads, chunkRead{at, b.use(at.size), func(row catalog.Chunk, err error) {
			defer s.loads.end(at.row)
			defer s.memory.settle(b.size())
			defer s.drop(b)
			if err == nil { // or else the read itself will come across it
				s.loaded(&row, b)
			}
		}})
	}
	s.readAll(ctx, &r.prefetches, reads)
}

// A read by checksum trusts a record whose header names the chunk's digest, and compares only the blocks that it
// needs with their checksums in that header.
//
// Invariant: no other read gets such bytes. They are cached as blocks, under keys that no chunk has.

// SetByChecksum says whether later reads of a waiting reader go by checksum. It may be called at any time.
func (r *Reader) SetByChecksum(on bool) { r.byChecksum.Store(on) }

// blockKey returns the key in the cache of the block that begins at an offset of a chunk.
func blockKey(row, begin int64) int64 { return -(row*(chunk.Max/blockSize) + begin/blockSize) }

// readByChecksum fills p from an offset of a chunk, and reports whether it could. If not, the ordinary
// read finds the chunk elsewhere, or says what is wrong.
func (r *Reader) readByChecksum(ctx context.Context, p []byte, at span, offset int64) bool {
	err := at.check()
	for len(p) > 0 && err == nil {
		begin := offset / blockSize * blockSize
		size := min(blockSize, at.size-begin)
		part := p[:min(int64(len(p)), begin+size-offset)]
		if !r.store.readCached(blockKey(at.row, begin), size, part, offset-begin) {
			var row catalog.Chunk
			row, err = r.store.withChunk(ctx, at, func(h *heap.Heap, c *catalog.Chunk) error { return r.loadBlock(h, c, part, offset) })
			at.hint = &row
		}
		p, offset = p[len(part):], offset+int64(len(part))
	}
	return err == nil
}

// loadBlock fills p from one block of a chunk, and caches the block if there is room.
func (r *Reader) loadBlock(h *heap.Heap, c *catalog.Chunk, p []byte, offset int64) error {
	s, begin := r.store, offset/blockSize*blockSize
	size := min(blockSize, c.Size-begin)
	r.makeWay(size)
	b := s.memory.getSpare(size)
	if b == nil {
		return h.ReadAt(RecordLocation(c), c.Digest, p, offset)
	}
	defer s.drop(b)
	if err := h.ReadAt(RecordLocation(c), c.Digest, b.use(size), begin); err != nil {
		return err
	}
	copy(p, b.data[offset-begin:])
	s.keepChunk(blockKey(c.ID, begin), b)
	return nil
}

// chunkRead is a chunk to be read in the background.
type chunkRead struct {
	at   span
	data []byte
	done func(row catalog.Chunk, err error) // gets what readChunk returns
}

// readAll reads chunks on goroutines of work: two on each where two hashes cost little more
// than one, and otherwise one.
func (s *Store) readAll(ctx context.Context, work *sync.WaitGroup, reads []chunkRead) {
	together := 1
	if digest.Interleaves() {
		together = 2
	}
	for group := range slices.Chunk(reads, together) {
		work.Go(func() {
			if len(group) == 2 && !group[0].at.byChecksum && s.readPair(ctx, [2]chunkRead(group)) {
				return
			}
			for _, r := range group {
				r.done(s.readChunk(ctx, r.at, r.data))
			}
		})
	}
}

// readPair completes two reads if both chunks are in the file and intact. It leaves all
// other cases to readChunk, and reports false then.
func (s *Store) readPair(ctx context.Context, pair [2]chunkRead) bool {
	var rows [2]catalog.Chunk
	for i, r := range pair {
		var err error
		rows[i], err = s.withChunk(ctx, r.at, func(h *heap.Heap, c *catalog.Chunk) error { return h.ReadUnhashed(RecordLocation(c), c.Digest, r.data) })
		if err != nil {
			return false
		}
	}
	if a, b := digest.OfBoth(pair[0].data, pair[1].data); a != rows[0].Digest || b != rows[1].Digest {
		return false
	}
	for i, r := range pair {
		r.done(rows[i], nil)
	}
	return true
}

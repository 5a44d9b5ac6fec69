package payload

import (
	"cmp"
	"context"
	"errors"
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

// Reader reads a published payload. ReadAt and Size may be called concurrently with any method. Only one goroutine
// at a time may call the other methods.
type Reader struct {
	store       *Store
	payload     catalog.Payload
	singleChunk *catalog.Chunk // the row of the payload's single chunk as of opening; otherwise nil
	draft       *draftContent  // set only if the reader reads a draft, which is not published yet
	readsWhole  bool           // NewWholeReader opened the reader, so a repeated read is cached
	cached      *buffer        // the whole payload from the cache, or nil; if set, the reader holds no pin

	waitsForMemory      bool        // see EnableWaitForMemory
	isDownload          atomic.Bool // a waiting reader is reading sequentially; see downloadBudgetDivisor
	checksumsOnly       atomic.Bool // see SetChecksumsOnly
	position            int64
	readAhead           readAhead
	isWriterUsingBuffer bool // a caller's io.Writer is using the current chunk's buffer
	closed              atomic.Bool

	// mu guards the fields below, which concurrent calls of ReadAt share.
	mu               sync.Mutex
	segment          *catalog.Segment // the most recently used segment of the payload's manifest
	lastChunkStarted chunkSpan        // the last chunk whose first byte ReadAt read
	run              readRun
	prefetches       sync.WaitGroup // background loads; started only with mu held, while the reader is open
}

// NewReader opens a payload. Call it within the catalog lookup l that found c. The reader may outlive the lookup.
// It pins the content until it is closed, so no process can reuse the content's space after a forget.
func (s *Store) NewReader(l *catalog.Lookup, c *catalog.Content) (*Reader, error) {
	r := &Reader{store: s, payload: c.Payload}
	s.countSmallRead(c.Size)
	if c.SingleChunk.ID != 0 {
		r.singleChunk = &c.SingleChunk
	} else if c.Size > 0 {
		v, err := l.View()
		if err == nil {
			r.segment, err = v.Segment(&r.payload, 0)
		}
		if err != nil {
			return nil, err
		}
	}
	s.adjustPinCount(c.ID, 1)
	return r, nil
}

// countSmallRead counts the read of a payload if the payload is small. Large uploads then yield a processor to such
// reads.
func (s *Store) countSmallRead(size int64) {
	if size <= chunk.Min {
		s.cpuLimiter.smallReads.Add(1)
	}
}

// NeedsAtMostOneRead reports whether reading the whole payload takes at most one read of the database file.
func (r *Reader) NeedsAtMostOneRead() bool {
	return r.payload.Size == 0 || r.cached != nil || r.singleChunk != nil && r.singleChunk.IsLocal()
}

// Size returns the payload's size in bytes.
func (r *Reader) Size() int64 { return r.payload.Size }

// locate returns the chunk that holds the byte at offset.
func (r *Reader) locate(ctx context.Context, offset int64) (chunkSpan, error) {
	if r.singleChunk != nil {
		return r.singleChunkSpan(), nil
	}
	r.mu.Lock()
	segment := r.segment
	r.mu.Unlock()
	if segment == nil || offset < segment.Start || offset >= segment.End() {
		err := r.store.catalog.ReadSingleQuery(ctx, catalog.LatestRevision, func(v *catalog.View) (err error) {
			segment, err = findSegment(v, &r.payload, offset)
			return err
		})
		if err != nil {
			return chunkSpan{}, r.store.explainIfForgotten(ctx, &r.payload, err)
		}
		r.mu.Lock()
		r.segment = segment
		r.mu.Unlock()
	}
	start := segment.Start
	for i, e := range segment.Entries {
		if offset < start+e.Size {
			return chunkSpan{row: e.Chunk, start: start, size: e.Size, next: segment.Entries[i+1:]}, nil
		}
		start += e.Size
	}
	return chunkSpan{}, newError(ErrDamaged, "manifest of payload %v: no chunk holds byte %d", r.payload.Digest, offset)
}

// singleChunkSpan returns the span of a payload that has a single chunk.
func (r *Reader) singleChunkSpan() chunkSpan {
	return chunkSpan{row: r.singleChunk.ID, size: r.singleChunk.Size, cachedRow: r.singleChunk}
}

// explainIfForgotten turns a damage error into ErrForgotten if the payload no longer exists. That happens if a
// forget has missed the pin of a payload that is being read.
// Other errors are returned unchanged.
func (s *Store) explainIfForgotten(ctx context.Context, p *catalog.Payload, err error) error {
	if !IsDamage(err) {
		return err
	}
	found := true
	lookupErr := s.catalog.ReadSingleQuery(ctx, catalog.LatestRevision, func(v *catalog.View) (err error) {
		_, found, err = v.FindPayload(p.ID)
		return err
	})
	if lookupErr == nil && !found {
		return newError(ErrForgotten, "payload %v was forgotten while it was read", p.Digest)
	}
	return err
}

func (r *Reader) checkOpen() error {
	if r.closed.Load() {
		return newError(ErrClosed, "the stream is closed")
	}
	return nil
}

// Read reads from the current position, and advances the position. It may stop at the end of a chunk.
func (r *Reader) Read(ctx context.Context, p []byte) (int, error) {
	if err := r.checkOpen(); err != nil {
		return 0, err
	}
	if len(p) == 0 {
		return 0, nil
	}
	if r.position >= r.payload.Size {
		r.readAhead.close(r.store)
		return 0, io.EOF
	}
	if r.singleChunk != nil && r.position == 0 && int64(len(p)) >= r.payload.Size {
		if err := r.ReadAll(ctx, p[:r.payload.Size]); err != nil {
			return 0, err
		}
		r.position = r.payload.Size
		return int(r.position), nil
	}
	if r.waitsForMemory {
		return r.readWaitingForMemory(ctx, p)
	}
	r.expect(ctx, r.position, int64(len(p)))
	data, err := r.readAhead.bytesAt(ctx, r, r.position)
	if err != nil {
		return 0, r.store.explainIfForgotten(ctx, &r.payload, err)
	}
	n := copy(p, data)
	r.position += int64(n)
	return n, nil
}

// WriteTo writes the payload from the current position to w, and stops early if ctx ends. target is an error of w,
// and err is an error of reading the payload. During its Write call, w may close the reader, directly or
// indirectly.
func (r *Reader) WriteTo(ctx context.Context, w io.Writer) (total int64, target, err error) {
	return r.WriteN(ctx, w, math.MaxInt64)
}

// WriteN works like WriteTo, but writes at most limit bytes.
func (r *Reader) WriteN(ctx context.Context, w io.Writer, limit int64) (total int64, target, err error) {
	if err := r.checkOpen(); err != nil {
		return 0, nil, err
	}
	buffer, release := r.copyBuffer()
	defer release()
	for r.position < r.payload.Size && total < limit {
		if err := ctx.Err(); err != nil {
			return total, nil, err
		}
		r.expect(ctx, r.position, limit-total)
		data, err := r.next(ctx, buffer, limit-total)
		if err != nil {
			return total, nil, err
		}
		r.isWriterUsingBuffer = true
		n, err := w.Write(data)
		r.isWriterUsingBuffer = false
		if n < 0 || n > len(data) {
			n = 0
		}
		r.position += int64(n)
		total += int64(n)
		if err := r.checkOpen(); err != nil {
			r.readAhead.close(r.store)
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

// Seek moves the position, as io.Seeker specifies. The position may lie beyond the end of the payload.
func (r *Reader) Seek(offset int64, whence int) (int64, error) {
	if err := r.checkOpen(); err != nil {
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
		return 0, newError(ErrArgument, "whence: %d is not io.SeekStart, io.SeekCurrent or io.SeekEnd", whence)
	}
	if offset > 0 && base+offset < base {
		return 0, newError(ErrArgument, "offset: %d from %d overflows", offset, base)
	}
	if base+offset < 0 {
		return 0, newError(ErrArgument, "offset: position %d is before the start", base+offset)
	}
	r.position = base + offset
	return r.position, nil
}

// Close unpins the payload and releases the reader's memory. A chunk that WriteTo has passed to an io.Writer is
// released when that Write returns. Close may be called again.
func (r *Reader) Close() {
	if !r.closed.CompareAndSwap(false, true) {
		return
	}
	if r.cached != nil {
		r.store.releaseBuffer(r.cached)
		return
	}
	r.mu.Lock()
	r.prefetches.Wait()
	r.mu.Unlock()
	if r.draft == nil {
		r.store.adjustPinCount(r.payload.ID, -1)
	}
	if r.isWriterUsingBuffer {
		r.readAhead.closeNext(r.store)
	} else {
		r.readAhead.close(r.store)
	}
}

// ReadAll fills data, which must have the payload's size, with the whole payload. Chunks are read and verified
// directly in data, several at a time, so ReadAll needs no memory from the budget. After an error, data is all
// zeros.
func (r *Reader) ReadAll(ctx context.Context, data []byte) (err error) {
	switch {
	case r.cached == nil && len(data) > 0 && catalog.IsMemoryOnly(ctx):
		return catalog.ErrWouldWait
	case r.draft != nil:
		_, err = r.draft.readAt(ctx, data, 0)
	case r.cached != nil:
		copy(data, r.cached.data)
	case r.singleChunk != nil:
		err = r.readAndCacheIfRepeated(ctx, r.singleChunkSpan(), data)
	case r.readsWhole && r.isSplitByAppend():
		err = r.readSplitByAppend(ctx, data)
	default:
		err = r.readChunks(ctx, data)
	}
	if err == nil {
		return nil
	}
	clear(data)
	return r.store.explainIfForgotten(ctx, &r.payload, err)
}

// awaitedPairs is how many pairs of chunks a whole read awaits from an upstream at once. A chunk that arrives before its
// reader would be read back from the disk, and hashed again.
const awaitedPairs = 96

func (r *Reader) readChunks(ctx context.Context, data []byte) error {
	group, inGroup := errgroup.WithContext(ctx)
	group.SetLimit(readAheadChunks)
	if r.store.maxHintBytes() > 0 {
		group.SetLimit(awaitedPairs)
	}
	var err error
	for offset := int64(0); offset < r.payload.Size && err == nil && inGroup.Err() == nil; {
		var spans []chunkSpan
		for len(spans) < 2 && offset < r.payload.Size && err == nil {
			var at chunkSpan
			r.expect(ctx, offset, r.payload.Size)
			at, err = r.locate(ctx, offset)
			if err == nil {
				at.checksumsOnly = r.checksumsOnly.Load()
				spans, offset = append(spans, at), at.end()
			}
		}
		group.Go(func() error { return r.store.readSpans(ctx, spans, data) })
	}
	return cmp.Or(group.Wait(), err, ctx.Err())
}

// readSpans reads chunks concurrently into data, each at its offset in the payload.
func (s *Store) readSpans(ctx context.Context, spans []chunkSpan, data []byte) error {
	reads := make([]chunkRead, len(spans))
	errs := make([]error, len(spans))
	for i, at := range spans {
		reads[i] = chunkRead{at, data[at.start:at.end()], func(_ catalog.Chunk, err error) { errs[i] = err }}
	}
	var work sync.WaitGroup
	s.startReads(ctx, &work, reads)
	work.Wait()
	return cmp.Or(errs...)
}

// ReadAt serves random reads. It uses the cache of verified chunks if possible. The first read of a chunk reads and
// verifies the whole chunk. Once the chunk has left the cache, a read takes only the needed blocks from the
// database file, and checks them against their cached hashes.
func (r *Reader) ReadAt(ctx context.Context, p []byte, offset int64) (total int, err error) {
	if err := r.checkOpen(); err != nil {
		return 0, err
	}
	if offset < 0 {
		return 0, newError(ErrArgument, "offset: %d is negative", offset)
	}
	if r.draft != nil {
		return r.draft.readAt(ctx, p, offset)
	}
	for total < len(p) {
		at := offset + int64(total)
		if at >= r.payload.Size {
			return total, io.EOF
		}
		r.expect(ctx, at, int64(len(p)-total))
		s, err := r.locate(ctx, at)
		if err != nil {
			return total, err
		}
		part := p[total:min(int64(len(p)), int64(total)+s.end()-at)]
		if err := r.readSpan(ctx, part, s, at-s.start); err != nil {
			return total, r.store.explainIfForgotten(ctx, &r.payload, err)
		}
		total += len(part)
	}
	return total, nil
}

// readSpan fills p from an offset within one chunk.
func (r *Reader) readSpan(ctx context.Context, p []byte, at chunkSpan, offset int64) error {
	if offset == 0 {
		r.trackSequentialRead(ctx, at)
	}
	s := r.store
	for ctx.Err() == nil {
		if done, err := s.readVerified(p, at, offset); done || err != nil {
			return err
		}
		if r.checksumsOnly.Load() && r.readWithChecksumsOnly(ctx, p, at, offset) {
			return nil
		}
		other := s.loads.begin(at.row)
		if other == nil {
			return r.loadAndRead(ctx, p, at, offset)
		}
		select {
		case <-other:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// readVerified fills p from a chunk that was verified earlier, through the chunk cache or the block hashes. It
// reports whether it could.
func (s *Store) readVerified(p []byte, at chunkSpan, offset int64) (bool, error) {
	if b, err := s.cachedChunk(at); b != nil || err != nil {
		if b != nil {
			copy(p, b.data[offset:])
			s.releaseBuffer(b)
		}
		return b != nil, err
	}
	v, ok := s.blockHashes.get(at.row)
	if !ok || v.location.Size != at.size {
		return false, nil
	}
	s.reportUse(at.row)
	// A mismatching block is not an error yet: the chunk may have been healed, and so moved to another location.
	return s.readBlocks(p, v, offset)
}

// loadAndRead loads a whole chunk into the cache, and fills p from it. The caller has begun the load in s.loads;
// loadAndRead ends it.
func (r *Reader) loadAndRead(ctx context.Context, p []byte, at chunkSpan, offset int64) error {
	s := r.store
	defer s.loads.end(at.row)
	if err := at.checkSize(); err != nil {
		return err
	}
	if err := s.loads.budget.Acquire(ctx, at.size); err != nil {
		return err
	}
	defer s.loads.budget.Release(at.size)
	r.evictForDownload(at.size)
	if r.waitsForMemory {
		ctx = withWaitForMemory(ctx)
	}
	b, err := s.memory.get(ctx, at.size, "a chunk")
	if err != nil {
		return err
	}
	defer s.releaseBuffer(b)
	if err := s.load(ctx, at, b); err != nil {
		return err
	}
	copy(p, b.data[offset:])
	return nil
}

// trackSequentialRead is called when ReadAt reads the first byte of a chunk. If the previous chunk was read last,
// the caller is reading sequentially, as programs on a mount do. The following chunks are then loaded in the
// background, and the previous chunk is evicted. So a scan reuses a few buffers and evicts nothing else. The reader
// holds no memory between calls.
func (r *Reader) trackSequentialRead(ctx context.Context, at chunkSpan) {
	s := r.store
	r.mu.Lock()
	last := r.lastChunkStarted
	r.lastChunkStarted = at
	r.mu.Unlock()
	if at.start == 0 || last.end() != at.start {
		return
	}
	if last.row != at.row && r.isEvictedByScan(ctx, last) {
		if b, ok := s.cache.take(last.row); ok {
			s.releaseEvicted(b)
		}
	}
	if r.checksumsOnly.Load() {
		return
	}
	// The end of the prefetched range advances by two chunks at every other call, so that the two are hashed as a
	// pair.
	count := 0
	for start := at.end(); count < min(len(at.next), readAheadChunks+len(at.next)%2) && r.mayReadAhead(start); count++ {
		start += at.next[count].Size
	}
	r.prefetch(ctx, at.next[:count])
}

// isEvictedByScan reports whether a chunk leaves the cache once a sequential read has passed it. It does if its blocks
// can be read singly, or if an upstream has it on the disk and the payload would not fit into memory anyway.
func (r *Reader) isEvictedByScan(ctx context.Context, at chunkSpan) bool {
	s := r.store
	if s.blockHashes.has(at.row) {
		return true
	}
	caching := s.cachingUpstream()
	return caching != nil && r.payload.Size > s.memory.limit && caching.SeemsCached(ctx, catalog.ChunkRef{Chunk: at.row, Size: at.size})
}

// prefetch loads chunks into the cache in the background, as far as memory allows. It skips chunks that are cached,
// have block hashes, or are being loaded.
func (r *Reader) prefetch(ctx context.Context, chunks []catalog.ChunkRef) {
	s := r.store
	r.mu.Lock()
	defer r.mu.Unlock()
	var reads []chunkRead
	for _, c := range chunks {
		at := chunkSpan{row: c.Chunk, size: c.Size}
		if r.closed.Load() || at.checkSize() != nil || s.cache.has(at.row) || s.blockHashes.has(at.row) || s.loads.begin(at.row) != nil {
			continue
		}
		r.evictForDownload(at.size)
		b := s.memory.getForBackground(at.size)
		if b == nil {
			s.loads.end(at.row)
			break
		}
		reads = append(reads, chunkRead{at, b.initForUse(at.size), func(row catalog.Chunk, err error) {
			defer s.loads.end(at.row)
			defer s.memory.endBackground(b.size())
			defer s.releaseBuffer(b)
			if err == nil { // an error is reported when the caller reaches this chunk
				s.cacheVerified(&row, b)
			}
		}})
	}
	s.startReads(ctx, &r.prefetches, reads)
}

// Reading by checksum skips the SHA-256 verification of a chunk. It trusts a record whose header has the chunk's
// digest. It compares only the needed blocks with their checksums in that header.
//
// Invariant: bytes that were checked only by checksum never reach a read that verifies digests. They are cached as
// single blocks, under keys that no chunk has.

// SetChecksumsOnly sets whether later reads of a waiting reader check only block checksums, instead of each chunk's
// SHA-256 digest. It may be called at any time.
func (r *Reader) SetChecksumsOnly(on bool) { r.checksumsOnly.Store(on) }

// blockKey returns the cache key of the block that begins at offset begin of a chunk. The key is negative, so it
// differs from every row id.
func blockKey(row, begin int64) int64 { return -(row*(chunk.Max/blockSize) + begin/blockSize) }

// readWithChecksumsOnly fills p from an offset of a chunk, and checks only block checksums. If it reports false, the
// caller falls back on a verified read, which finds the chunk elsewhere or reports the error.
func (r *Reader) readWithChecksumsOnly(ctx context.Context, p []byte, at chunkSpan, offset int64) bool {
	err := at.checkSize()
	for len(p) > 0 && err == nil {
		begin := offset / blockSize * blockSize
		size := min(blockSize, at.size-begin)
		part := p[:min(int64(len(p)), begin+size-offset)]
		if !r.store.readCached(blockKey(at.row, begin), size, part, offset-begin) {
			var row catalog.Chunk
			row, err = r.store.withChunk(ctx, at, func(h *heap.Heap, c *catalog.Chunk) error { return r.loadBlock(h, c, part, offset) })
			at.cachedRow = &row
		}
		p, offset = p[len(part):], offset+int64(len(part))
	}
	return err == nil
}

// loadBlock fills p from one block of a chunk, and caches the block if the memory budget allows.
func (r *Reader) loadBlock(h *heap.Heap, c *catalog.Chunk, p []byte, offset int64) error {
	s, begin := r.store, offset/blockSize*blockSize
	size := min(blockSize, c.Size-begin)
	r.evictForDownload(size)
	b := s.memory.getForCache(size)
	if b == nil {
		return h.ReadAt(RecordLocation(c), c.Digest, p, offset)
	}
	defer s.releaseBuffer(b)
	if err := h.ReadAt(RecordLocation(c), c.Digest, b.initForUse(size), begin); err != nil {
		return err
	}
	copy(p, b.data[offset-begin:])
	s.addToCache(blockKey(c.ID, begin), b)
	return nil
}

// chunkRead is a request to read a chunk into data in the background.
type chunkRead struct {
	at   chunkSpan
	data []byte
	done func(row catalog.Chunk, err error) // called with the results of readChunk
}

// startReads starts goroutines in work that read the chunks. Each goroutine takes two chunks on processors where
// two hashes cost little more than one, and otherwise one chunk.
func (s *Store) startReads(ctx context.Context, work *sync.WaitGroup, reads []chunkRead) {
	together := 1
	if digest.Interleaves() {
		together = 2
	}
	for group := range slices.Chunk(reads, together) {
		work.Go(func() {
			if len(group) == 2 && !group[0].at.checksumsOnly && s.readPair(ctx, [2]chunkRead(group)) {
				return
			}
			for _, r := range group {
				r.done(s.readChunk(ctx, r.at, r.data))
			}
		})
	}
}

// readPair reads two chunks and hashes them together. It succeeds only if both are on this machine and intact.
// Otherwise it reports false, and the caller falls back on readChunk.
func (s *Store) readPair(ctx context.Context, pair [2]chunkRead) bool {
	var rows [2]catalog.Chunk
	for i, r := range pair {
		var err error
		rows[i], err = s.withChunk(ctx, r.at, func(h *heap.Heap, c *catalog.Chunk) error { return h.ReadUnhashed(RecordLocation(c), c.Digest, r.data) })
		if err == nil {
			continue
		}
		caching := s.cachingUpstream()
		if caching == nil || !errors.Is(err, ErrNotLocal) || !caching.ReadUnhashed(ctx, &rows[i], r.data) {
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

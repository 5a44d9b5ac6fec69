package payload

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Upstream provides the chunks that are missing from the database file, or damaged there. Its methods may be called
// concurrently.
type Upstream interface {
	// Read fills data with the bytes of a chunk, verified against its digest. The error wraps ErrNotLocal if the
	// upstream does not have the chunk either.
	Read(ctx context.Context, c *catalog.Chunk, data []byte) error
	// HintReads is a hint that the chunks will be read soon, in this order. It does not wait for them.
	HintReads(ctx context.Context, chunks []catalog.ChunkRef)
	// MaxHintBytes returns how many bytes ahead of a reader the upstream can keep. Zero means that hints are of no use.
	MaxHintBytes() int64
	// ReportUse reports to the upstream that a chunk was read from the database file.
	ReportUse(chunk int64)
}

// CachingUpstream is an Upstream with a cache of its own on this machine. The file then keeps no committed chunk.
type CachingUpstream interface {
	Upstream
	// Retain returns a function that reads chunk c like Read, even after a forget has deleted its row. isCached is true
	// if that will hardly need the bucket.
	Retain(ctx context.Context, c *catalog.Chunk) (read func(context.Context, []byte) error, isCached bool)
	// SeemsCached guesses whether a chunk can be read without the bucket.
	SeemsCached(ctx context.Context, c catalog.ChunkRef) bool
	// ReadUnhashed fills data with what the cache has of chunk c, and reports whether it has anything. The caller must compare
	// the bytes with the chunk's digest.
	ReadUnhashed(ctx context.Context, c *catalog.Chunk, data []byte) bool
}

// cachingUpstream returns the upstream if it has a cache, and otherwise nil.
func (s *Store) cachingUpstream() (caching CachingUpstream) {
	if r := s.upstream.Load(); r != nil {
		caching, _ = r.Upstream.(CachingUpstream)
	}
	return caching
}

// retainUpstream describes a chunk of which only a CachingUpstream has lasting bytes. It reports false for other upstreams.
func (s *Store) retainUpstream(ctx context.Context, row catalog.Chunk) (existingChunk, bool) {
	caching := s.cachingUpstream()
	if caching == nil {
		return existingChunk{}, false
	}
	row.Offset = 0
	read, isCached := caching.Retain(ctx, &row)
	if !isCached {
		return existingChunk{row: row, state: chunkDamaged, readUpstream: read}, true
	}
	return existingChunk{row: row, state: chunkIntact, readUpstream: read}, true
}

// upstreamRef wraps an Upstream, so that an atomic.Pointer can hold it.
type upstreamRef struct{ Upstream }

// SetUpstream sets the Upstream from which missing or damaged chunks are read. nil removes the upstream.
func (s *Store) SetUpstream(r Upstream) {
	if r == nil {
		s.upstream.Store(nil)
		return
	}
	s.upstream.Store(&upstreamRef{r})
}

// InheritUpstream gives s the upstream of the store whose place it takes, which must stay open.
func (s *Store) InheritUpstream(from *Store) { s.upstream.Store(from.upstream.Load()) }

func notLocalError(c *catalog.Chunk) error {
	return newError(ErrNotLocal, "the file has only a part of its content, and chunk %v is only in the bucket; open the file with the bucket", c.Digest)
}

// readUpstream reads a chunk from the upstream, after the read from the database file failed with the error failed.
// It returns failed if there is no upstream, if failed is neither damage nor ErrNotLocal, or if the upstream cannot
// replace a damaged chunk.
func (s *Store) readUpstream(ctx context.Context, c *catalog.Chunk, data []byte, failed error) error {
	r := s.upstream.Load()
	damaged := IsDamage(failed)
	if r == nil || !damaged && !errors.Is(failed, ErrNotLocal) {
		return failed
	}
	if !damaged && s.readCached(c.ID, c.Size, data, 0) { // it has arrived ahead of its reader
		return nil
	}
	err := r.Read(ctx, c, data)
	if damaged && err != nil && ctx.Err() == nil {
		return failed
	}
	return err
}

// reportUse tells the upstream, if there is one, that a chunk was read from the database file.
func (s *Store) reportUse(chunk int64) {
	if r := s.upstream.Load(); r != nil {
		r.ReportUse(chunk)
	}
}

// HintReads forwards to the upstream another process's hint that the chunks will be read soon.
func (s *Store) HintReads(ctx context.Context, chunks []catalog.ChunkRef) {
	if r := s.upstream.Load(); r != nil {
		r.HintReads(ctx, chunks)
	}
}

// CacheChunk copies the verified bytes of a chunk into the cache, unless others need the memory.
func (s *Store) CacheChunk(chunk int64, data []byte) {
	b := s.memory.getForBackground(int64(len(data)))
	if b == nil {
		return
	}
	size := b.size()
	b.refs.Store(1)
	b.data = append(b.data[:0], data...)
	s.addToCache(chunk, b)
	s.releaseBuffer(b)
	s.memory.endBackground(size)
}

// Uploader sends chunks to an upstream before their commit. Its methods may be called concurrently.
type Uploader interface {
	// Upload returns once the chunks are ready for their commit. Call release when the commit has ended, or will
	// not happen.
	Upload(ctx context.Context, chunks []NewChunk) (release func(), err error)
	// EvictIfDiskIsFull is called before a chunk is stored. If the disk is nearly full, EvictIfDiskIsFull evicts
	// content that the upstream has.
	EvictIfDiskIsFull()
}

// NewChunk is a chunk of a draft that has no row yet.
type NewChunk struct {
	Digest digest.Digest
	Size   int64 // in bytes
	// Read fills data, which must have Size bytes, with the chunk's verified bytes.
	Read func(data []byte) error
}

// SetUploader sets the Uploader through which PrepareCommit sends new chunks to the upstream.
func (s *Store) SetUploader(u Uploader) { s.uploader.Store(&u) }

// PrepareCommit commits the chunks that the drafts have spilled, and uploads their other new chunks to the upstream. It
// must succeed before the commit that publishes the drafts begins. It may be called again.
func (s *Store) PrepareCommit(ctx context.Context, drafts ...*Draft) error {
	for _, d := range drafts {
		if err := d.commitSpilled(ctx); err != nil {
			return err
		}
	}
	uploader := s.uploader.Load()
	if uploader == nil {
		return nil
	}
	for _, d := range drafts {
		if err := d.early.finish(ctx); err != nil {
			return err
		}
	}
	chunks, owners := s.newChunks(drafts)
	if len(chunks) == 0 {
		return nil
	}
	release, err := (*uploader).Upload(ctx, chunks)
	if err != nil {
		return err
	}
	var left atomic.Int64
	left.Store(int64(len(owners)))
	for _, d := range owners {
		d.releaseUpload = func() {
			if left.Add(-1) == 0 {
				release()
			}
		}
	}
	return nil
}

// newChunks returns the drafts that have not been uploaded yet as owners, and their new chunks without duplicates.
func (s *Store) newChunks(drafts []*Draft) (chunks []NewChunk, owners []*Draft) {
	seen := make(map[digest.Digest]bool)
	for _, d := range drafts {
		if d.releaseUpload != nil {
			continue
		}
		owners = append(owners, d)
		for _, i := range d.inPayloadOrder() {
			c := &d.chunks[i]
			if c.needsUpload() && !seen[c.digest] && !d.early.hasSent(c.digest) {
				seen[c.digest] = true
				chunks = append(chunks, s.toNewChunk(c))
			}
		}
	}
	return chunks, owners
}

// toNewChunk describes a chunk that needs an upload. Its record's checksums were made from the bytes that were hashed, so
// it is not hashed again.
func (s *Store) toNewChunk(c *draftChunk) NewChunk {
	location, name := c.location, c.digest
	return NewChunk{name, c.size, func(data []byte) error { return s.heap.ReadAt(location, name, data, 0) }}
}

// ReserveForBackground reserves bytes of the memory budget for background work that ends without waiting for a caller.
// giveBack releases the bytes. ReserveForBackground returns nil if others wait for memory, or would be left with less
// than half of the budget.
func (s *Store) ReserveForBackground(bytes int64) (giveBack func()) {
	m := s.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiters > 0 || m.used-m.idle.bytes-m.cacheBytes+bytes > m.limit/2 || !m.reserveLocked(bytes) {
		return nil
	}
	m.backgroundBytes += bytes
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.backgroundBytes -= bytes
		m.used -= bytes
		m.wake()
	}
}

// Flusher is a component that writes chunks fetched from the upstream to the heap, and updates their rows later.
type Flusher interface {
	// Flush points the chunks' rows at the fetched records, and erases the fetched records whose rows have been
	// deleted.
	Flush(context.Context) error
}

// AddFlusher registers f with FlushFetched, until remove is called.
func (s *Store) AddFlusher(f Flusher) (remove func()) {
	s.flushers.Store(f, nil)
	return func() { s.flushers.Delete(f) }
}

// FlushFetched flushes every registered Flusher. Afterwards the heap has no fetched record that is unknown to a
// compaction.
func (s *Store) FlushFetched(ctx context.Context) error {
	for f := range s.flushers.Range {
		if err := f.(Flusher).Flush(ctx); err != nil {
			return err
		}
	}
	return nil
}

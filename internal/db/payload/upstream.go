package payload

import (
	"context"
	"errors"
	"sync"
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
			if c.hasOwnRecord() && c.isNew && !seen[c.digest] {
				seen[c.digest] = true
				read := func(data []byte) error { return s.heap.Read(c.location, c.digest, data) }
				chunks = append(chunks, NewChunk{c.digest, c.size, read})
			}
		}
	}
	return chunks, owners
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

// SpillOptions configures how uploads stay within the limit on the content in a database file. A chunk can be evicted
// from the file only after a commit has sent it upstream. So the chunks of long uploads are spilled: they are
// committed ahead of their payloads.
type SpillOptions struct {
	// MaxUncommittedBytes is how many bytes all drafts together may keep uncommitted until their own commits. Further
	// chunks are spilled.
	MaxUncommittedBytes int64
	// EvictIntervalBytes is how many bytes are stored between two calls of Evict.
	EvictIntervalBytes int64
	// Commit syncs the heap, and then runs write in a commit that is sent upstream.
	Commit func(ctx context.Context, write func(*catalog.Tx) error) error
	// Evict evicts content from the database file until EvictIntervalBytes more bytes fit, as far as possible.
	Evict func(ctx context.Context)
}

// SetSpill makes uploads commit their chunks early from now on, as described at [SpillOptions]. Call it at most once.
func (s *Store) SetSpill(options SpillOptions) {
	p := &spiller{SpillOptions: options, store: s, pool: newDraft(s)}
	p.bytesUntilEviction.Store(options.MaxUncommittedBytes)
	s.spiller.Store(p)
}

// spiller stores the chunks of all drafts once SetSpill has been called. It collects the spilled chunks in a pool,
// and commits the pool in steps.
type spiller struct {
	SpillOptions
	store              *Store
	unspilledBytes     atomic.Int64 // bytes that all drafts keep for their own commits; at most MaxUncommittedBytes
	bytesUntilEviction atomic.Int64 // bytes that may be stored before the next commitAndEvict

	poolMu     sync.RWMutex // read-locked while a chunk is added to pool, and locked while pool is replaced
	pool       *Draft       // owns the records of spilled chunks until they are committed
	openDrafts atomic.Int64 // number of open drafts that have spilled a chunk
}

// storeChunk stores a chunk of draft d, either in a record that d owns or in the pool. To d, a chunk in the pool
// counts as an intact existing chunk.
func (p *spiller) storeChunk(ctx context.Context, d *Draft, name digest.Digest, data []byte) (draftChunk, error) {
	size := int64(len(data))
	isHeld := p.reserveUnspilled(d, size)
	// A small write leaves commitAndEvict to a large write in progress, so that it does not wait for the large
	// write's upload.
	overtakes := isHeld && p.openDrafts.Load() > 0
	if p.bytesUntilEviction.Add(-size) < 0 && !overtakes {
		if err := p.commitAndEvict(ctx); err != nil {
			return draftChunk{}, err
		}
	}
	if isHeld {
		return d.storeOwnChunk(ctx, name, data)
	}
	p.poolMu.RLock()
	defer p.poolMu.RUnlock()
	if d.spillPool.Swap(p.pool) == nil {
		p.openDrafts.Add(1)
	}
	return p.pool.addSpilledChunk(ctx, d, name, data)
}

// reserveUnspilled counts size bytes of draft d toward MaxUncommittedBytes, and reports whether they fit. One draft
// gets at most half of MaxUncommittedBytes.
func (p *spiller) reserveUnspilled(d *Draft, size int64) bool {
	if d.unspilledBytes.Load()+size > p.MaxUncommittedBytes/2 {
		return false
	}
	if p.unspilledBytes.Add(size) > p.MaxUncommittedBytes {
		p.unspilledBytes.Add(-size)
		return false
	}
	d.unspilledBytes.Add(size)
	return true
}

// addSpilledChunk adds a chunk of owner to d, which is the spiller's pool, and returns it as owner sees it. If two uploads add
// the same chunk, each stores it, so that neither depends on the other's success. The commit frees the second record.
// A chunk that the file has already is retained by owner, which can thus recover it after a forget.
func (d *Draft) addSpilledChunk(ctx context.Context, owner *Draft, name digest.Digest, data []byte) (draftChunk, error) {
	c, err := d.storeChunkRetaining(ctx, name, data, owner.retainRecord)
	if err != nil || !c.hasOwnRecord() {
		return c, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.chunks = append(d.chunks, c)
	return draftChunk{digest: name, size: c.size, existing: existingChunk{state: chunkIntact}, isNew: c.isNew, spilled: true}, nil
}

// commitAndEvict commits the pool, and evicts content to free space for EvictIntervalBytes more bytes. It does nothing
// if another upload has just done so.
func (p *spiller) commitAndEvict(ctx context.Context) error {
	p.poolMu.Lock()
	defer p.poolMu.Unlock()
	if p.bytesUntilEviction.Load() >= 0 {
		return nil
	}
	if err := p.commit(ctx); err != nil {
		return err
	}
	p.Evict(ctx)
	p.bytesUntilEviction.Store(p.EvictIntervalBytes)
	return nil
}

// commit commits the rows of the pool's chunks, and starts a new pool. After an error the chunks stay in the pool.
// p.poolMu is held.
func (p *spiller) commit(ctx context.Context) error {
	pool := p.pool
	if len(pool.chunks) > 0 {
		if err := p.store.PrepareCommit(ctx, pool); err != nil {
			return err
		}
		if err := p.Commit(ctx, pool.publishChunks); err != nil {
			return err
		}
	}
	pool.CloseAfterCommit()
	p.pool = newDraft(p.store)
	return nil
}

// publishChunks writes the rows of the chunks of d, which is the spiller's pool. Unlike Publish, it writes no
// payload row.
func (d *Draft) publishChunks(tx *catalog.Tx) error {
	d.unusedRecords = d.unusedRecords[:0]
	for i := range d.chunks {
		if _, used, err := d.chunks[i].publish(tx, false, tx.PutChunk); err != nil {
			return err
		} else if !used {
			d.unusedRecords = append(d.unusedRecords, d.chunks[i].location)
		}
	}
	return nil
}

// commitSpilled commits the chunks that the draft has spilled, if any.
func (d *Draft) commitSpilled(ctx context.Context) error {
	if d.spillPool.Load() == nil {
		return nil
	}
	p := d.store.spiller.Load()
	p.poolMu.Lock()
	defer p.poolMu.Unlock()
	if d.spillPool.Load() != p.pool {
		return nil // d's pool was committed; the current pool has only chunks of other drafts
	}
	return p.commit(ctx)
}

// removeDraft is called when a draft has ended. Once no open draft has spilled, it discards the pool, which then
// has only chunks of abandoned drafts.
func (p *spiller) removeDraft(d *Draft) {
	p.unspilledBytes.Add(-d.unspilledBytes.Load())
	if d.spillPool.Load() == nil || p.openDrafts.Add(-1) > 0 {
		return
	}
	p.poolMu.Lock()
	defer p.poolMu.Unlock()
	if p.openDrafts.Load() == 0 {
		p.pool.Abandon()
		p.pool = newDraft(p.store)
	}
}

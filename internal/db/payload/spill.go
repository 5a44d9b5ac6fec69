package payload

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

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
	d.early.add(ctx, d.store, &c)
	return draftChunk{digest: name, size: c.size, existing: existingChunk{state: chunkIntact, readUpstream: c.existing.readUpstream}, isNew: c.isNew, spilled: true}, nil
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

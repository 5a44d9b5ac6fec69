package payload

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Spill keeps uploads within a file's limit on content. A chunk can be evicted only once a
// commit has sent it upstream, so those of long uploads are committed ahead of their payloads.
type Spill struct {
	// Held is how many bytes all drafts together keep for their own commits. The rest is spilled.
	Held int64
	// Step is how many bytes are stored between two calls of MakeRoom.
	Step int64
	// Commit runs write in a commit that goes upstream, after the heap is durable.
	Commit func(ctx context.Context, write func(*catalog.Tx) error) error
	// MakeRoom evicts content until Step more bytes fit, as far as it can.
	MakeRoom func(ctx context.Context)
}

// SetSpill makes uploads spill from now on. It is called at most once.
func (s *Store) SetSpill(options Spill) {
	p := &spiller{Spill: options, store: s, pool: newDraft(s)}
	p.room.Store(options.Held)
	s.spiller.Store(p)
}

// spiller stores the chunks of all drafts of a store with a Spill.
type spiller struct {
	Spill
	store *Store
	held  atomic.Int64 // bytes that drafts keep
	room  atomic.Int64 // bytes that may be stored before the next step

	turn  sync.RWMutex // shared while a chunk joins the pool, exclusive while the pool is replaced
	pool  *Draft       // owns the records of spilled chunks until they are committed
	users atomic.Int64 // drafts that have spilled, and not ended
}

// keep is Draft.keep. A spilled chunk counts as one that the file has already.
func (p *spiller) keep(ctx context.Context, d *Draft, name digest.Digest, data []byte) (draftChunk, error) {
	size := int64(len(data))
	isHeld := p.hold(d, size)
	// A small write leaves the step to a large one that is under way, and so does not wait for its upload.
	overtakes := isHeld && p.users.Load() > 0
	if p.room.Add(-size) < 0 && !overtakes {
		if err := p.step(ctx); err != nil {
			return draftChunk{}, err
		}
	}
	if isHeld {
		return d.keepOwn(ctx, name, data)
	}
	p.turn.RLock()
	defer p.turn.RUnlock()
	if d.pool.Swap(p.pool) == nil {
		p.users.Add(1)
	}
	isNew, err := p.pool.adopt(ctx, name, data)
	return draftChunk{digest: name, size: size, stored: stored{state: intact}, isNew: isNew, spilled: true}, err
}

// hold counts a chunk toward Held, if it fits. One draft gets at most half of that.
func (p *spiller) hold(d *Draft, size int64) bool {
	if d.held.Load()+size > p.Held/2 {
		return false
	}
	if p.held.Add(size) > p.Held {
		p.held.Add(-size)
		return false
	}
	d.held.Add(size)
	return true
}

// adopt adds a chunk to a pool. Of two uploads that bring it at once each stores it, so
// that neither depends on the other's success; the commit frees the second record.
func (d *Draft) adopt(ctx context.Context, name digest.Digest, data []byte) (isNew bool, _ error) {
	c, err := d.keepOwn(ctx, name, data)
	if err == nil && c.fresh() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.chunks = append(d.chunks, c)
	}
	return c.isNew, err
}

// step commits the pool and makes room, unless another upload just has.
func (p *spiller) step(ctx context.Context) error {
	p.turn.Lock()
	defer p.turn.Unlock()
	if p.room.Load() >= 0 {
		return nil
	}
	if err := p.commit(ctx); err != nil {
		return err
	}
	p.MakeRoom(ctx)
	p.room.Store(p.Step)
	return nil
}

// commit gives the pool's chunks their rows. After an error they stay in it. p.turn is held.
func (p *spiller) commit(ctx context.Context) error {
	pool := p.pool
	if len(pool.chunks) > 0 {
		if err := p.store.Prepare(ctx, pool); err != nil {
			return err
		}
		if err := p.Commit(ctx, pool.publishChunks); err != nil {
			return err
		}
	}
	pool.Settle()
	p.pool = newDraft(p.store)
	return nil
}

// publishChunks is Publish for a pool, which has no payload.
func (d *Draft) publishChunks(tx *catalog.Tx) error {
	d.surplus = d.surplus[:0]
	for i := range d.chunks {
		if _, used, err := d.chunks[i].publish(tx, false, tx.PutChunk); err != nil {
			return err
		} else if !used {
			d.surplus = append(d.surplus, d.chunks[i].location)
		}
	}
	return nil
}

// commitSpilled commits the chunks that the draft has spilled, if any.
func (d *Draft) commitSpilled(ctx context.Context) error {
	if d.pool.Load() == nil {
		return nil
	}
	p := d.store.spiller.Load()
	p.turn.Lock()
	defer p.turn.Unlock()
	if d.pool.Load() != p.pool {
		return nil // it was committed; this one has only what others spilled since
	}
	return p.commit(ctx)
}

// leave is told that a draft has ended. What only abandoned drafts have spilled is dropped.
func (p *spiller) leave(d *Draft) {
	p.held.Add(-d.held.Load())
	if d.pool.Load() == nil || p.users.Add(-1) > 0 {
		return
	}
	p.turn.Lock()
	defer p.turn.Unlock()
	if p.users.Load() == 0 {
		p.pool.Abandon()
		p.pool = newDraft(p.store)
	}
}

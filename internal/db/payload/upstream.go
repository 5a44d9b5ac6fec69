package payload

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Upstream provides content that is missing from the file or damaged. Its methods may be
// called concurrently.
type Upstream interface {
	// Read fills data with the bytes of a chunk, verified against its digest. The error
	// wraps ErrNotLocal when the upstream does not have them either.
	Read(ctx context.Context, c *catalog.Chunk, data []byte) error
	// Expect says that chunks will be read soon, in this order. It does not wait for them.
	Expect(ctx context.Context, chunks []catalog.ChunkRef)
	// Used says that a chunk that is in the file was read.
	Used(chunk int64)
}

// attached is an Upstream.
type attached struct{ Upstream }

// SetUpstream directs reads of missing content to an Upstream; nil turns that off.
func (s *Store) SetUpstream(r Upstream) {
	if r == nil {
		s.upstream.Store(nil)
		return
	}
	s.upstream.Store(&attached{r})
}

func notLocal(c *catalog.Chunk) error {
	return fail(ErrNotLocal, "the file has only a part of its content, and chunk %v is only in the bucket; open the file with the bucket", c.Digest)
}

// readUpstream fills data with a chunk that could not be read here. Its error is
// that of the failed read unless the chunk is elsewhere.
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

func (s *Store) used(chunk int64) {
	if r := s.upstream.Load(); r != nil {
		r.Used(chunk)
	}
}

// How far ahead of a reader chunks are announced: as much as it has read, within these
// bounds.
const (
	leastExpected = 4 << 20
	mostExpected  = 16 << 20
)

// expect says that a chunk is about to be read, and then the chunks that follow it.
func (s *Store) expect(ctx context.Context, at span) {
	r := s.upstream.Load()
	if r == nil || s.cache.has(at.row) {
		return
	}
	room := min(max(at.start, leastExpected), mostExpected)
	chunks := []catalog.ChunkRef{{Chunk: at.row, Size: at.size}}
	for _, e := range at.next {
		if room -= e.Size; room < 0 {
			break
		}
		chunks = append(chunks, e)
	}
	r.Expect(ctx, chunks)
}

// Expect passes another process's announcement on to the upstream.
func (s *Store) Expect(ctx context.Context, chunks []catalog.ChunkRef) {
	if r := s.upstream.Load(); r != nil {
		r.Expect(ctx, chunks)
	}
}

// Offer puts the verified bytes of a chunk into the cache, if there is unused room.
func (s *Store) Offer(chunk int64, data []byte) {
	b := s.memory.getAhead(int64(len(data)))
	if b == nil {
		return
	}
	size := b.size()
	b.refs.Store(1)
	b.data = append(b.data[:0], data...)
	s.keepChunk(chunk, b)
	s.drop(b)
	s.memory.settle(size)
}

// Uploader sends chunks to an upstream ahead of their commit. It may be called concurrently.
type Uploader interface {
	// Upload returns once the chunks are ready for their commit. release says that this is over, or will not come.
	Upload(ctx context.Context, chunks []NewChunk) (release func(), err error)
	// MakeWay is called before a chunk is stored. On a disk that is nearly full, it evicts content that the upstream has.
	MakeWay()
}

// NewChunk is a chunk of a draft that has no row yet.
type NewChunk struct {
	Digest digest.Digest
	Size   int64 // in bytes
	// Read fills data, of that size, with its verified bytes.
	Read func(data []byte) error
}

// SetUploader gives Prepare its Uploader.
func (s *Store) SetUploader(u Uploader) { s.uploader.Store(&u) }

// Prepare must succeed before the commit that publishes some drafts begins. It commits what they have
// spilled, and uploads the rest. It may be called again.
func (s *Store) Prepare(ctx context.Context, drafts ...*Draft) error {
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

// newChunks returns the drafts that were not uploaded yet, and their new chunks, each once.
func (s *Store) newChunks(drafts []*Draft) (chunks []NewChunk, owners []*Draft) {
	seen := make(map[digest.Digest]bool)
	for _, d := range drafts {
		if d.releaseUpload != nil {
			continue
		}
		owners = append(owners, d)
		for i := range d.chunks {
			c := &d.chunks[i]
			if c.fresh() && c.isNew && !seen[c.digest] {
				seen[c.digest] = true
				read := func(data []byte) error { return s.heap.Read(c.location, c.digest, data) }
				chunks = append(chunks, NewChunk{c.digest, c.size, read})
			}
		}
	}
	return chunks, owners
}

// Borrow takes bytes from the memory budget for work that ends by itself, and returns what gives them back.
// It returns nil if that would leave less than half of the budget to others.
func (s *Store) Borrow(bytes int64) (giveBack func()) {
	m := s.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiting > 0 || m.used-m.idle.bytes-m.kept+bytes > m.limit/2 || !m.fits(bytes) {
		return nil
	}
	m.ahead += bytes
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.ahead -= bytes
		m.used -= bytes
		m.wake()
	}
}

// Flusher has fetched chunks in the heap that no row names yet.
type Flusher interface {
	// Flush has the rows name them, and erases those whose rows are gone.
	Flush(context.Context) error
}

// AddFlusher lets FlushFetched call f, until remove is called.
func (s *Store) AddFlusher(f Flusher) (remove func()) {
	s.flushers.Store(f, nil)
	return func() { s.flushers.Delete(f) }
}

// FlushFetched leaves no fetched chunk in the heap that a compaction would not know of.
func (s *Store) FlushFetched(ctx context.Context) error {
	for f := range s.flushers.Range {
		if err := f.(Flusher).Flush(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Spill keeps uploads within a file's limit on content. A chunk can be evicted only once a
// commit has sent it upstream, so those of long uploads are committed ahead of their payloads.
type Spill struct {
	// Held is how many bytes all drafts together keep for their own commits. The rest is spilled.
	Held int64
	// Step is how many bytes are stored between two calls of Evict.
	Step int64
	// Commit runs write in a commit that goes upstream, after the heap is durable.
	Commit func(ctx context.Context, write func(*catalog.Tx) error) error
	// Evict evicts content until Step more bytes fit, as far as it can.
	Evict func(ctx context.Context)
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
	p.Evict(ctx)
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
	pool.EndPublished()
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

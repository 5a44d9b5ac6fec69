package payload

import (
	"cmp"
	"context"
	"crypto/sha256"
	"hash"
	"runtime"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

const (
	// pipelineBuffers is how many buffers a large upload fills while earlier
	// ones are hashed and stored. All but one are work ahead, and taken only
	// while the memory budget has room.
	pipelineBuffers = 4
	// pipelineWorkers bounds the goroutines that hash and store chunks. One
	// core spends as long on that as another on cutting and the payload's
	// own hash.
	pipelineWorkers = 4
)

// pipeline hashes and stores the chunks of a large upload while the caller
// fills the next buffer and cuts it. One goroutine hashes the payload, and with it
// the chunks where that is cheaper; a few hash the other chunks and store them all.
// The upload's goroutine calls all methods.
//
// The pipeline holds one buffer for as long as it lives. The others go back to
// the store as soon as nobody reads them.
//
// A chunk that could not be stored waits, and keeps its buffer, until the next
// call tries again.
type pipeline struct {
	store *Store
	draft *Draft
	share *share
	cut   func(window []byte, final bool) int
	// interrupt makes the storing of chunks fail from now on. A guest's may be waiting for its holder.
	interrupt context.CancelFunc

	whole  chan piece // for the payload's hash, in order
	chunks chan piece // to be stored
	work   sync.WaitGroup

	// After a flush that failed half-way: the buffer was added, and this is the rest.
	added bool
	rest  []byte
	lent  bool // and it was released, so that it can come back as free
	final bool // the last buffer was added

	mu      sync.Mutex
	changed sync.Cond
	buffers int     // number of buffers
	wanted  bool    // the upload waits for a buffer
	free    *buffer // the buffer that the upload gets
	pending int     // chunks under way
	failed  []piece
	err     error // of the first of these
	closing bool  // skip what is left
}

// piece is a chunk in a buffer, on its way through the pipeline.
type piece struct {
	data []byte
	sum  hash.Hash // of data; nil until it is hashed
	seq  int
	from *buffer
}

// newPipeline starts a pipeline whose first buffer is the upload's own. It goes on
// storing after the call that ctx belongs to has returned.
func (s *Store) newPipeline(ctx context.Context, first *buffer) *pipeline {
	p := &pipeline{
		store: s, draft: newDraft(s), share: s.processors.newShare(), cut: cutOf(ctx), buffers: 1,
		whole:  make(chan piece, 4*pipelineBuffers),
		chunks: make(chan piece, 4*pipelineBuffers),
	}
	p.changed.L = &p.mu
	ctx, p.interrupt = context.WithCancel(context.WithoutCancel(ctx))
	first.refs.Store(1)
	p.work.Go(p.hashWhole)
	for range min(pipelineWorkers, max(2, runtime.GOMAXPROCS(0)-1)) {
		p.work.Go(func() { p.storeChunks(ctx) })
	}
	return p
}

func (p *pipeline) hashWhole() {
	defer close(p.chunks)
	h := sha256.New()
	for piece := range p.whole {
		if digest.Interleaves() {
			piece.sum = sha256.New()
			p.share.steps(piece.data, func(part []byte) { digest.WriteBoth(h, part, piece.sum, part) })
		} else {
			p.share.steps(piece.data, func(part []byte) { h.Write(part) })
		}
		p.chunks <- piece
	}
	h.Sum(p.draft.published.Digest[:0])
}

func (p *pipeline) storeChunks(ctx context.Context) {
	for piece := range p.chunks {
		err := p.hindrance()
		if err == nil {
			if piece.sum == nil {
				piece.sum = sha256.New()
				p.share.steps(piece.data, func(part []byte) { piece.sum.Write(part) })
			}
			add := func() { err = p.draft.add(ctx, piece.seq, digest.Digest(piece.sum.Sum(nil)), piece.data) }
			if p.store.holder != nil { // that is a wait, which must not keep a processor from other uploads
				add()
			} else {
				p.share.run(add)
			}
		}
		p.stored(piece, err)
	}
}

// hindrance returns why storing chunks would be useless now.
func (p *pipeline) hindrance() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing {
		return errFinished()
	}
	return p.err
}

// stored notes the outcome of a chunk.
func (p *pipeline) stored(chunk piece, err error) {
	p.mu.Lock()
	p.pending--
	again := err != nil && !p.closing
	if again {
		p.failed = append(p.failed, chunk)
		if p.err == nil {
			p.err = err
		}
	}
	p.changed.Broadcast()
	p.mu.Unlock()
	if !again {
		p.release(chunk.from)
	}
}

// release ends a use of a buffer. After the last one it goes to the upload, when
// that waits for one, or back to the store.
func (p *pipeline) release(b *buffer) {
	if b.refs.Add(-1) > 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wanted && p.free == nil {
		p.free = b
		p.changed.Broadcast()
		return
	}
	p.giveBack(b)
}

// giveBack returns a buffer to the store. p.mu is held.
func (p *pipeline) giveBack(b *buffer) {
	p.buffers--
	if p.buffers > 0 {
		p.store.memory.putAhead(b)
	} else {
		p.store.memory.put(b)
	}
}

// add sends every chunk that can be cut off a buffer through the pipeline, and returns the
// rest.
func (p *pipeline) add(b *buffer, final bool) (rest []byte) {
	p.share.nextBuffer()
	rest = b.data
	for final || len(rest) >= chunk.Worthwhile {
		var n int
		p.share.run(func() { n = p.cut(rest, final) })
		if n == 0 {
			break
		}
		b.refs.Add(1)
		p.send(p.whole, piece{data: rest[:n], seq: p.draft.reserve(), from: b})
		rest = rest[n:]
	}
	return rest
}

func (p *pipeline) send(to chan<- piece, chunk piece) {
	p.mu.Lock()
	p.pending++
	p.mu.Unlock()
	to <- chunk
}

// retry sends the chunks again that could not be stored.
func (p *pipeline) retry() {
	p.mu.Lock()
	failed := p.failed
	p.failed, p.err = nil, nil
	p.mu.Unlock()
	for _, chunk := range failed {
		p.send(p.chunks, chunk)
	}
}

// flush adds a full buffer and returns one that begins with a copy of the rest. If no
// more buffers are allowed, it waits for one to come free. After an error it is called
// with the same buffer.
func (p *pipeline) flush(ctx context.Context, b *buffer) (*buffer, error) {
	defer context.AfterFunc(ctx, p.interrupt)()
	if p.added {
		p.retry()
	} else {
		p.rest, p.added = p.add(b, false), true
	}
	next := p.another()
	if next == nil {
		var err error
		if next, err = p.wait(b); err != nil {
			return nil, cmp.Or(ctx.Err(), err)
		}
	}
	next.data = append(next.data[:0], p.rest...) // moves within the same buffer, too
	if !p.lent {
		p.release(b)
	}
	next.refs.Store(1)
	p.rest, p.added, p.lent = nil, false, false
	return next, nil
}

// another returns one more buffer, or nil when no more are allowed, or the only one is
// about to come back.
func (p *pipeline) another() *buffer {
	p.mu.Lock()
	may := p.buffers < pipelineBuffers && !p.lent && p.err == nil
	p.mu.Unlock()
	if !may {
		return nil
	}
	b := p.store.memory.getAhead(workingBuffer)
	if b != nil {
		p.mu.Lock()
		p.buffers++
		p.mu.Unlock()
	}
	return b
}

// wait returns the next buffer that comes free. If there is no other, the current
// buffer must be released, too.
func (p *pipeline) wait(current *buffer) (*buffer, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wanted = true
	if p.buffers == 1 && !p.lent {
		p.lent = true
		p.mu.Unlock()
		p.release(current)
		p.mu.Lock()
	}
	for p.free == nil && p.err == nil {
		p.changed.Wait()
	}
	if p.free == nil {
		p.wanted = p.lent
		return nil, p.err
	}
	b := p.free
	p.free, p.wanted = nil, false
	return b, nil
}

// finish adds the last buffer, waits until all is stored, gives back all memory
// and returns the draft. After an error it is called again.
func (p *pipeline) finish(ctx context.Context, b *buffer, size int64) (*Draft, error) {
	defer context.AfterFunc(ctx, p.interrupt)()
	if p.final {
		p.retry()
	} else {
		p.add(b, true)
		p.final = true
	}
	p.mu.Lock()
	for p.pending > 0 {
		p.changed.Wait()
	}
	err := p.err
	p.mu.Unlock()
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	p.end(b, false)
	p.draft.published.Size = size
	return p.draft, nil
}

// end ends the goroutines and gives back the memory, except the current buffer
// when somebody else has it.
func (p *pipeline) end(current *buffer, reading bool) {
	p.interrupt()
	close(p.whole)
	p.work.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.free != nil {
		p.giveBack(p.free)
		p.free = nil
	} else if !p.lent && !reading {
		p.giveBack(current)
	}
}

// close is end for an upload that is abandoned.
func (p *pipeline) close(current *buffer, reading bool) {
	p.mu.Lock()
	p.closing = true
	failed := p.failed
	p.failed = nil
	p.mu.Unlock()
	for _, chunk := range failed {
		p.release(chunk.from)
	}
	p.end(current, reading)
	p.draft.Abandon()
}

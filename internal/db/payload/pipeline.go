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
	// pipelineBuffers is the most buffers that a large upload uses, so that it can fill one while earlier ones are
	// hashed and stored. All but one count as background work, and are taken only while the memory budget allows.
	pipelineBuffers = 4
	// pipelineWorkers limits the goroutines that hash and store chunks. That work takes one core about as long as
	// cutting and hashing the whole payload takes another core.
	pipelineWorkers = 4
)

// pipeline hashes and stores the chunks of a large upload, while the caller fills and cuts the next buffer. One
// goroutine hashes the whole payload. It also hashes the chunks, on processors where computing two hashes together
// is cheaper. Otherwise the workers hash the chunks; they always store them. Only the upload's goroutine calls
// flush, finish and close.
//
// The pipeline holds one buffer for as long as it lives. Every other buffer returns to the memory budget as soon as
// its chunks are stored.
//
// A chunk that could not be stored keeps its buffer, and is retried by the next call of flush or finish.
type pipeline struct {
	store             *Store
	draft             *Draft
	throttle          *uploadThrottle
	findChunkBoundary func(window []byte, final bool) int
	// cancelStoring cancels the storing of chunks from now on. It unblocks a guest that is waiting for its holder.
	cancelStoring context.CancelFunc

	toHash  chan pendingChunk // chunks for hashPayload, in payload order
	toStore chan pendingChunk // chunks for the storeChunks workers
	workers sync.WaitGroup

	// isFlushPending is true if a flush failed after it had sent the current buffer's chunks. unchunkedBytes then has
	// the buffer's uncut bytes.
	isFlushPending   bool
	unchunkedBytes   []byte
	isBufferReleased bool // the current buffer was released, so that the channel of free buffers can hand it out again
	hasLastBuffer    bool // finish has sent the chunks of the last buffer

	mu            sync.Mutex
	changed       sync.Cond
	heldBuffers   int     // number of buffers that the pipeline holds
	wantsBuffer   bool    // the upload is waiting for a buffer
	nextBuffer    *buffer // a released buffer that is reserved for the upload, or nil
	pendingChunks int     // number of chunks that are being hashed or stored
	failed        []pendingChunk
	err           error // the error of the first chunk in failed
	isAbandoned   bool  // the upload was abandoned, so the remaining chunks are skipped
}

// pendingChunk is a chunk on its way through the pipeline. Its data is a slice of its buffer.
type pendingChunk struct {
	data       []byte
	sum        hash.Hash // the hash of data; nil until it is computed
	chunkIndex int
	buffer     *buffer
}

// newPipeline starts a pipeline whose first buffer is the upload's current buffer. The pipeline ignores the
// cancellation of ctx, since it continues after the current call has returned.
func (s *Store) newPipeline(ctx context.Context, first *buffer) *pipeline {
	p := &pipeline{
		store: s, draft: newDraft(s), throttle: s.cpuLimiter.newThrottle(), findChunkBoundary: cutFuncFor(ctx), heldBuffers: 1,
		toHash:  make(chan pendingChunk, 4*pipelineBuffers),
		toStore: make(chan pendingChunk, 4*pipelineBuffers),
	}
	p.changed.L = &p.mu
	ctx, p.cancelStoring = context.WithCancel(context.WithoutCancel(ctx))
	first.refs.Store(1)
	p.workers.Go(p.hashPayload)
	for range min(pipelineWorkers, max(2, runtime.GOMAXPROCS(0)-1)) {
		p.workers.Go(func() { p.storeChunks(ctx) })
	}
	return p
}

func (p *pipeline) hashPayload() {
	defer close(p.toStore)
	h := sha256.New()
	for piece := range p.toHash {
		if digest.Interleaves() {
			piece.sum = sha256.New()
			p.throttle.runInSteps(piece.data, func(part []byte) { digest.WriteBoth(h, part, piece.sum, part) })
		} else {
			p.throttle.runInSteps(piece.data, func(part []byte) { h.Write(part) })
		}
		p.toStore <- piece
	}
	h.Sum(p.draft.published.Digest[:0])
}

func (p *pipeline) storeChunks(ctx context.Context) {
	for piece := range p.toStore {
		err := p.stopReason()
		if err == nil {
			if piece.sum == nil {
				piece.sum = sha256.New()
				p.throttle.runInSteps(piece.data, func(part []byte) { piece.sum.Write(part) })
			}
			add := func() { err = p.draft.addChunk(ctx, piece.chunkIndex, digest.Digest(piece.sum.Sum(nil)), piece.data) }
			if p.store.holder != nil { // a guest only waits for the holder, so it must not take a processor from other uploads
				add()
			} else {
				p.throttle.run(add)
			}
		}
		p.finishChunk(piece, err)
	}
}

// stopReason returns an error if the pipeline is closing or a chunk has failed. Storing further chunks is then
// useless.
func (p *pipeline) stopReason() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isAbandoned {
		return errFinished()
	}
	return p.err
}

// finishChunk records the result of storing a chunk. A failed chunk keeps its buffer for a retry.
func (p *pipeline) finishChunk(chunk pendingChunk, err error) {
	p.mu.Lock()
	p.pendingChunks--
	again := err != nil && !p.isAbandoned
	if again {
		p.failed = append(p.failed, chunk)
		if p.err == nil {
			p.err = err
		}
	}
	p.changed.Broadcast()
	p.mu.Unlock()
	if !again {
		p.release(chunk.buffer)
	}
}

// release releases one reference to a buffer. After the last reference, the buffer goes to the upload if the upload
// is waiting for one, and otherwise back to the memory budget.
func (p *pipeline) release(b *buffer) {
	if b.refs.Add(-1) > 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wantsBuffer && p.nextBuffer == nil {
		p.nextBuffer = b
		p.changed.Broadcast()
		return
	}
	p.freeBuffer(b)
}

// freeBuffer returns a buffer to the memory budget. p.mu is held.
func (p *pipeline) freeBuffer(b *buffer) {
	p.heldBuffers--
	if p.heldBuffers > 0 {
		p.store.memory.putFromBackground(b)
	} else {
		p.store.memory.put(b)
	}
}

// add cuts as many chunks as possible from buffer b, and sends them into the pipeline. It returns the remaining
// bytes.
func (p *pipeline) add(b *buffer, final bool) (rest []byte) {
	p.throttle.nextBuffer()
	rest = b.data
	for final || len(rest) >= chunk.Worthwhile {
		var n int
		p.throttle.run(func() { n = p.findChunkBoundary(rest, final) })
		if n == 0 {
			break
		}
		b.refs.Add(1)
		p.send(p.toHash, pendingChunk{data: rest[:n], chunkIndex: p.draft.reservePosition(), buffer: b})
		rest = rest[n:]
	}
	return rest
}

func (p *pipeline) send(to chan<- pendingChunk, chunk pendingChunk) {
	p.mu.Lock()
	p.pendingChunks++
	p.mu.Unlock()
	to <- chunk
}

// retry queues the failed chunks for storing again.
func (p *pipeline) retry() {
	p.mu.Lock()
	failed := p.failed
	p.failed, p.err = nil, nil
	p.mu.Unlock()
	for _, chunk := range failed {
		p.send(p.toStore, chunk)
	}
}

// flush sends the chunks of the full buffer b into the pipeline. It returns the next buffer, which begins with a
// copy of b's uncut bytes. If no extra buffer is allowed, flush waits until one is released. After an error, call
// flush again with the same buffer.
func (p *pipeline) flush(ctx context.Context, b *buffer) (*buffer, error) {
	defer context.AfterFunc(ctx, p.cancelStoring)()
	if p.isFlushPending {
		p.retry()
	} else {
		p.unchunkedBytes, p.isFlushPending = p.add(b, false), true
	}
	next := p.tryExtraBuffer()
	if next == nil {
		var err error
		if next, err = p.waitForBuffer(b); err != nil {
			return nil, cmp.Or(ctx.Err(), err)
		}
	}
	next.data = append(next.data[:0], p.unchunkedBytes...) // also correct if next is b itself
	if !p.isBufferReleased {
		p.release(b)
	}
	next.refs.Store(1)
	p.unchunkedBytes, p.isFlushPending, p.isBufferReleased = nil, false, false
	return next, nil
}

// tryExtraBuffer takes one more buffer from the memory budget. It returns nil if no more buffers are allowed, or if
// the pipeline's only buffer was released and is about to come back.
func (p *pipeline) tryExtraBuffer() *buffer {
	p.mu.Lock()
	may := p.heldBuffers < pipelineBuffers && !p.isBufferReleased && p.err == nil
	p.mu.Unlock()
	if !may {
		return nil
	}
	b := p.store.memory.getForBackground(largeBufferSize)
	if b != nil {
		p.mu.Lock()
		p.heldBuffers++
		p.mu.Unlock()
	}
	return b
}

// waitForBuffer returns the next buffer that is released. If current is the pipeline's only buffer, waitForBuffer
// first releases the upload's reference to it.
func (p *pipeline) waitForBuffer(current *buffer) (*buffer, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wantsBuffer = true
	if p.heldBuffers == 1 && !p.isBufferReleased {
		p.isBufferReleased = true
		p.mu.Unlock()
		p.release(current)
		p.mu.Lock()
	}
	for p.nextBuffer == nil && p.err == nil {
		p.changed.Wait()
	}
	if p.nextBuffer == nil {
		p.wantsBuffer = p.isBufferReleased
		return nil, p.err
	}
	b := p.nextBuffer
	p.nextBuffer, p.wantsBuffer = nil, false
	return b, nil
}

// finish sends the chunks of the last buffer, waits until all chunks are stored, frees all buffers, and returns the
// draft. After an error it may be called again.
func (p *pipeline) finish(ctx context.Context, b *buffer, size int64) (*Draft, error) {
	defer context.AfterFunc(ctx, p.cancelStoring)()
	if p.hasLastBuffer {
		p.retry()
	} else {
		p.add(b, true)
		p.hasLastBuffer = true
	}
	p.mu.Lock()
	for p.pendingChunks > 0 {
		p.changed.Wait()
	}
	err := p.err
	p.mu.Unlock()
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	p.stop(b, false)
	p.draft.published.Size = size
	return p.draft, nil
}

// stop stops the goroutines and frees the buffers. If reading is true, a caller's io.Reader is still filling
// current, so stop does not free that buffer.
func (p *pipeline) stop(current *buffer, reading bool) {
	p.cancelStoring()
	close(p.toHash)
	p.workers.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nextBuffer != nil {
		p.freeBuffer(p.nextBuffer)
		p.nextBuffer = nil
	} else if !p.isBufferReleased && !reading {
		p.freeBuffer(current)
	}
}

// abandon stops the pipeline of an abandoned upload, frees its buffers, and abandons its draft.
func (p *pipeline) abandon(current *buffer, reading bool) {
	p.mu.Lock()
	p.isAbandoned = true
	failed := p.failed
	p.failed = nil
	p.mu.Unlock()
	for _, chunk := range failed {
		p.release(chunk.buffer)
	}
	p.stop(current, reading)
	p.draft.Abandon()
}

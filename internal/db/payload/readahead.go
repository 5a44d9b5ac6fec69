package payload

import (
	"container/list"
	"context"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// readAheadChunks is how many chunks are read and verified in advance. Chunks may be hashed in pairs, so four keep
// at least two cores busy while the caller uses the current chunk.
const readAheadChunks = 4

// readAhead holds the current chunk of a sequential read, and the following chunks that are read in advance.
type readAhead struct {
	current      *chunkFetch
	next         []*chunkFetch // the chunks that directly follow current, in order
	pendingReads []chunkRead   // reads that prepareFetch has prepared and launch has not started yet
	work         sync.WaitGroup
}

// chunkFetch is the read of one chunk for a readAhead, in progress or complete.
type chunkFetch struct {
	span   chunkSpan
	buffer *buffer // nil after an error, or after the memory was reclaimed
	done   chan struct{}
	err    error

	listElement *list.Element // the entry in reclaimableFetches, whose mu guards this field and buffer
}

// bytesAt returns the verified bytes from an offset of the payload to the end of the chunk that contains the
// offset. The slice is valid until the next call.
func (a *readAhead) bytesAt(ctx context.Context, r *Reader, offset int64) ([]byte, error) {
	if a.current == nil || offset < a.current.span.start || offset >= a.current.span.end() {
		if err := a.advance(ctx, r, offset); err != nil {
			return nil, err
		}
	}
	return a.current.buffer.data[offset-a.current.span.start:], nil
}

// advance makes the chunk that contains offset the current chunk.
func (a *readAhead) advance(ctx context.Context, r *Reader, offset int64) error {
	sequential := a.current != nil && offset == a.current.span.end()
	if !sequential {
		a.close(r.store)
	} else {
		a.current.drop(r.store)
		a.current = nil
	}
	if sequential && len(a.next) > 0 {
		a.fill(ctx, r)
		if f := a.next[0]; f.wait(r.store) {
			a.next = a.next[1:]
			return a.setCurrent(r.store, f)
		}
		a.close(r.store) // the next chunk's memory was reclaimed, so start over
	}
	f, err := a.prepareFetch(ctx, r, offset, true)
	if err != nil {
		return err
	}
	a.startPendingReads(ctx, r.store)
	if sequential || offset == 0 {
		// A read from offset 0 counts as sequential too, so start reading ahead.
		a.next = append(a.next, f)
		a.fill(ctx, r)
		a.next = a.next[1:]
	}
	f.wait(r.store)
	return a.setCurrent(r.store, f)
}

// setCurrent makes a completed fetch the current chunk. If the fetch failed, it closes the readAhead and returns
// the error.
func (a *readAhead) setCurrent(s *Store, f *chunkFetch) error {
	if f.err != nil {
		a.close(s)
		return f.err
	}
	a.current = f
	return nil
}

// fill starts reads of the chunks that follow a.next, up to readAheadChunks and as far as the memory budget allows.
func (a *readAhead) fill(ctx context.Context, r *Reader) {
	if len(a.next) == readAheadChunks-1 {
		return // wait until two chunks can be started as a pair
	}
	defer a.startPendingReads(ctx, r.store)
	for len(a.next) < readAheadChunks {
		end := a.next[len(a.next)-1].span.end()
		if end >= r.payload.Size || !r.mayReadAhead(end) {
			return
		}
		f, err := a.prepareFetch(ctx, r, end, false)
		if err != nil || f == nil {
			return // an error is reported when the caller reaches this chunk
		}
		a.next = append(a.next, f)
	}
}

// startPendingReads starts the reads in a.pendingReads.
func (a *readAhead) startPendingReads(ctx context.Context, s *Store) {
	if len(a.pendingReads) == 1 && a.pendingReads[0].at.cachedRow != nil { // the payload has only this chunk, so a goroutine would gain nothing
		only := a.pendingReads[0]
		only.done(s.readChunk(ctx, only.at, only.data))
	} else {
		s.startReads(ctx, &a.work, a.pendingReads)
	}
	a.pendingReads = nil
}

// prepareFetch prepares the read of the chunk that contains offset. If memory is short, it returns an error if required is
// set, and otherwise a nil fetch.
func (a *readAhead) prepareFetch(ctx context.Context, r *Reader, offset int64, required bool) (*chunkFetch, error) {
	at, err := r.locate(ctx, offset)
	if err != nil {
		return nil, err
	}
	if err := at.checkSize(); err != nil {
		return nil, err
	}
	f := &chunkFetch{span: at, done: make(chan struct{})}
	if f.buffer, err = r.store.cachedChunk(at); f.buffer != nil || err != nil {
		close(f.done)
		return f, err
	}
	if required {
		if f.buffer, err = r.store.memory.get(ctx, at.size, "the reading buffer"); err != nil {
			return nil, err
		}
	} else if f.buffer = r.store.memory.getForBackground(at.size); f.buffer == nil {
		return nil, nil
	}
	a.pendingReads = append(a.pendingReads, chunkRead{at, f.buffer.initForUse(at.size), func(_ catalog.Chunk, err error) {
		defer close(f.done)
		f.err = err
		size := f.buffer.size()
		if f.err != nil {
			r.store.releaseBuffer(f.buffer)
			f.buffer = nil
		} else if !required {
			r.store.reclaimable.add(f)
		}
		if !required {
			r.store.memory.endBackground(size)
		}
	}})
	return f, nil
}

// wait blocks until the chunk has been read, and protects its buffer from being reclaimed. It reports false if the
// buffer was already reclaimed.
func (f *chunkFetch) wait(s *Store) bool {
	<-f.done
	s.reclaimable.remove(f)
	return f.buffer != nil || f.err != nil
}

// drop waits for the fetch to end, and releases its buffer.
func (f *chunkFetch) drop(s *Store) {
	<-f.done
	s.reclaimable.remove(f)
	if f.buffer != nil {
		s.releaseBuffer(f.buffer)
		f.buffer = nil
	}
}

// close waits for the reads in progress, and releases all buffers.
func (a *readAhead) close(s *Store) {
	if a.current != nil {
		a.current.drop(s)
		a.current = nil
	}
	a.closeNext(s)
}

// closeNext waits for the reads in progress, and releases all buffers except that of the current chunk.
func (a *readAhead) closeNext(s *Store) {
	a.work.Wait()
	for _, f := range a.next {
		f.drop(s)
	}
	a.next = nil
}

// reclaimableFetches lists the chunks that readers have read ahead and not reached yet. Their buffers are freed
// when another caller needs the memory.
type reclaimableFetches struct {
	mu    sync.Mutex
	ready list.List // of *fetch, the oldest first
}

func (a *reclaimableFetches) add(f *chunkFetch) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f.listElement = a.ready.PushBack(f)
}

// remove takes a fetch off the list, if it is still there, so that its buffer can no longer be reclaimed.
func (a *reclaimableFetches) remove(f *chunkFetch) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if f.listElement != nil {
		a.ready.Remove(f.listElement)
		f.listElement = nil
	}
}

// reclaim frees the buffer of the oldest fetch. It reports false if the list is empty.
func (a *reclaimableFetches) reclaim(s *Store) bool {
	a.mu.Lock()
	oldest := a.ready.Front()
	if oldest == nil {
		a.mu.Unlock()
		return false
	}
	f := a.ready.Remove(oldest).(*chunkFetch)
	b := f.buffer
	f.listElement, f.buffer = nil, nil
	a.mu.Unlock()
	s.releaseBuffer(b)
	return true
}

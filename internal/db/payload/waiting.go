package payload

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/stardustdb/stardust/internal/base/spool"
)

// Waiting uploads and readers wait for memory instead of failing, so that any number of callers can share the
// memory budget.
//
// The problem: an upload holds 4 MiB from its first large write until it ends, and a reader holds a chunk. If the
// next caller simply waited for that memory, a slow client would block all other clients. One thread that writes a
// hundred files alternately would even wait for itself.
//
// Invariants:
//
//   - The waiting uploads that hold memory between calls together use at most a fifth of the budget, or one buffer.
//   - Waiting readers hold no memory between calls.
//   - No waiting upload or reader waits for memory while it holds some.
//   - So a call waits only for other running calls, which need nothing more from their callers.
//
// Steps:
//
//  1. A waiting upload first writes to a spool, a buffer that overflows to a temporary file.
//  2. Once the upload has outgrown the spool's memory, it continues as an ordinary upload if a streaming slot is
//     free. Otherwise the spool moves to the disk.
//  3. An upload that still has its spool at the end waits for a draining slot, and then stores the spool in one go.
//
// Ordinary uploads and readers ignore these rules, and may hold all memory indefinitely. A waiting call waits for
// their memory for at most MaxMemoryWait.

// MaxMemoryWait is the longest time that one call waits for memory which other callers hold.
const MaxMemoryWait = 30 * time.Second

// slotSemaphore is a counting semaphore. The channel holds a token for each slot that is taken.
type slotSemaphore chan struct{}

// newSlots returns the two semaphores for waiting uploads, sized for a memory budget in bytes. streaming limits the
// uploads that hold a buffer between calls, and draining those that are storing their spool.
func newSlots(budget int64) (streaming, draining slotSemaphore) {
	buffers := min(budget/largeBufferSize, 1<<20)
	return make(slotSemaphore, max(buffers/5, min(buffers/2, 1))), make(slotSemaphore, max(buffers/8, 1))
}

func (s slotSemaphore) take(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s slotSemaphore) tryTake() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return false
	}
}

func (s slotSemaphore) release() { <-s }

type waitForMemoryKey struct{}

// withWaitForMemory returns a context under which a call waits for memory that others hold.
func withWaitForMemory(ctx context.Context) context.Context {
	return context.WithValue(ctx, waitForMemoryKey{}, true)
}

func waitsForMemory(ctx context.Context) bool { return ctx.Value(waitForMemoryKey{}) != nil }

// NewWaitingUpload begins an upload that waits for memory that others hold, instead of failing. Until it gets
// memory, the upload buffers its bytes in the given empty spool, which it closes later. Unlike an ordinary upload,
// it may be ended by a disk error.
func (s *Store) NewWaitingUpload(empty *spool.Spool) *Upload {
	return &Upload{store: s, waitsForMemory: true, spool: empty}
}

// writeSpooled implements Write while the upload still has its spool. It leaves the spool if the upload has grown
// large and memory is free.
func (u *Upload) writeSpooled(ctx context.Context, p []byte) (int, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	size := u.Size() + int64(len(p))
	if size >= spool.BlockSize {
		if u.beginStreaming(ctx) {
			return u.Write(ctx, p)
		}
		if err := u.store.memory.checkWithinLimit(min(size, largeBufferSize), "the upload's working buffer"); err != nil {
			return 0, err
		}
	}
	n, err := u.spool.Write(p)
	u.size.Add(int64(n))
	if err != nil {
		u.end(err)
	}
	return n, err
}

// beginStreaming moves the upload from its spool to a buffer, if a streaming slot and a buffer are free. It reports
// whether they were free.
func (u *Upload) beginStreaming(ctx context.Context) bool {
	s := u.store
	if !s.streamingSlots.tryTake() {
		return false
	}
	b, err := s.memory.get(ctx, largeBufferSize, "the upload's working buffer")
	if err != nil {
		s.streamingSlots.release()
		return false
	}
	u.leaveSpool(ctx, s.streamingSlots, b)
	return true
}

// drain waits for a draining slot and a buffer, and then moves the upload from its spool to the buffer.
func (u *Upload) drain(ctx context.Context) error {
	s := u.store
	if err := s.drainingSlots.take(ctx); err != nil {
		return err
	}
	// Ask for one extra byte. Otherwise the full buffer would be grown before the spool's EOF is read.
	b, err := s.memory.get(ctx, min(u.Size()+1, largeBufferSize), "the upload's working buffer")
	if err != nil {
		s.drainingSlots.release()
		return err
	}
	u.leaveSpool(ctx, s.drainingSlots, b)
	return u.err
}

// leaveSpool turns the upload into an ordinary upload with the given slot and buffer, and replays the spooled
// bytes. An error ends the upload.
func (u *Upload) leaveSpool(ctx context.Context, slot slotSemaphore, b *buffer) {
	spooled := u.spool
	defer spooled.Close()
	u.spool, u.heldSemaphore, u.buffer = nil, slot, b
	u.size.Store(0)
	_, source, err := u.ReadFrom(ctx, spooled.Reader())
	if err := cmp.Or(err, source); err != nil {
		u.end(err)
	}
}

// releaseSlot releases the upload's slot and closes its spool, if it has them.
func (u *Upload) releaseSlot() {
	if u.heldSemaphore != nil {
		u.heldSemaphore.release()
	}
	if u.spool != nil {
		u.spool.Close()
	}
	u.heldSemaphore, u.spool = nil, nil
}

// spoolReadSize is how many bytes are read into a spool at a time. Each slow client holds one buffer of this size.
const spoolReadSize = 16 << 10

// readSpooled implements readOnce while the upload still has its spool.
func (u *Upload) readSpooled(ctx context.Context, r io.Reader) (n int, source, err error) {
	if err := ctx.Err(); err != nil {
		return 0, nil, err
	}
	piece := u.store.spoolBuffers.Get().(*[spoolReadSize]byte)
	defer u.store.spoolBuffers.Put(piece)
	n, source = readChecked(r, piece[:])
	if source != nil && ctx.Err() != nil {
		return 0, source, u.errorAfterCancel(ctx, source)
	}
	n, err = u.Write(ctx, piece[:n])
	return n, source, err
}

// errorAfterCancel returns the upload error for a source read that failed or hit EOF after ctx had ended. After EOF
// it returns ctx's error. After a failure it returns only u.err, usually nil: the source's error is why the request
// was canceled, so the caller should see that error.
func (u *Upload) errorAfterCancel(ctx context.Context, source error) error {
	if source == io.EOF {
		return ctx.Err()
	}
	return u.err
}

// DraftOf stores a payload that is entirely in memory, without taking a buffer, and returns its draft. The caller
// must either publish the draft and call CloseAfterCommit, or call Abandon.
func (s *Store) DraftOf(ctx context.Context, data []byte) (*Draft, error) {
	u := &Upload{store: s, waitsForMemory: true}
	defer u.Close()
	if err := u.storeWhole(ctx, data); err != nil {
		return nil, err
	}
	return u.Detach(ctx)
}

// A waiting reader copies to a writer through a large buffer, which saves system calls. While maxLargeCopyBuffers
// are in use, further readers get small buffers, so that stalled clients take little memory.
const (
	largeCopySize       = 128 << 10
	smallCopySize       = 32 << 10
	maxLargeCopyBuffers = 256
)

// Downloads may grow the cache to 1/downloadBudgetDivisor of the memory budget. A download is a waiting reader that
// reads sequentially, and so needs each chunk only once.
const downloadBudgetDivisor = 8

// EnableWaitForMemory makes the reader wait for memory, and hold none between calls. Call it before any read.
func (r *Reader) EnableWaitForMemory() { r.waitsForMemory = true }

// readWaitingForMemory implements Read for a waiting reader. It uses ReadAt, so the reader holds no chunk between two
// calls.
func (r *Reader) readWaitingForMemory(ctx context.Context, p []byte) (int, error) {
	r.isDownload.Store(true)
	p = p[:min(int64(len(p)), r.payload.Size-r.position)]
	n, err := r.ReadAt(ctx, p, r.position)
	r.position += int64(n)
	return n, err
}

// next returns at most limit verified bytes from the current position. A waiting reader copies the bytes into
// buffer. The slice is valid until the next call.
func (r *Reader) next(ctx context.Context, buffer []byte, limit int64) ([]byte, error) {
	if r.waitsForMemory {
		r.isDownload.Store(true)
		size := min(r.trimToBlockBoundary(ctx, int64(len(buffer))), limit)
		n, err := r.ReadAt(ctx, buffer[:size], r.position)
		if n > 0 {
			return buffer[:n], nil // if ReadAt also failed, the next call gets the error again
		}
		return nil, err
	}
	data, err := r.readAhead.bytesAt(ctx, r, r.position)
	return data[:min(int64(len(data)), limit)], r.store.explainIfForgotten(ctx, &r.payload, err)
}

// trimToBlockBoundary shortens the size of the next read so that the read ends at a block boundary, if it contains
// one. A block that two reads share would be read from the database file, and checked, twice.
func (r *Reader) trimToBlockBoundary(ctx context.Context, size int64) int64 {
	end := r.position + size
	if r.draft != nil || end >= r.payload.Size {
		return size
	}
	at, err := r.locate(ctx, end)
	excess := (end - at.start) % blockSize
	if err != nil || excess >= size {
		return size // the read itself reports any error
	}
	return size - excess
}

// copyBuffer returns the buffer to pass to Reader.next, and a function that releases the buffer. Only a waiting
// reader gets a buffer.
func (r *Reader) copyBuffer() (buffer []byte, release func()) {
	s := r.store
	if !r.waitsForMemory {
		return nil, func() {}
	}
	if s.copyBuffersInUse.Add(1) > maxLargeCopyBuffers {
		s.copyBuffersInUse.Add(-1)
		return make([]byte, smallCopySize), func() {}
	}
	large := s.copyBuffers.Get().(*[largeCopySize]byte)
	return large[:], func() {
		s.copyBuffers.Put(large)
		s.copyBuffersInUse.Add(-1)
	}
}

// evictForDownload evicts about size bytes from the cache before a download loads that many, if the cache exceeds
// the share for downloads. For other readers it does nothing.
func (r *Reader) evictForDownload(size int64) {
	if !r.isDownload.Load() {
		return
	}
	s := r.store
	share := s.memory.limit / downloadBudgetDivisor
	if s.bulkUpstream() != nil {
		share = s.memory.limit / 4 * 3 // reading a chunk again would cost requests to the bucket
	}
	goal := max(share, s.cache.size()-classSize(size))
	for s.cache.size() > goal && s.evictChunk() {
	}
}

package payload

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/stardustdb/stardust/internal/base/spool"
)

// Waiting uploads and readers share the memory budget among any number of callers.
//
// The problem: an upload holds 4 MiB from its first large write until it ends, and a reader holds a
// chunk. If the next caller simply waited for that memory, a slow client would hold up all others,
// and one thread that writes a hundred files in turn would wait for itself.
//
// Invariants:
//
//   - Waiting uploads that hold memory between calls have a fifth of the budget together, or one buffer.
//   - Waiting readers hold nothing between calls.
//   - Neither waits for memory while it holds some.
//   - So a call waits only for other running calls, which need nothing more from their callers.
//
// Steps:
//
//  1. A waiting upload begins with a spool.
//  2. Once it has outgrown the spool's memory, it goes on as a plain upload if a streaming slot is
//     free. Otherwise the spool moves to the disk.
//  3. A spool that is left at the end waits for a draining slot, and is stored in one go.
//
// Plain streams know nothing of this, and may hold all memory for good. A call waits for those
// for at most LongestWait.

// LongestWait bounds one wait for memory.
const LongestWait = 30 * time.Second

// slots has a token for each slot that is taken.
type slots chan struct{}

// newSlots returns the slots of a memory budget in bytes.
func newSlots(budget int64) (streaming, draining slots) {
	buffers := min(budget/workingBuffer, 1<<20)
	return make(slots, max(buffers/5, min(buffers/2, 1))), make(slots, max(buffers/8, 1))
}

func (s slots) take(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s slots) tryTake() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return false
	}
}

func (s slots) release() { <-s }

type waitKey struct{}

// withWaiting returns a context under which a call waits for memory that others hold.
func withWaiting(ctx context.Context) context.Context { return context.WithValue(ctx, waitKey{}, true) }

func isWaiting(ctx context.Context) bool { return ctx.Value(waitKey{}) != nil }

// NewWaitingUpload begins an upload that never lacks memory because others have it. It keeps bytes in
// an empty spool, which it closes, until it can store them. Unlike a plain upload, it may be ended by
// a failure of the disk.
func (s *Store) NewWaitingUpload(empty *spool.Spool) *Upload {
	return &Upload{store: s, waits: true, spool: empty}
}

// writeSpooled is Write while the upload has a spool.
func (u *Upload) writeSpooled(ctx context.Context, p []byte) (int, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	size := u.Size() + int64(len(p))
	if size >= spool.BlockSize {
		if u.beginStreaming(ctx) {
			return u.Write(ctx, p)
		}
		if err := u.store.memory.canHold(min(size, workingBuffer), "the upload's working buffer"); err != nil {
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

// beginStreaming leaves the spool if a slot and a buffer are free, and reports whether they were.
func (u *Upload) beginStreaming(ctx context.Context) bool {
	s := u.store
	if !s.streaming.tryTake() {
		return false
	}
	b, err := s.memory.get(ctx, workingBuffer, "the upload's working buffer")
	if err != nil {
		s.streaming.release()
		return false
	}
	u.leaveSpool(ctx, s.streaming, b)
	return true
}

// drain leaves the spool as soon as a slot and a buffer are free.
func (u *Upload) drain(ctx context.Context) error {
	s := u.store
	if err := s.draining.take(ctx); err != nil {
		return err
	}
	// One byte more, or the buffer would grow before the spool's end is seen.
	b, err := s.memory.get(ctx, min(u.Size()+1, workingBuffer), "the upload's working buffer")
	if err != nil {
		s.draining.release()
		return err
	}
	u.leaveSpool(ctx, s.draining, b)
	return u.err
}

// leaveSpool goes on as a plain upload, with a slot and a buffer. An error ends the upload.
func (u *Upload) leaveSpool(ctx context.Context, slot slots, b *buffer) {
	spooled := u.spool
	defer spooled.Close()
	u.spool, u.slot, u.buffer = nil, slot, b
	u.size.Store(0)
	_, source, err := u.ReadFrom(ctx, spooled.Reader())
	if err := cmp.Or(err, source); err != nil {
		u.end(err)
	}
}

// releaseSlot gives back the slot and the spool of an upload that has no more use for them.
func (u *Upload) releaseSlot() {
	if u.slot != nil {
		u.slot.release()
	}
	if u.spool != nil {
		u.spool.Close()
	}
	u.slot, u.spool = nil, nil
}

// spoolPiece is how many bytes are read into a spool at a time. Each slow client holds one.
const spoolPiece = 16 << 10

// readSpooled is readOnce while the upload has a spool.
func (u *Upload) readSpooled(ctx context.Context, r io.Reader) (n int, source, err error) {
	if err := ctx.Err(); err != nil {
		return 0, nil, err
	}
	piece := u.store.pieces.Get().(*[spoolPiece]byte)
	defer u.store.pieces.Put(piece)
	n, source = readChecked(r, piece[:])
	if source != nil && ctx.Err() != nil {
		return 0, source, u.stopped(ctx, source)
	}
	n, err = u.Write(ctx, piece[:n])
	return n, source, err
}

// stopped returns the upload's own error after a read that ended together with ctx. If the source
// failed, that is why the request was canceled, and what the caller wants to know.
func (u *Upload) stopped(ctx context.Context, source error) error {
	if source == io.EOF {
		return ctx.Err()
	}
	return u.err
}

// DraftOf stores a payload that is all in memory, and takes no buffer for it. The caller publishes
// the draft and settles it, or abandons it.
func (s *Store) DraftOf(ctx context.Context, data []byte) (*Draft, error) {
	u := &Upload{store: s, waits: true}
	defer u.Close()
	if err := u.storeWhole(ctx, data); err != nil {
		return nil, err
	}
	return u.Detach(ctx)
}

// A waiting reader copies to a writer through a large buffer, which saves system calls. Beyond
// mostLargeCopies at a time they get small ones, so that stalled clients take little memory.
const (
	largeCopy       = 128 << 10
	smallCopy       = 32 << 10
	mostLargeCopies = 256
)

// downloadShare is the part of the memory budget up to which downloads make the cache grow. Those are
// the waiting readers that read in sequence, and so need each chunk once.
const downloadShare = 8

// SetWaiting makes the reader wait for memory, and hold none between calls. Call it before any read.
func (r *Reader) SetWaiting() { r.waits = true }

// readWaiting is Read by offset, from chunks that may be evicted between two calls.
func (r *Reader) readWaiting(ctx context.Context, p []byte) (int, error) {
	r.downloads.Store(true)
	p = p[:min(int64(len(p)), r.payload.Size-r.position)]
	n, err := r.ReadAt(ctx, p, r.position)
	r.position += int64(n)
	return n, err
}

// next returns verified bytes from the position on, and at most limit. A waiting reader copies
// them into buffer. They are valid until the next call.
func (r *Reader) next(ctx context.Context, buffer []byte, limit int64) ([]byte, error) {
	if r.waits {
		r.downloads.Store(true)
		size := min(r.toBlockEnd(ctx, int64(len(buffer))), limit)
		n, err := r.ReadAt(ctx, buffer[:size], r.position)
		if n > 0 {
			return buffer[:n], nil // the next call meets the error again
		}
		return nil, err
	}
	data, err := r.ahead.at(ctx, r, r.position)
	return data[:min(int64(len(data)), limit)], r.store.gone(ctx, &r.payload, err)
}

// toBlockEnd shortens the next read to the last block boundary within it, if there is one.
// A block that two reads share would be read from the file, and checked, twice.
func (r *Reader) toBlockEnd(ctx context.Context, size int64) int64 {
	end := r.position + size
	if r.draft != nil || end >= r.payload.Size {
		return size
	}
	at, err := r.locate(ctx, end)
	excess := (end - at.start) % blockSize
	if err != nil || excess >= size {
		return size // an error is left to the read that meets it
	}
	return size - excess
}

// copyBuffer returns the buffer for next, and a function that gives it back.
func (r *Reader) copyBuffer() (buffer []byte, release func()) {
	s := r.store
	if !r.waits {
		return nil, func() {}
	}
	if s.largeCopies.Add(1) > mostLargeCopies {
		s.largeCopies.Add(-1)
		return make([]byte, smallCopy), func() {}
	}
	large := s.copies.Get().(*[largeCopy]byte)
	return large[:], func() {
		s.copies.Put(large)
		s.largeCopies.Add(-1)
	}
}

// makeWay evicts as many bytes as a download is about to load, once the cache has their share.
func (r *Reader) makeWay(size int64) {
	if !r.downloads.Load() {
		return
	}
	s := r.store
	share := s.memory.limit / downloadShare
	if s.bulkUpstream() != nil {
		share = s.memory.limit / 4 * 3 // a second read would cost requests
	}
	goal := max(share, s.cache.size()-classSize(size))
	for s.cache.size() > goal && s.uncache() {
	}
}

package payload

import "context"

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

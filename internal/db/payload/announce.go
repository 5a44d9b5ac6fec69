package payload

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// The problem: a request to a bucket takes as long as a megabyte does. So a long read should ask for many chunks at
// once, and a sequence of short reads should ask ahead. But a program that reads one column of a table must not pay for
// the next one.
//
// A run is a sequence of calls of which each begins about where the last has ended. Each call announces to the upstream
// its own range, and as many further bytes as lie between its run's first call and itself. A run from the payload's
// start is probably a scan, and announces twice that.

const (
	// runSlack is how far beyond a run's end a call may begin, since the reads of a mount overtake each other.
	runSlack = 1 << 20
	// minBytesAheadOfScan is announced once a run that began at the payload's start goes on.
	minBytesAheadOfScan = 4 << 20
)

// readRun is a Reader's current run. Its fields are offsets in the payload.
type readRun struct {
	start, firstEnd, end int64
	lastStart            int64 // of the latest call that has moved end
	announced            int64 // the upstream knows of the bytes before it
}

// bytesAhead returns how many bytes after the run's end will probably be read.
func (u *readRun) bytesAhead() int64 {
	if u.start == 0 && u.end > u.firstEnd {
		return max(2*(u.lastStart-u.firstEnd), minBytesAheadOfScan)
	}
	return max(0, u.lastStart-u.firstEnd)
}

// maxHintBytes is [Upstream.MaxHintBytes], or zero without an upstream.
func (s *Store) maxHintBytes() int64 {
	if upstream := s.upstream.Load(); upstream != nil {
		return upstream.MaxHintBytes()
	}
	return 0
}

// expect notes that the caller is at an offset, and wants so many more bytes. A long read calls it again for each chunk.
func (r *Reader) expect(ctx context.Context, offset, length int64) {
	most := r.store.maxHintBytes()
	if most == 0 || r.singleChunk != nil || r.draft != nil {
		return
	}
	end := offset + min(length, r.payload.Size-offset)
	r.mu.Lock()
	u := &r.run
	if u.end == 0 || offset < u.start || offset > u.end+runSlack {
		*u = readRun{start: offset, firstEnd: end, announced: offset}
	}
	if end > u.end {
		u.lastStart, u.end = offset, end
	}
	// Announcing more only once most is used up keeps the requests large.
	from, to := max(u.announced, offset), min(u.end+u.bytesAhead(), offset+most, r.payload.Size)
	isDue := from < min(u.end+u.bytesAhead()/4, offset+most/2, r.payload.Size)
	if isDue {
		u.announced = to
	}
	r.mu.Unlock()
	if isDue {
		r.announce(ctx, from, to, offset)
	}
}

// announce tells the upstream of the chunks in a range. The reader is at the offset current.
func (r *Reader) announce(ctx context.Context, from, to, current int64) {
	var chunks []catalog.ChunkRef
	for offset := from; offset < to; {
		at, err := r.locate(ctx, offset)
		if err != nil { // which the read reports when it gets there
			return
		}
		offset = at.end()
		if at.start <= current && offset >= to { // the read itself fetches its only chunk
			break
		}
		if !r.store.cache.has(at.row) {
			chunks = append(chunks, catalog.ChunkRef{Chunk: at.row, Size: at.size})
		}
	}
	if len(chunks) > 0 {
		r.store.HintReads(ctx, chunks)
	}
}

// mayReadAhead reports whether a chunk that begins at an offset may be read before the caller asks for it. Otherwise
// that could take a request of its own.
func (r *Reader) mayReadAhead(offset int64) bool {
	if r.store.maxHintBytes() == 0 {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return offset < r.run.announced
}

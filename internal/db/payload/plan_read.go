package payload

import (
	"io"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// PlannedRead is one read of a whole payload in a [Plan]. One goroutine uses it at a time.
type PlannedRead struct {
	plan   *Plan
	digest digest.Digest
	only   *catalog.Chunk
	to     Destination

	// The plan's mu guards these.
	pieces   []plannedPiece // that were not written yet
	listed   bool           // no further piece follows
	released bool
}

// NewRead returns the read of a payload, for [Plan.Add]. only is its one chunk if the caller knows that, or nil.
func (p *Plan) NewRead(payload digest.Digest, only *catalog.Chunk, to Destination) *PlannedRead {
	return &PlannedRead{plan: p, digest: payload, only: only, to: to}
}

// chunks yields the payload's chunks in their order, as far as the tables can be read.
func (r *PlannedRead) chunks(yield func(*catalog.Chunk) bool) {
	for offset := int64(0); ; {
		chunks, more := r.segment(offset)
		for i := range chunks {
			if CheckSize(&chunks[i]) != nil || !yield(&chunks[i]) {
				return
			}
			offset += chunks[i].Size
		}
		if !more {
			return
		}
	}
}

// segment returns some chunks from an offset on, and whether others follow.
func (r *PlannedRead) segment(offset int64) (chunks []catalog.Chunk, more bool) {
	if r.only != nil {
		return []catalog.Chunk{*r.only}, false
	}
	// The ordinary read of the rest comes across the error.
	_ = r.plan.store.catalog.Read(r.plan.ctx, catalog.Live, func(v *catalog.View) error {
		chunks = nil
		payload, found, err := v.Payload(r.digest)
		if err != nil || !found {
			return err
		}
		segment, err := v.Segment(&payload, offset)
		if err != nil || segment.Start != offset {
			return err
		}
		for _, entry := range segment.Entries {
			c, err := v.Chunk(entry.Chunk)
			if err != nil || c.Size != entry.Size {
				return err
			}
			chunks = append(chunks, c)
		}
		more = segment.End() < payload.Size
		return nil
	})
	return chunks, more
}

// WriteTo writes the payload's verified bytes, and releases the read. It may stop early without an
// error, and writes nothing a second time. The caller then reads the rest with a [Reader].
func (r *PlannedRead) WriteTo(to io.Writer) (total int64, _ error) {
	defer r.Release()
	var buffer []byte
	for next := r.advance(0); next != nil; next = r.advance(1) {
		<-next.done
		data := next.data
		if next.err != nil {
			return total, next.err
		}
		if data == nil {
			buffer = slices.Grow(buffer[:0], int(next.Chunk.Size))
			data = buffer[:next.Chunk.Size]
			if r.plan.readLocal(next, data) != nil {
				break
			}
		}
		n, err := to.Write(data)
		total += int64(n)
		if err != nil {
			return total, err
		}
		r.plan.mu.Lock()
		r.noteWritten(&next.Chunk, total-int64(n))
		r.plan.mu.Unlock()
	}
	return total, nil
}

// advance gives up some pieces, and waits for the next. It returns nil if there is none.
func (r *PlannedRead) advance(written int) *Wanted {
	r.plan.mu.Lock()
	defer r.plan.mu.Unlock()
	r.drop(written)
	known := func() bool { return len(r.pieces) > 0 || r.listed || r.released }
	if !r.plan.await(known) || len(r.pieces) == 0 {
		return nil
	}
	return r.pieces[0].Wanted
}

// Release gives up what was not read. It may be called again.
func (r *PlannedRead) Release() {
	r.plan.mu.Lock()
	defer r.plan.mu.Unlock()
	r.drop(len(r.pieces))
	r.released = true
}

// drop gives up the first n pieces. The plan's mu is held.
func (r *PlannedRead) drop(n int) {
	for _, done := range r.pieces[:n] {
		done.window.unread--
		if done.window.unread == 0 {
			r.plan.closeRead()
		}
	}
	clear(r.pieces[:n])
	r.pieces = r.pieces[n:]
}

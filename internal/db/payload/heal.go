package payload

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// heal adds to a complete draft the damaged chunks of an equal payload that is cut in other
// places, because one of the two was joined or appended to. Chunks that both have were compared as they were
// added. buffer has chunk.Max bytes, or is nil to take memory when it is needed.
func (d *Draft) heal(ctx context.Context, buffer []byte) error {
	s := d.store
	if s.holder != nil {
		return d.completeAtHolder(ctx)
	}
	if d.published.Size <= chunk.MinAppended || s.catalog.Lacks(d.published.Digest) {
		return nil
	}
	var equal catalog.Payload // empty if there is none
	err := s.catalog.ReadFew(ctx, catalog.Live, func(v *catalog.View) (err error) {
		equal, _, err = v.Payload(d.published.Digest)
		return err
	})
	cutAlike := equal.Chunks == 1 && len(d.order) == 1
	if err != nil || cutAlike {
		return err
	}
	own := draftReader{draft: d}
	err = s.eachChunk(ctx, &equal, func(c *catalog.Chunk, start int64) error {
		if _, both := d.known[c.Digest]; both {
			return nil
		}
		data := buffer
		if data == nil {
			b, err := s.memory.get(ctx, c.Size, "a chunk")
			if err != nil {
				return err
			}
			defer s.memory.put(b)
			data = b.data
		}
		return d.healChunk(ctx, c, data[:c.Size], &own, start)
	})
	if IsDamage(err) {
		return nil // a manifest that is damaged, or was just forgotten: no chunk can mend that
	}
	return err
}

// healChunk gives the draft a new record for a chunk, if the stored one is damaged or missing.
func (d *Draft) healChunk(ctx context.Context, c *catalog.Chunk, data []byte, own *draftReader, start int64) error {
	if err := own.read(ctx, data, start); errors.Is(err, ErrNotLocal) {
		return nil // the file has a bucket, which heals it
	} else if err != nil {
		return err
	}
	if digest.Of(data) != c.Digest {
		return fail(ErrDamaged, "manifest of payload %v: chunk %v is not at byte %d", d.published.Digest, c.Digest, start)
	}
	other, err := d.keep(ctx, c.Digest, data)
	if err == nil && other.fresh() {
		other.heals = true
		d.known[c.Digest] = uint32(len(d.chunks))
		d.chunks = append(d.chunks, other)
	}
	return err
}

// draftReader reads the bytes of a complete draft, unverified, at ascending offsets.
type draftReader struct {
	draft *Draft
	seq   int   // of the current chunk
	start int64 // and where it begins
}

func (r *draftReader) read(ctx context.Context, p []byte, offset int64) (err error) {
	d := r.draft
	for len(p) > 0 && r.seq < len(d.order) && err == nil {
		c := &d.chunks[d.order[r.seq]]
		within := offset - r.start
		if within >= c.size {
			r.seq, r.start = r.seq+1, r.start+c.size
			continue
		}
		if c.spilled {
			return ErrNotLocal
		}
		part := p[:min(int64(len(p)), c.size-within)]
		if c.fresh() {
			err = d.store.heap.ReadRaw(c.location, part, within)
		} else {
			_, err = d.store.withChunk(ctx, span{row: c.stored.row.ID, size: c.size}, func(h *heap.Heap, row *catalog.Chunk) error {
				return h.ReadRaw(Place(row), part, within)
			})
		}
		p, offset = p[len(part):], offset+int64(len(part))
	}
	return err
}

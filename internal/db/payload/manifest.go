package payload

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Run returns the chunks of the run of a payload's manifest that begins at an
// offset, and where it ends in the payload.
func Run(v *catalog.View, p *catalog.Payload, offset int64) (chunks []catalog.Chunk, end int64, err error) {
	segment, err := v.Segment(p, offset)
	if err != nil {
		return nil, 0, err
	}
	if segment.Start != offset {
		return nil, 0, fail(ErrDamaged, "manifest of payload %v: runs overlap at byte %d", p.Digest, offset)
	}
	chunks = make([]catalog.Chunk, len(segment.Entries))
	for i, e := range segment.Entries {
		if chunks[i], err = v.Chunk(e.Chunk); err != nil {
			return nil, 0, err
		}
		if chunks[i].Size != e.Size {
			return nil, 0, span{row: e.Chunk, size: e.Size}.wrongSize(chunks[i].Size)
		}
	}
	return chunks, segment.End(), nil
}

// eachChunk calls fn with the chunks of a payload in order, and where each begins. It holds
// no transaction meanwhile.
func (s *Store) eachChunk(ctx context.Context, p *catalog.Payload, fn func(c *catalog.Chunk, start int64) error) error {
	for at := int64(0); at < p.Size; {
		var chunks []catalog.Chunk
		err := s.catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
			chunks, _, err = Run(v, p, at)
			return err
		})
		for i := 0; i < len(chunks) && err == nil; i++ {
			if err = CheckSize(&chunks[i]); err == nil {
				err = fn(&chunks[i], at)
			}
			at += chunks[i].Size
		}
		if err != nil {
			return err
		}
	}
	return nil
}

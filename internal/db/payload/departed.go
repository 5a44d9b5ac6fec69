package payload

import (
	"cmp"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// SetPins has count called with a payload's row and 1 when a reader opens it, and with -1 when that
// reader closes. Call it before the first reader is opened.
func (s *Store) SetPins(count func(payload int64, change int)) { s.countPin = count }

// findSegment is View.Segment that also finds those of a payload that was forgotten.
func findSegment(v *catalog.View, p *catalog.Payload, offset int64) (*catalog.Segment, error) {
	segment, missing := v.Segment(p, offset)
	if !IsDamage(missing) {
		return segment, missing
	}
	departed, err := v.DepartedManifest(p.ID)
	for i := range departed {
		if departed[i].Start <= offset && offset < departed[i].End() {
			return &departed[i], nil
		}
	}
	return nil, cmp.Or(err, missing)
}

// findChunk is View.Chunk that also finds a chunk that was forgotten.
func findChunk(v *catalog.View, row int64) (catalog.Chunk, error) {
	c, missing := v.Chunk(row)
	if !IsDamage(missing) {
		return c, missing
	}
	c, found, err := v.DepartedChunk(row)
	if !found {
		return c, cmp.Or(err, missing)
	}
	return c, nil
}

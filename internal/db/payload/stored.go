package payload

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// stored says whether a chunk is in the file already.
type stored struct {
	row   catalog.Chunk // unless absent
	state storedState
}

type storedState int

const (
	absent  storedState = iota
	intact              // the bytes were compared
	damaged             // or not in the file: a new record must heal the row
)

// lookUp finds a chunk's row and compares the stored bytes, which costs less than
// a hash. It tells rely of a record before that can be reused.
func (s *Store) lookUp(ctx context.Context, d digest.Digest, data []byte, rely func(*catalog.Chunk)) (out stored, err error) {
	if s.catalog.Lacks(d) {
		return stored{}, nil
	}
	found := false
	s.relied.finding.RLock()
	err = s.catalog.ReadFew(ctx, catalog.Live, func(v *catalog.View) (err error) {
		out.row, found, err = v.ChunkByDigest(d)
		return err
	})
	if err == nil && found && out.row.Local() {
		rely(&out.row)
	}
	s.relied.finding.RUnlock()
	if err != nil || !found {
		return stored{}, err
	}
	if !out.row.Local() {
		out.state = damaged // the bytes are at hand, and cost no request
		return out, nil
	}
	same, err := s.heap.Equal(Place(&out.row), data)
	if err != nil && !IsDamage(err) {
		return stored{}, err
	}
	out.state = intact
	if !same {
		out.state = damaged
		s.log.Warn("stored chunk is damaged; replacing it with the uploaded copy",
			"chunk", d.String(), "offset", out.row.Offset)
	}
	return out, nil
}

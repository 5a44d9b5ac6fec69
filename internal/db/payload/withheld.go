package payload

import (
	"sync"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// relied counts the drafts that found a record in the file and so have no copy of their own.
type relied struct {
	// finding is shared from before a row is read until its record is counted, so that the
	// record is not reused in between.
	finding sync.RWMutex

	mu      sync.Mutex
	records map[int64]int // by offset
}

func (r *relied) add(offset int64, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.records == nil {
		r.records = make(map[int64]int)
	}
	if r.records[offset] += n; r.records[offset] == 0 {
		delete(r.records, offset)
	}
}

// rely keeps the record of a stored chunk in place until the draft ends.
func (d *Draft) rely(row *catalog.Chunk) {
	d.store.relied.add(row.Offset, 1)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.relies = append(d.relies, row.Offset)
}

// recover gives the draft its own record of each chunk that it relied on and that was
// forgotten since.
func (d *Draft) recover(v *catalog.View) error {
	var data []byte
	for i := range d.chunks {
		c := &d.chunks[i]
		if c.fresh() || c.heals || !c.stored.row.Local() {
			continue
		}
		if _, found, err := v.ChunkByDigest(c.digest); err != nil {
			return err
		} else if found {
			continue
		}
		if int64(cap(data)) < c.size {
			data = make([]byte, c.size)
		}
		if err := d.store.heap.Read(Place(&c.stored.row), c.digest, data[:c.size]); IsDamage(err) {
			continue // publishing it says so
		} else if err != nil {
			return err
		}
		location, err := d.store.heap.Append(c.digest, data[:c.size])
		if err != nil {
			return err
		}
		d.mu.Lock()
		c.stored, c.location, d.recovered = stored{}, location, true
		d.mu.Unlock()
	}
	return nil
}

// Reuse frees the records of forgotten chunks, except those that are still read and those that an
// upload needs. It reports whether there are such.
func (s *Store) Reuse(read []catalog.Chunk) (withheld bool) {
	s.relied.finding.Lock()
	defer s.relied.finding.Unlock()
	needed := make(map[int64]bool)
	for i := range read {
		needed[read[i].Offset] = true
	}
	s.relied.mu.Lock()
	for offset := range s.relied.records {
		needed[offset] = true
	}
	s.relied.mu.Unlock()
	return s.heap.Reuse(func(loc heap.Location) bool { return needed[loc.Offset] })
}

package replica

import (
	"context"
	"slices"
	"strconv"
	"sync"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/heap"
	"github.com/stardustdb/stardust/internal/payload"
)

// evictedTogether is how many chunks leave the file in one commit.
const evictedTogether = 4096

// room keeps a file's content within a bound. Chunks are evicted round-robin in row
// order; those read since the last pass get a second chance.
type room struct {
	db *DB

	mu   sync.Mutex
	used map[int64]struct{} // rows that were read lately

	turn sync.Mutex // held while room is made; guards what follows
	most int64      // bytes that the content may take
	hand int64      // the last row that was looked at
	left int64      // bytes that could not leave the last time
}

func (r *room) touch(row int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used[row] = struct{}{}
}

// spare clears a chunk's recently-read mark, and reports whether it had one.
func (r *room) spare(row int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, used := r.used[row]
	delete(r.used, row)
	return used
}

func (r *room) trim(ctx context.Context) error {
	r.turn.Lock()
	defer r.turn.Unlock()
	// A pull may have changed the bound meanwhile.
	keep, _, err := r.db.Keep(ctx)
	if err != nil {
		return err
	}
	if r.most, err = strconv.ParseInt(keep, 10, 64); err != nil {
		return nil //nolint:nilerr // there is no longer a bound
	}
	takes, err := r.db.parts.Heap.Used()
	if err != nil || takes <= max(r.most, r.left) {
		return err
	}
	// Evict an eighth more than needed, so that the next chunk does not trigger another
	// eviction.
	victims, err := r.choose(ctx, takes-r.most+r.most/8)
	if err != nil {
		return err
	}
	for some := range slices.Chunk(victims, evictedTogether) {
		if err := r.evict(ctx, some); err != nil {
			return err
		}
	}
	r.left, err = r.db.parts.Heap.Used()
	r.left += r.most / 8
	return err
}

// choose returns evictable chunks totaling about the given number of bytes.
func (r *room) choose(ctx context.Context, bytes int64) (victims []catalog.Chunk, err error) {
	chosen := make(map[int64]bool)
	err = r.db.read(ctx, func(v *catalog.View) error {
		known := new(Places)
		// Scan from the hand to the end, then twice from the start, since recently read
		// chunks survive the first pass.
		for _, after := range []int64{r.hand, 0, 0} {
			var inner error
			err := v.LocalChunks(after, func(c *catalog.Chunk) bool {
				if !has(known, c.ID) {
					if known, inner = v.PlacesOf(c.ID); inner != nil {
						return false
					}
				}
				if known == nil {
					known = new(Places)
					return true // only the file has it
				}
				if !chosen[c.ID] && !r.spare(c.ID) {
					chosen[c.ID] = true
					victims = append(victims, *c)
					bytes -= c.Stored
					r.hand = c.ID
				}
				return bytes > 0
			})
			if inner != nil {
				err = inner
			}
			if err != nil || bytes <= 0 {
				return err
			}
		}
		return nil
	})
	return victims, err
}

// evict takes chunks out of the file. Their space may be used only once that is durable.
func (r *room) evict(ctx context.Context, victims []catalog.Chunk) error {
	var gone []heap.Location
	err := r.db.aside(ctx, false, func(tx *catalog.Tx) error {
		gone = gone[:0]
		for i := range victims {
			left, err := tx.Evict(victims[i].ID, victims[i].Offset)
			if err != nil {
				return err
			}
			if left {
				gone = append(gone, payload.Place(&victims[i]))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := r.db.parts.Heap.Vacate(gone); err != nil {
		return err
	}
	return r.db.parts.Heap.Shrink()
}

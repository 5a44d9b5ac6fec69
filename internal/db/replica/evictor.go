package replica

import (
	"cmp"
	"context"
	"errors"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// evictedTogether is how many chunks leave the file in one commit.
const evictedTogether = 4096

// confirmedTogether is how many packs are asked for at a time.
const confirmedTogether = 16

// Confirm returns nil if the bucket still has a chunk, and so the rest of its pack, where the
// file says. It may be called concurrently.
type Confirm func(ctx context.Context, w Whereabouts) error

// ErrNotThere is wrapped by the error of a Confirm whose pack is gone.
var ErrNotThere = errors.New("content stays in the file, since the bucket no longer has it")

// evictor keeps a file's content within a bound. Chunks are evicted round-robin in row
// order; those read since the last pass get a second chance.
type evictor struct {
	db      *DB
	confirm Confirm

	mu   sync.Mutex
	used map[int64]struct{} // rows that were read lately

	// fetched counts the bytes that the Keeper has recorded in the tables since the last eviction.
	// That eviction could not see those chunks, so another is worth trying even if the file has not grown.
	fetched atomic.Int64

	keepsNothing bool // see Keeper.KeepNothing

	turn *semaphore.Weighted // held during an eviction; guards the fields below
	most int64               // bytes that the content may take
	hand int64               // the last row that was looked at
	left int64               // bytes that could not leave the last time
	at   Position            // the file's then: a later commit may have put them into the bucket
}

func (r *evictor) touch(row int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used[row] = struct{}{}
}

// clearRecentlyRead clears a chunk's recently-read flag, and reports whether the flag was set.
func (r *evictor) clearRecentlyRead(row int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, used := r.used[row]
	delete(r.used, row)
	return used
}

// diskReserve is how many bytes of the disk the content leaves free. Of a small disk it takes at most half.
const diskReserve = 256 << 20

// diskBound returns how many bytes of content fit on the disk, and whether the content exceeds that bound. The
// bound is math.MaxInt64 while the reserve is free.
func (r *evictor) diskBound() (most int64, exceeded bool) {
	free, known := system.FreeSpace(filepath.Dir(r.db.Path()))
	if !known || free >= diskReserve {
		return math.MaxInt64, false
	}
	takes, _ := r.db.parts.Heap.Used() // trim reports that error
	total := takes + int64(free)
	most = total - min(diskReserve, total/2)
	return most, takes > most
}

// bound returns how many bytes the content may take, or math.MaxInt64.
func (r *evictor) bound(ctx context.Context) (int64, error) {
	keep, partial, err := r.db.Keep(ctx) // a pull may have changed it
	if err != nil || !partial {
		return math.MaxInt64, err
	}
	most, _ := r.diskBound()
	limit, err := strconv.ParseInt(keep, 10, 64)
	if err != nil {
		return most, nil // the setting is no size
	}
	return min(most, limit), nil
}

// estimateUsed returns about how many bytes the content takes. The exact number may need a scan of all chunks.
func (r *evictor) estimateUsed(ctx context.Context) (int64, error) {
	var totals catalog.Totals
	err := r.db.read(ctx, func(v *catalog.View) (err error) {
		totals, err = v.Totals()
		return err
	})
	if err != nil {
		return 0, err
	}
	return r.db.parts.Heap.EstimateUsed(totals.Chunks-totals.MissingChunks, totals.StoredBytes)
}

// trim evicts until the content is within its bound, and ahead more bytes would be too.
func (r *evictor) trim(ctx context.Context, ahead int64) error {
	if err := r.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer r.turn.Release(1)
	if r.keepsNothing {
		return r.drain(ctx)
	}
	var err error
	r.most, err = r.bound(ctx)
	if err != nil || r.most == math.MaxInt64 {
		return err
	}
	takes, err := r.estimateUsed(ctx)
	if err == nil && takes+ahead > r.most {
		takes, err = r.db.parts.Heap.Used()
	}
	if err != nil || takes+ahead <= r.most {
		return err
	}
	at, _ := r.db.Position(ctx) // a file without one makes no commit that reaches a bucket
	littleHasChanged := takes <= r.left && at == r.at && r.fetched.Load() <= r.most/8
	if ahead == 0 && littleHasChanged {
		return nil
	}
	r.left = 0
	r.fetched.Store(0)
	// Evict an eighth more than needed, so that the next chunk does not trigger another
	// eviction.
	goal := r.most - max(r.most/8, ahead)
	var lacking error
	exhausted := false // no more content can leave
	for lost := make(map[int64]bool); takes > goal; {
		victims, missing, err := r.choose(ctx, takes-goal, lost)
		if err != nil {
			return err
		}
		exhausted = missing > 0
		victims, unconfirmed := r.confirmed(ctx, victims, lost)
		for some := range slices.Chunk(victims, evictedTogether) {
			if err := r.evict(ctx, some); err != nil {
				return err
			}
		}
		if takes, err = r.db.parts.Heap.Used(); err != nil {
			return err
		}
		if unconfirmed == nil {
			break
		}
		if lacking = unconfirmed; !errors.Is(lacking, ErrNotThere) {
			return lacking // the next trim tries again
		}
	}
	r.at = at
	if exhausted {
		r.left = takes + r.most/8
	}
	return lacking
}

// confirmed returns the victims that the bucket has, and an error that says why the others cannot be evicted. The
// bucket may have been emptied or restored from an older copy, and then the file has a chunk's only copy. Each
// unconfirmed PackLocations is recorded in lost, by its first chunk.
func (r *evictor) confirmed(ctx context.Context, victims []Whereabouts, lost map[int64]bool) ([]Whereabouts, error) {
	answers := make(map[*PackLocations]*error)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(confirmedTogether)
	for _, w := range victims {
		if answers[w.Locations] != nil {
			continue
		}
		answer := new(error)
		answers[w.Locations] = answer
		group.Go(func() error {
			if *answer = r.confirm(ctx, w); errors.Is(*answer, ErrNotThere) {
				return nil // other packs may be
			}
			return *answer
		})
	}
	err := group.Wait()
	victims = slices.DeleteFunc(victims, func(w Whereabouts) bool {
		err = cmp.Or(err, *answers[w.Locations])
		if *answers[w.Locations] == nil {
			return false
		}
		lost[w.Locations.Chunks[0].Chunk] = true
		return true
	})
	return victims, err
}

// choose returns evictable chunks totaling about the given number of bytes, and how many are missing.
func (r *evictor) choose(ctx context.Context, bytes int64, lost map[int64]bool) (victims []Whereabouts, missing int64, err error) {
	chosen := make(map[int64]bool)
	err = r.db.read(ctx, func(v *catalog.View) error {
		known := new(PackLocations)
		// Scan from the hand to the end, then twice from the start, since recently read chunks survive the first
		// pass. The last pass exempts no chunk, however often it is read.
		for pass, after := range []int64{r.hand, 0, 0} {
			getsSecondChance := func(row int64) bool { return r.clearRecentlyRead(row) && pass < 2 }
			var inner error
			err := v.LocalChunks(after, func(c *catalog.Chunk) bool {
				if !has(known, c.ID) {
					if known, inner = v.LocationsOf(c.ID); inner != nil {
						return false
					}
				}
				if known == nil {
					known = new(PackLocations)
					return true // only the file has it
				}
				if !chosen[c.ID] && !lost[known.Chunks[0].Chunk] && !getsSecondChance(c.ID) {
					chosen[c.ID] = true
					victims = append(victims, Whereabouts{*c, known})
					bytes -= c.StoredSize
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
	return victims, bytes, err
}

// evict takes chunks out of the file. Their space may be used only once that is durable.
func (r *evictor) evict(ctx context.Context, victims []Whereabouts) error {
	var gone []heap.Location
	evict := func(tx *catalog.Tx) error {
		gone = gone[:0]
		for i := range victims {
			left, err := tx.EvictChunk(victims[i].Chunk.ID, victims[i].Chunk.Offset)
			if err != nil {
				return err
			}
			if left {
				gone = append(gone, payload.RecordLocation(&victims[i].Chunk))
			}
		}
		return nil
	}
	err := r.db.queued(ctx, func(ctx context.Context, q *commit.Queue) error { return q.WriteLocalFreeing(ctx, evict) })
	if err != nil {
		return err
	}
	return r.db.parts.Heap.Vacate(gone)
}

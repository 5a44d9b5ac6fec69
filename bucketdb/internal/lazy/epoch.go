package lazy

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/chunk"
)

// An epoch of a training job reads many small files in random order, and would wait a round trip for each. So once a few
// chunks of a pack were missed, the rest of that pack is fetched in the background, within three bounds:
//
//   - A process fetches at most six times what it has read, plus one pack. So a sparse sample stays cheap, and an epoch waits for
//     about a sixth of its samples.
//   - It fetches at most half of the cache's limit, since more would evict what is still to be read.
//   - It fetches one pack at a time, so that the workers of a job seldom fetch the same one.

const (
	missesForPack     = 3
	fetchedPerReadMax = 6
)

// epoch decides when a whole pack is fetched. It may be used concurrently.
type epoch struct {
	// reads counts the chunks that were read, from anywhere. The missed ones are a sample of their sizes.
	reads atomic.Int64

	mu                  sync.Mutex
	missesByPack        map[bucketformat.PackName]int
	misses, missedBytes int64
	fetchedBytes        int64
	isFetching          bool
}

// beginsPack counts a missed chunk, and reports whether the caller is to fetch its pack, and then call endPack.
func (e *epoch) beginsPack(size int64, pack *replica.PackLocations, cacheLimit int64) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.missesByPack == nil {
		e.missesByPack = make(map[bucketformat.PackName]int)
	}
	e.missesByPack[pack.Pack]++
	e.misses, e.missedBytes = e.misses+1, e.missedBytes+size
	readBytes := e.reads.Load() * (e.missedBytes / e.misses)
	isAffordable := e.missedBytes+e.fetchedBytes <= fetchedPerReadMax*readBytes && e.fetchedBytes+pack.Size <= cacheLimit/2
	if e.isFetching || e.missesByPack[pack.Pack] < missesForPack || !isAffordable {
		return false
	}
	delete(e.missesByPack, pack.Pack)
	e.isFetching, e.fetchedBytes = true, e.fetchedBytes+pack.Size
	return true
}

func (e *epoch) endPack() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.isFetching = false
}

// countMiss notes that a chunk has needed a request of its own, and may start the download of its pack. missed may be nil.
func (f *Fetcher) countMiss(missed *replica.Whereabouts) {
	if missed == nil || missed.Chunk.Size > chunk.Min || f.cache == nil || !f.keepsBulkReads() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed && f.epoch.beginsPack(missed.Chunk.Size, missed.Locations, f.cache.Limit) {
		f.work.Go(func() {
			defer f.epoch.endPack()
			f.fetchAndWait(f.ctx, f.wholePackOf(f.ctx, []replica.Whereabouts{*missed})[1:])
		})
	}
}

// fetchAndWait downloads those of the chunks that this machine lacks. Whoever reads one meets any error.
func (f *Fetcher) fetchAndWait(ctx context.Context, chunks []replica.Whereabouts) {
	f.fetchMissing(ctx, slices.Clone(chunks))
	for i := range chunks {
		if flying, waiter := f.join(chunks[i].Chunk.ID, nil); flying != nil {
			_ = f.wait(ctx, flying, waiter)
		}
	}
}

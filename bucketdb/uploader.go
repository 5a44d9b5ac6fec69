package bucketdb

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

const (
	// Content of up to maxTinyContentBytes bytes never gets its own pack. If a batch cannot embed all such content, the
	// commit puts it into one pack shared by many writes.
	maxTinyContentBytes = 4 << 10
	// When the memory budget is used up, up to maxUnbudgetedPacks packs of one chunk each may be held outside the
	// budget.
	maxUnbudgetedPacks = 4
)

// uploader implements payload.Uploader. It uploads the content of a live write as packs, on the caller's goroutine,
// so that the commit only has to refer to them.
//
// Only one batch may refer to a pack. So writes do not share packs, since they might end up in different batches. A
// pack that no batch ever refers to is garbage, like the packs of an interrupted push.
type uploader struct {
	live  *liveUpstream
	packs *uploadedPacks
	// borrowMemory takes bytes from the database's memory budget, like [payload.Store.ReserveForBackground]. It
	// returns nil if they are not available.
	borrowMemory    func(bytes int64) (giveBack func())
	unbudgetedPacks *semaphore.Weighted
	// embeddedBytes is how many bytes of content are waiting to be embedded in their batch instead of being
	// uploaded.
	embeddedBytes atomic.Int64
}

// EvictIfDiskIsFull implements payload.Uploader. It evicts content if the disk is nearly full.
func (u *uploader) EvictIfDiskIsFull() { u.live.fetcher.Keeper().EvictIfDiskIsFull() }

// Upload implements payload.Uploader. It uploads the chunks as packs, several at a time.
func (u *uploader) Upload(ctx context.Context, chunks []payload.NewChunk) (release func(), err error) {
	var packs []*uploadedPack
	release = func() {
		u.packs.remove(packs)
		for _, pack := range packs {
			u.embeddedBytes.Add(-pack.embeddedSize)
		}
	}
	sends, sending := errgroup.WithContext(ctx)
	sends.SetLimit(u.live.pushOptions.Workers)
	for rest := chunks; len(rest) > 0 && sending.Err() == nil; {
		some, giveBack := u.nextPack(sending, rest)
		if giveBack == nil {
			break
		}
		rest = rest[len(some):]
		pack := new(uploadedPack)
		packs = append(packs, pack)
		name, err := u.newPackName()
		pack.Name = name
		sends.Go(func() error {
			defer giveBack()
			if err != nil {
				return err
			}
			return u.send(sending, pack, some, len(some) == len(chunks))
		})
	}
	err = cmp.Or(sends.Wait(), ctx.Err())
	if err != nil {
		release()
		return nil, cmp.Or(ctx.Err(), u.live.counters.countCommitFailure(ctx, err))
	}
	return release, nil
}

func (u *uploader) newPackName() (bucketformat.PackName, error) {
	last := u.live.follower.lastBatch.Load()
	if last == nil {
		return u.live.writer.NewPackName(0)
	}
	return u.live.writer.NewPackName(last.Horizon)
}

// nextPack returns the leading chunks that fit one pack and the memory budget. Call giveBack afterwards to release
// their memory. It is nil if ctx ended first.
func (u *uploader) nextPack(ctx context.Context, chunks []payload.NewChunk) (some []payload.NewChunk, giveBack func()) {
	count := 0
	for size := int64(0); count < len(chunks) && size < int64(u.live.pushOptions.packSize); count++ {
		size += chunks[count].Size
	}
	for ; count > 0; count /= 2 {
		packBytes, largest := estimatePackSize(chunks[:count])
		giveBack = u.borrowMemory(packBytes + largest)
		if giveBack != nil {
			return chunks[:count], giveBack
		}
	}
	if u.unbudgetedPacks.Acquire(ctx, 1) != nil {
		return nil, nil
	}
	return chunks[:1], func() { u.unbudgetedPacks.Release(1) }
}

// estimatePackSize returns an approximate upper bound on the size of a pack of these chunks, and the size of the largest
// chunk.
func estimatePackSize(chunks []payload.NewChunk) (pack, largest int64) {
	const overhead = 128 // bytes that a pack needs for each chunk besides its data
	for _, c := range chunks {
		pack += c.Size + overhead
		largest = max(largest, c.Size)
	}
	return pack, largest
}

// send builds and uploads one pack. If isOnly says that it is the write's only pack, and a batch can embed it, it
// is not uploaded.
func (u *uploader) send(ctx context.Context, to *uploadedPack, chunks []payload.NewChunk, isOnly bool) error {
	l := u.live
	packBytes, largest := estimatePackSize(chunks)
	var pack bucketformat.PackBuilder
	pack.Grow(int(packBytes))
	buffer := make([]byte, largest)
	for _, c := range chunks {
		if err := c.Read(buffer[:c.Size]); err != nil {
			return err
		}
		to.add(c.Digest, pack.Add(c.Digest, buffer[:c.Size], l.pushOptions.compressor))
	}
	if isOnly && u.reserveSpaceInBatch(int64(pack.Len())) {
		to.embeddedSize = int64(pack.Len())
		return nil
	}
	limited := l.withTimeout(ctx)
	defer limited.Stop()
	data := pack.Finish()
	to.Size = int64(len(data))
	err := l.rollbackDetector.errIfRolledBack()
	if err == nil {
		err = l.bucket.PutPack(limited, to.Name, data)
	}
	if err != nil {
		return notWrittenError(err)
	}
	u.packs.add(to)
	return nil
}

// reserveSpaceInBatch reserves space for a pack of that size inside the next batch, and reports whether it fit.
func (u *uploader) reserveSpaceInBatch(bytes int64) bool {
	capacity := int64(u.live.pushOptions.maxEmbeddedPack)
	fits := u.embeddedBytes.Add(bytes) <= capacity || bytes <= min(capacity, maxTinyContentBytes)
	if !fits {
		u.embeddedBytes.Add(-bytes)
	}
	return fits
}

// uploadedPack is a pack that is or will be in the bucket, and that no batch refers to yet.
type uploadedPack struct {
	bucketformat.PackRef
	locations    map[digest.Digest]bucketformat.Location
	embeddedSize int64 // the pack's size if it was not uploaded but left for the batch to embed
}

func (p *uploadedPack) add(chunk digest.Digest, location bucketformat.Location) {
	if p.locations == nil {
		p.locations = make(map[digest.Digest]bucketformat.Location)
	}
	p.locations[chunk] = location
}

// uploadedPacks indexes uploaded packs that no batch refers to yet, by the digests of their chunks. It may be used
// concurrently.
type uploadedPacks struct {
	mu      sync.Mutex
	byChunk map[digest.Digest][]*uploadedPack
	// keptForRetry lists the packs that a commit uploaded itself before it lost its race, for reuse by its next
	// attempt. Only commits access it.
	keptForRetry []*uploadedPack
}

func newUploadedPacks() *uploadedPacks {
	return &uploadedPacks{byChunk: make(map[digest.Digest][]*uploadedPack)}
}

func (all *uploadedPacks) add(packs ...*uploadedPack) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, pack := range packs {
		for chunk := range pack.locations {
			all.byChunk[chunk] = append(all.byChunk[chunk], pack)
		}
	}
}

func (all *uploadedPacks) remove(packs []*uploadedPack) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, pack := range packs {
		for chunk := range pack.locations {
			all.byChunk[chunk] = slices.DeleteFunc(all.byChunk[chunk], func(p *uploadedPack) bool { return p == pack })
			if len(all.byChunk[chunk]) == 0 {
				delete(all.byChunk, chunk)
			}
		}
	}
}

// find returns a pack that has the chunk and is newer than the horizon, or nil. A GC may have deleted an older
// pack.
func (all *uploadedPacks) find(chunk digest.Digest, horizon int64) *uploadedPack {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, pack := range all.byChunk[chunk] {
		if bucket.PackTimestamp(pack.Name) > horizon {
			return pack
		}
	}
	return nil
}

package bucketdb

import (
	"cmp"
	"context"
	"runtime"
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
	// maxStagedPacks is how many packs are sent at a time if they wait on the cache's disk, and so take no memory.
	maxStagedPacks = 16
	// maxPackBuilders is how many of those are being compressed at a time.
	maxPackBuilders = 4
)

// uploader implements payload.Uploader. It uploads the content of a live write as packs, on the caller's goroutine,
// so that the commit only has to refer to them.
//
// Only one batch may refer to a pack. So writes do not share packs, since they might end up in different batches. A
// pack that no batch ever refers to is garbage, like the packs of an interrupted push.
type uploader struct {
	live  *liveUpstream
	packs *uploadedPacks
	// largePacks has a unit for each pack of more than smallPackSize that is on its way. Small ones never wait for those.
	largePacks, unbudgetedPacks *semaphore.Weighted
	// builders lends the memory in which staged packs are compressed.
	builders chan *packBuilderMemory
	// embeddedBytes is how many bytes of content are waiting to be embedded in their batch instead of being
	// uploaded.
	embeddedBytes atomic.Int64
}

func (u *uploader) init(l *liveUpstream) {
	u.live, u.packs, u.unbudgetedPacks = l, newUploadedPacks(), semaphore.NewWeighted(maxUnbudgetedPacks)
	u.largePacks = semaphore.NewWeighted(int64(l.pushOptions.Workers))
	if l.options.slot != nil {
		u.largePacks = semaphore.NewWeighted(maxStagedPacks)
	}
	u.builders = make(chan *packBuilderMemory, min(runtime.GOMAXPROCS(0), maxPackBuilders))
	for range cap(u.builders) {
		u.builders <- new(packBuilderMemory)
	}
}

// EvictIfDiskIsFull implements payload.Uploader. It evicts content if the disk is nearly full.
func (u *uploader) EvictIfDiskIsFull() {
	u.live.options.content().TrimIfDiskIsFull()
	u.live.fetcher.Keeper().EvictIfDiskIsFull()
}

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
	for rest := chunks; len(rest) > 0 && sending.Err() == nil; {
		some, isStaged, giveBack := u.nextPack(sending, rest)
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
			if isStaged {
				return u.sendStaged(sending, pack, some)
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

// nextPack waits until another pack may be sent, and returns its chunks, which are the leading ones. isStaged is true if it is to
// wait on the cache's disk. Call giveBack once it is sent; that is nil if ctx ended first.
func (u *uploader) nextPack(ctx context.Context, chunks []payload.NewChunk) (some []payload.NewChunk, isStaged bool, giveBack func()) {
	count, size := 0, int64(0)
	for ; count < len(chunks) && size < int64(u.live.pushOptions.packSize); count++ {
		size += chunks[count].Size
	}
	endTurn := func() {}
	if size > smallPackSize {
		if u.largePacks.Acquire(ctx, 1) != nil {
			return nil, false, nil
		}
		endTurn = func() { u.largePacks.Release(1) }
		if content := u.live.options.content(); content.Stores() && content.HasAmpleRoom() {
			return chunks[:count], true, endTurn
		}
	}
	some, free := u.reserveMemory(ctx, chunks[:count])
	if free == nil {
		endTurn()
		return nil, false, nil
	}
	return some, false, func() {
		free()
		endTurn()
	}
}

// reserveMemory returns the leading chunks that fit the memory budget. Call giveBack afterwards to release their memory. It is
// nil if ctx ended first.
func (u *uploader) reserveMemory(ctx context.Context, chunks []payload.NewChunk) (some []payload.NewChunk, giveBack func()) {
	for count := len(chunks); count > 0; count /= 2 {
		packBytes, largest := estimatePackSize(chunks[:count])
		if giveBack = u.live.file.Borrow(packBytes + largest); giveBack != nil {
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
	data := pack.Finish()
	l.options.content().PutPack(to.Name, data)
	return u.put(ctx, to, int64(len(data)), func(ctx context.Context) error { return l.bucket.PutPack(ctx, to.Name, data) })
}

// put uploads a pack of size bytes by calling upload, and offers it to the commits.
func (u *uploader) put(ctx context.Context, pack *uploadedPack, size int64, upload func(context.Context) error) error {
	limited := u.live.withTimeout(ctx)
	defer limited.Stop()
	err := u.live.rollbackDetector.errIfRolledBack()
	if err == nil {
		err = upload(limited)
	}
	if err != nil {
		return notWrittenError(err)
	}
	pack.Size = size
	u.packs.add(pack)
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

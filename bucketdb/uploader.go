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
	// Content of up to tinyContent bytes never gets a pack of its own. If a batch has no room for all of
	// it, many writes share one.
	tinyContent = 4 << 10
	// When the memory budget is used up, reservePacks packs of one chunk each may lie outside it.
	reservePacks = 4
)

// uploader implements payload.Uploader. It sends the content of a live write as packs, on its caller's
// goroutine, so that the commit only has to name them.
//
// Only one batch may name a pack. So writes share none: they might get into different batches.
// A pack that no batch comes to name is garbage, like that of an interrupted push.
type uploader struct {
	live  *live
	packs *uploadedPacks
	// borrow is [payload.Store.Borrow].
	borrow  func(bytes int64) (giveBack func())
	reserve *semaphore.Weighted
	// enclosed is how many bytes of content wait to travel inside their batch.
	enclosed atomic.Int64
}

// MakeWay implements payload.Uploader.
func (u *uploader) MakeWay() { u.live.content.Keeper().MakeWay() }

// Upload sends several packs at a time.
func (u *uploader) Upload(ctx context.Context, chunks []payload.NewChunk) (release func(), err error) {
	var packs []*uploadedPack
	release = func() {
		u.packs.remove(packs)
		for _, pack := range packs {
			u.enclosed.Add(-pack.enclosed)
		}
	}
	sends, sending := errgroup.WithContext(ctx)
	sends.SetLimit(u.live.push.Workers)
	for rest := chunks; len(rest) > 0 && sending.Err() == nil; {
		some, giveBack := u.nextPack(sending, rest)
		if giveBack == nil {
			break
		}
		rest = rest[len(some):]
		pack := new(uploadedPack)
		packs = append(packs, pack)
		name, err := u.newName()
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
		return nil, cmp.Or(ctx.Err(), err)
	}
	return release, nil
}

func (u *uploader) newName() (bucketformat.Name, error) {
	last := u.live.follower.last.Load()
	if last == nil {
		return u.live.writer.NewPackName(0)
	}
	return u.live.writer.NewPackName(last.Horizon)
}

// nextPack returns as many of the first chunks as a pack and the memory budget have room for, and what
// gives their memory back. That is nil if ctx ends first.
func (u *uploader) nextPack(ctx context.Context, chunks []payload.NewChunk) (some []payload.NewChunk, giveBack func()) {
	count := 0
	for size := int64(0); count < len(chunks) && size < int64(u.live.push.packSize); count++ {
		size += chunks[count].Size
	}
	for ; count > 0; count /= 2 {
		packBytes, largest := sizesOf(chunks[:count])
		giveBack = u.borrow(packBytes + largest)
		if giveBack != nil {
			return chunks[:count], giveBack
		}
	}
	if u.reserve.Acquire(ctx, 1) != nil {
		return nil, nil
	}
	return chunks[:1], func() { u.reserve.Release(1) }
}

// sizesOf returns about the most bytes that a pack of some chunks has, and the size of the largest.
func sizesOf(chunks []payload.NewChunk) (pack, largest int64) {
	const overhead = 128 // of a chunk
	for _, c := range chunks {
		pack += c.Size + overhead
		largest = max(largest, c.Size)
	}
	return pack, largest
}

// send uploads a pack. One that is a write's only pack may stay here instead, if its batch can enclose it.
func (u *uploader) send(ctx context.Context, to *uploadedPack, chunks []payload.NewChunk, isOnly bool) error {
	l := u.live
	packBytes, largest := sizesOf(chunks)
	var pack bucketformat.Pack
	pack.Grow(int(packBytes))
	buffer := make([]byte, largest)
	for _, c := range chunks {
		if err := c.Read(buffer[:c.Size]); err != nil {
			return err
		}
		to.add(c.Digest, pack.Add(c.Digest, buffer[:c.Size], l.push.compressor))
	}
	if isOnly && u.enclose(int64(pack.Len())) {
		to.enclosed = int64(pack.Len())
		return nil
	}
	limited := l.withTimeout(ctx)
	defer limited.Stop()
	data := pack.Finish()
	to.Size = int64(len(data))
	err := l.rollback.refusal()
	if err == nil {
		err = l.bucket.PutPack(limited, to.Name, data)
	}
	if err != nil {
		return notWritten(err)
	}
	u.packs.add(to)
	return nil
}

// enclose takes room in the next batch, and reports whether there was any.
func (u *uploader) enclose(bytes int64) bool {
	room := int64(u.live.push.inBatch)
	fits := u.enclosed.Add(bytes) <= room || bytes <= min(room, tinyContent)
	if !fits {
		u.enclosed.Add(-bytes)
	}
	return fits
}

// uploadedPack is a pack that no batch names yet.
type uploadedPack struct {
	bucketformat.PackRef
	places   map[digest.Digest]bucketformat.Location
	enclosed int64 // its size, if it was left to the batch
}

func (p *uploadedPack) add(chunk digest.Digest, place bucketformat.Location) {
	if p.places == nil {
		p.places = make(map[digest.Digest]bucketformat.Location)
	}
	p.places[chunk] = place
}

// uploadedPacks finds those packs by their chunks. It may be used concurrently.
type uploadedPacks struct {
	mu      sync.Mutex
	byChunk map[digest.Digest][]*uploadedPack
	// spares are those that a commit has sent itself, and keeps for its next attempt. Only commits use it.
	spares []*uploadedPack
}

func newUploadedPacks() *uploadedPacks {
	return &uploadedPacks{byChunk: make(map[digest.Digest][]*uploadedPack)}
}

func (all *uploadedPacks) add(packs ...*uploadedPack) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, pack := range packs {
		for chunk := range pack.places {
			all.byChunk[chunk] = append(all.byChunk[chunk], pack)
		}
	}
}

func (all *uploadedPacks) remove(packs []*uploadedPack) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, pack := range packs {
		for chunk := range pack.places {
			all.byChunk[chunk] = slices.DeleteFunc(all.byChunk[chunk], func(p *uploadedPack) bool { return p == pack })
			if len(all.byChunk[chunk]) == 0 {
				delete(all.byChunk, chunk)
			}
		}
	}
}

// find returns a pack that has the chunk and is newer than the horizon, or nil. A GC may have deleted an older one.
func (all *uploadedPacks) find(chunk digest.Digest, horizon int64) *uploadedPack {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, pack := range all.byChunk[chunk] {
		if bucket.TimeOf(pack.Name) > horizon {
			return pack
		}
	}
	return nil
}

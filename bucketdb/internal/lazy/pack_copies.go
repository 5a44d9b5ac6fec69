package lazy

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/base/spool"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Files with random names are restored in another order than they were stored in. Each window of such a job needs
// scattered chunks of every pack, which takes one request for each file. So if the whole job needs at least half of a
// pack, and a window would take many requests for it, the pack is downloaded once into a temporary file.
//
// A copy only saves requests. Its chunks are verified like any others, and the bucket is read if the copy fails.

const (
	// minRequestsForCopy is how many requests one window must need from a pack for a copy to be made.
	minRequestsForCopy = 8
	// maxPackCopies bounds the open temporary files of a job.
	maxPackCopies = 256
	// diskReserveBytes is the free space below which a job drops its copies, since it may write to the same disk.
	diskReserveBytes = 512 << 20
)

// packCopies holds the copies of packs that one job has made. Its methods may be called concurrently.
type packCopies struct {
	f   *Fetcher
	dir string // where the temporary files are

	mu        sync.Mutex
	unlocated []replica.Whereabouts           // expected chunks that needed does not count yet
	needed    map[bucketformat.PackName]int64 // how many stored bytes of each pack the job has expected
	byPack    map[bucketformat.PackName]*packCopy
}

func newPackCopies(f *Fetcher) *packCopies {
	return &packCopies{
		f: f, dir: filepath.Dir(f.file.Path()),
		needed: make(map[bucketformat.PackName]int64), byPack: make(map[bucketformat.PackName]*packCopy),
	}
}

// Expect implements payload.BulkJob.
func (p *packCopies) Expect(chunks []catalog.Chunk) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range chunks {
		p.unlocated = append(p.unlocated, replica.Whereabouts{Chunk: c})
	}
}

// Close implements payload.BulkJob.
func (p *packCopies) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dropAll()
}

// dropAll gives back the space of all copies. p.mu is held.
func (p *packCopies) dropAll() {
	for _, c := range p.byPack {
		c.drop()
	}
	clear(p.byPack)
}

// attachTo sets the Copy of each of a window's requests whose pack is worth a copy, and downloads those packs.
func (p *packCopies) attachTo(ctx context.Context, requests bucket.PackReads) {
	var downloads sync.WaitGroup
	copies := p.choose(ctx, requests)
	for pack, c := range copies {
		downloads.Go(func() { c.downloadOnce.Do(func() { c.keep(p.download(ctx, pack)) }) })
	}
	downloads.Wait()
	for i := range requests {
		if c := copies[requests[i].Pack]; c != nil {
			requests[i].Copy = c
		}
	}
}

// choose returns the copies that a window's requests are to read. Some may not be downloaded yet.
func (p *packCopies) choose(ctx context.Context, requests bucket.PackReads) map[bucketformat.PackRef]*packCopy {
	counts := make(map[bucketformat.PackRef]int)
	for i := range requests {
		counts[requests[i].Pack]++
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.locateExpected(ctx)
	free, isKnown := system.FreeSpace(p.dir)
	if !isKnown || free < diskReserveBytes {
		p.dropAll()
		return nil
	}
	chosen, room := make(map[bucketformat.PackRef]*packCopy), int64(free-diskReserveBytes)/2
	for pack, count := range counts {
		isWorthIt := count >= minRequestsForCopy && 2*p.needed[pack.Name] >= pack.Size && !pack.Name.IsEmbedded()
		if isWorthIt && p.byPack[pack.Name] == nil && len(p.byPack) < maxPackCopies && pack.Size <= room {
			p.byPack[pack.Name] = new(packCopy)
			room -= pack.Size
		}
		if c := p.byPack[pack.Name]; c != nil {
			chosen[pack] = c
		}
	}
	return chosen
}

// locateExpected adds the chunks that were expected since its last call to p.needed. p.mu is held.
func (p *packCopies) locateExpected(ctx context.Context) {
	chunks := p.unlocated
	p.unlocated = nil
	slices.SortFunc(chunks, func(a, b replica.Whereabouts) int { return cmp.Compare(a.Chunk.ID, b.Chunk.ID) })
	if len(chunks) == 0 || p.f.file.Locate(ctx, chunks) != nil { // the reads themselves report an error
		return
	}
	for i := range chunks {
		if chunks[i].Locations != nil {
			c := toLocatedChunk(&chunks[i])
			p.needed[c.Pack] += c.StoredSize
		}
	}
}

// download returns the bytes of a pack in a temporary file, or nil if that fails.
func (p *packCopies) download(ctx context.Context, pack bucketformat.PackRef) *spool.Spool {
	b, err := p.f.open(ctx)
	if err != nil || p.f.getSlots.Acquire(ctx, largeGetWeight) != nil {
		return nil
	}
	defer p.f.getSlots.Release(largeGetWeight)
	limited := silence.WithLimit(ctx, p.f.timeout)
	defer limited.Stop()
	result, err := b.Store.Get(limited, bucket.PackPath(pack.Name), nil)
	if err != nil {
		return nil
	}
	defer result.Body.Close()
	file := spool.In(p.dir)
	for file.Size() < pack.Size && result.Meta.Size == pack.Size && err == nil {
		_, err = io.CopyN(file, result.Body, min(spool.BlockSize, pack.Size-file.Size()))
		limited.Reset()
	}
	if file.Size() < pack.Size {
		file.Close()
		return nil
	}
	return file
}

// packCopy is the temporary copy of one pack. It implements io.ReaderAt.
type packCopy struct {
	downloadOnce sync.Once

	mu        sync.Mutex
	file      *spool.Spool // nil until it is downloaded, if that failed, and once it is dropped
	isDropped bool
}

// keep makes file, which may be nil, the content of the copy.
func (c *packCopy) keep(file *spool.Spool) {
	c.mu.Lock()
	c.file = file
	isDropped := c.isDropped
	c.mu.Unlock()
	if isDropped {
		c.drop()
	}
}

func (c *packCopy) drop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.file != nil {
		c.file.Close()
	}
	c.file, c.isDropped = nil, true
}

// ReadAt implements io.ReaderAt.
func (c *packCopy) ReadAt(data []byte, offset int64) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.file == nil {
		return 0, fs.ErrClosed
	}
	return c.file.ReadAt(data, offset)
}

package lazy

import (
	"context"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// The replicas of a URL keep no content. They share a packcache.Dir, which is asked before the bucket.

var storedBuffers = sync.Pool{New: func() any { return new([]byte) }}

// readCached fills data with the verified bytes of a chunk, and reports whether the cache had them.
func (f *Fetcher) readCached(ctx context.Context, c *bucketformat.Chunk, data []byte) bool {
	return f.decodeCached(ctx, c, data, func() bool { return c.Verify(data) == nil })
}

// decodeCached fills data from the cache with what may be a chunk, and returns the result of verify. It is false if there is nothing.
func (f *Fetcher) decodeCached(ctx context.Context, c *bucketformat.Chunk, data []byte, verify func() bool) bool {
	if f.cache == nil || f.cacheReads.Acquire(ctx, 1) != nil {
		return false
	}
	defer f.cacheReads.Release(1)
	if c.Codec == bucketformat.Raw {
		return c.StoredSize == c.Size && f.cache.Read(c, data, verify)
	}
	compressor, err := f.decompressor()
	if err != nil || c.StoredSize > c.Size {
		return false
	}
	buffer := storedBuffers.Get().(*[]byte)
	defer storedBuffers.Put(buffer)
	*buffer = slices.Grow((*buffer)[:0], int(c.StoredSize))[:c.StoredSize]
	return f.cache.Read(c, *buffer, func() bool {
		plain, err := compressor.Decompress(slices.Clip(data), *buffer, c.Codec, c.Size)
		return err == nil && copy(data, plain) == len(data) && verify() // the copy is free if it is in place
	})
}

// seemsCached guesses whether a chunk can be read without a request.
func (f *Fetcher) seemsCached(w *replica.Whereabouts) bool {
	return f.cache != nil && w.Locations != nil && f.cache.Has(new(toLocatedChunk(w)))
}

// needsNoRequest reports whether a chunk is in the file, or seems to be in the cache.
func (f *Fetcher) needsNoRequest(w replica.Whereabouts) bool {
	return w.Chunk.IsLocal() || f.seemsCached(&w)
}

// cachedSource is the chunkSource of a Fetcher with a cache. It implements payload.CachingUpstream.
type cachedSource struct{ chunkSource }

// Retain implements payload.CachingUpstream. It remembers the chunk's location, since a pack outlasts a forget.
func (s cachedSource) Retain(ctx context.Context, c *catalog.Chunk) (read func(context.Context, []byte) error, isCached bool) {
	w := replica.Whereabouts{Chunk: *c}
	if found, err := s.f.lookUpLocations(ctx, []replica.ChunkRef{{Chunk: c.ID, Size: c.Size}}); err == nil && found[0].Locations != nil {
		run := found[0].Locations
		entry, _ := run.Find(c.ID)
		w.Locations = &replica.PackLocations{Pack: run.Pack, Size: run.Size, Chunks: []replica.PackEntry{entry}}
	}
	return func(ctx context.Context, data []byte) error { return s.readFrom(ctx, &w.Chunk, w.Locations, data) }, s.f.seemsCached(&w)
}

// SeemsCached implements payload.CachingUpstream.
func (s cachedSource) SeemsCached(ctx context.Context, c replica.ChunkRef) bool {
	found, err := s.f.lookUpLocations(ctx, []replica.ChunkRef{c})
	return err == nil && s.f.seemsCached(&found[0])
}

// ReadUnhashed implements payload.CachingUpstream.
func (s cachedSource) ReadUnhashed(ctx context.Context, c *catalog.Chunk, data []byte) bool {
	found, err := s.f.lookUpLocations(ctx, []replica.ChunkRef{{Chunk: c.ID, Size: c.Size}})
	if err != nil || found[0].Chunk.Digest != c.Digest || !s.f.seemsCached(&found[0]) {
		return false
	}
	s.f.epoch.reads.Add(1)
	return s.f.decodeCached(ctx, new(toLocatedChunk(&found[0])), data, func() bool { return true })
}

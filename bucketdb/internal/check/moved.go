package check

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// findMovedChunks searches the unreferenced packs for chunks whose known pack is gone, and updates their locations.
// A lost batch may have moved the chunks there, and each pack's footer lists its chunks.
func (c *checker) findMovedChunks(ctx context.Context, listed map[objectstore.Path]int64) error {
	if c.IsLogIntact {
		return nil
	}
	missing := make(map[digest.Digest]bucketformat.Chunk)
	for chunk := range c.State.AllChunks() {
		_, there := listed[bucket.PackPath(chunk.Pack)]
		n, inLog := chunk.Pack.EmbeddingBatch()
		if inLog {
			there = c.logSizes[n] > bucketformat.TombstoneSize || c.PacksFromBundles[n] != nil
		}
		if !there && !chunk.IsForgotten {
			missing[chunk.Digest] = chunk
		}
	}
	for _, path := range slices.Backward(slices.Sorted(maps.Keys(listed))) { // newest pack first
		name, isPack := bucket.ParsePackPath(path)
		if !isPack || len(missing) == 0 || c.State.Packs[name] > 0 {
			continue
		}
		data, err := c.readPack(ctx, bucketformat.PackRef{Name: name, Size: max(0, listed[path])})
		if err != nil && !errors.Is(err, damage.Err) && !errors.Is(err, objectstore.ErrArchived) {
			return err
		}
		entries, _ := bucketformat.DecodePack(data) // a damaged pack yields no entries
		for _, entry := range entries {
			chunk, wanted := missing[entry.Digest]
			if wanted {
				chunk.Pack, chunk.Offset, chunk.StoredSize, chunk.Codec = name, entry.Location.Offset, entry.Location.StoredSize, entry.Location.Codec
				c.State.Packs[name] = listed[path]
				c.State.SetChunk(chunk)
				delete(missing, entry.Digest)
			}
		}
	}
	return nil
}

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

// findMoved looks for the chunks whose pack is gone in the packs that the state does not name. A batch
// that is lost may have moved them there, and each pack has a list of its own.
func (c *checker) findMoved(ctx context.Context, listed map[objectstore.Path]int64) error {
	if c.Whole {
		return nil
	}
	missing := make(map[digest.Digest]bucketformat.Chunk)
	for chunk := range c.State.AllChunks() {
		_, there := listed[bucket.PackPath(chunk.Pack)]
		n, inLog := chunk.Pack.LogNumber()
		if inLog {
			there = c.log[n] > bucketformat.TombstoneSize || c.Bundled[n] != nil
		}
		if !there && !chunk.Forgotten {
			missing[chunk.Digest] = chunk
		}
	}
	for _, path := range slices.Backward(slices.Sorted(maps.Keys(listed))) { // the newest first
		name, isPack := bucket.PackName(path)
		if !isPack || len(missing) == 0 || c.State.Packs[name] > 0 {
			continue
		}
		data, err := c.readPack(ctx, bucketformat.PackRef{Name: name, Size: max(0, listed[path])})
		if err != nil && !errors.Is(err, damage.Err) && !errors.Is(err, objectstore.ErrArchived) {
			return err
		}
		entries, _ := bucketformat.DecodePack(data) // a damaged one is of no help
		for _, entry := range entries {
			chunk, wanted := missing[entry.Digest]
			if wanted {
				chunk.Pack, chunk.Offset, chunk.Stored, chunk.Codec = name, entry.Location.Offset, entry.Location.Stored, entry.Location.Codec
				c.State.Packs[name] = listed[path]
				c.State.SetChunk(chunk)
				delete(missing, entry.Digest)
			}
		}
	}
	return nil
}

package lazy

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// confirmInBucket checks that the bucket still has a chunk at the location that the file has recorded. It returns
// replica.ErrNotThere if not.
//
// Rule 13: no chunk is evicted without this check. The protocol deletes nothing that is needed, but people empty
// buckets and restore them from older copies (docs/design/decisions/bucket-log.md).
func confirmInBucket(ctx context.Context, b *bucket.Bucket, w replica.Whereabouts) error {
	there, err := packMatches(ctx, b, &w)
	if err == nil && !there || errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, damage.Err) {
		return fmt.Errorf("%w: %q in %s is missing or changed; see stardust fsck", replica.ErrNotThere, bucket.PackPath(w.Locations.Pack), b.Store)
	}
	return err
}

// packMatches reports whether the bucket's pack for a chunk matches the location that the file has recorded.
func packMatches(ctx context.Context, b *bucket.Bucket, w *replica.Whereabouts) (bool, error) {
	n, inLog := bucketformat.PackName(w.Locations.Pack).EmbeddingBatch()
	if !inLog {
		meta, err := objectstore.Head(ctx, b.Store, bucket.PackPath(w.Locations.Pack))
		return meta.Size == w.Locations.Size, err
	}
	// Unlike a pack's random name, a batch number can be reused, so read the batch and compare the chunk itself.
	l, err := b.Log.Get(ctx, n)
	if err != nil {
		return false, err
	}
	want, _ := w.Locations.Find(w.Chunk.ID)
	for i, c := range l.Rows.Chunks {
		if pack := l.Packs[l.Locations[i].Pack]; c.Digest == w.Chunk.Digest {
			return pack.Name.IsEmbedded() && pack.Size == w.Locations.Size && l.Locations[i].Offset == want.Offset, nil
		}
	}
	return false, nil
}

// VerifyInBucket downloads the bucket's copy of each chunk that the file holds, and compares it with its digest. It
// returns a damage error if one is missing or wrong. confirmInBucket sees only a pack's size, which is not enough for a
// full replica: that may be the only source from which a damaged pack can be repaired.
func VerifyInBucket(ctx context.Context, file *replica.DB, b *bucket.Bucket, head *batchlog.Batch, download DownloadFunc) error {
	s, err := b.LoadLocations(ctx, head, 0)
	if err != nil {
		return err
	}
	return eachPage(ctx, file, func(page []replica.Whereabouts) error {
		var held []bucketformat.Chunk
		for i := range page {
			own := &page[i].Chunk
			if c, found := s.Chunk(own.ID); found && c.Digest == own.Digest && own.IsLocal() {
				held = append(held, c)
			}
		}
		return download(ctx, bucket.PlanReads(held, s.Packs), func(c *bucketformat.Chunk, _, data []byte) error { return c.Verify(data) })
	})
}

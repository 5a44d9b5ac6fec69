package lazy

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// confirm implements replica.Confirm.
//
// Rule 13: no chunk is evicted without this. The protocol deletes nothing that is needed, but people
// empty buckets and restore them from older copies (docs/design/decisions/bucket-log.md).
func confirm(ctx context.Context, b *bucket.Bucket, w replica.Whereabouts) error {
	there, err := holds(ctx, b, &w)
	if err == nil && !there || errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, damage.Err) {
		return fmt.Errorf("%w: %q in %s is missing or changed; see stardust fsck", replica.ErrNotThere, bucket.PackPath(w.Locations.Pack), b.Store)
	}
	return err
}

// holds reports whether the pack of a chunk is what the file knows.
func holds(ctx context.Context, b *bucket.Bucket, w *replica.Whereabouts) (bool, error) {
	n, inLog := bucketformat.Name(w.Locations.Pack).LogNumber()
	if !inLog {
		meta, err := objectstore.Head(ctx, b.Store, bucket.PackPath(w.Locations.Pack))
		return meta.Size == w.Locations.Size, err
	}
	// Unlike the name of a pack, the number of a batch can be used again.
	l, err := b.Log.Get(ctx, n)
	if err != nil {
		return false, err
	}
	want, _ := w.Locations.Find(w.Chunk.ID)
	for i, c := range l.Rows.Chunks {
		if pack := l.Packs[l.Locations[i].Pack]; c.Digest == w.Chunk.Digest {
			return pack.Name.InLog() && pack.Size == w.Locations.Size && l.Locations[i].Offset == want.Offset, nil
		}
	}
	return false, nil
}

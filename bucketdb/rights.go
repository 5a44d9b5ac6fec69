package bucketdb

import (
	"context"
	"crypto/rand"

	"github.com/stardustdb/stardust/objectstore"
)

// mayCreate reports whether a new object can be written. Some stores check rights before
// conditions, and so deny a create-only write of an existing object to whoever may only create.
func mayCreate(ctx context.Context, store objectstore.Store) bool {
	path := objectstore.Path(probePrefix + rand.Text())
	if _, err := store.Put(ctx, path, objectstore.Bytes(nil), &objectstore.PutOptions{Mode: objectstore.Create}); err != nil {
		return false
	}
	_ = store.Delete(ctx, path) // or else gc does
	return true
}

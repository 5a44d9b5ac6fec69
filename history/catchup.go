package history

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/stardustdb/stardust"
)

// CatchUp returns once a live replica has all that its bucket had at the call. A write that ends
// without a commit, since it finds nothing to do, must look after this call. It changes nothing, and
// does nothing while the database is read-only or its writes are held.
//
// It returns the other errors of a commit. It is safe for concurrent use.
func CatchUp(ctx context.Context, db *stardust.DB) error {
	// The bucket decides even a commit that only has a condition.
	batch := db.Tree().WithContext(ctx).NewBatch(nil)
	_ = batch.RequireFree(rand.Text()) // the commit returns its error
	_, err := batch.Commit()
	refused, ok := errors.AsType[*stardust.Error](err)
	if ok && (refused.Code == stardust.CodeReadOnly || refused.Code == stardust.CodeWritesHeld) {
		return nil
	}
	return withoutEdit(err)
}

package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Place is a file or a bucket that the database pushes to or pulls from.
type Place struct {
	// Name is its URL or absolute path. If that was not recorded, it begins with "unnamed-".
	Name string `json:"name"`
	// Origin says that the database was cloned from there.
	Origin bool `json:"origin,omitempty"`
	// Revision is the last one shared with it, which [DB.Forget] keeps. It is zero if none is known.
	Revision int64 `json:"revision,omitempty"`
}

// Places returns the places that the file remembers. It asks none of them, and is safe for concurrent
// use. It returns StatusCanceled and StatusClosed.
func (db *DB) Places(ctx context.Context) (list []Place, err error) {
	err = db.view(ctx, catalog.Live, true, func(v *catalog.View) error {
		places, err := db.engine().Places(v)
		for _, p := range places {
			list = append(list, Place{Name: p.Name, Origin: p.Origin, Revision: p.Bookmark.Revision})
		}
		return err
	})
	return list, withOp("places", err)
}

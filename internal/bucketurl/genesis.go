package bucketurl

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
)

// GenesisName is the object that marks a database in a bucket; see docs/design/formats-bucket.md.
const GenesisName = "stardust.json"

// CheckDatabase returns bucketdb.ErrNoDatabase if a store has none.
func CheckDatabase(ctx context.Context, store objectstore.Store) error {
	_, err := objectstore.Head(ctx, store, GenesisName)
	return asNoDatabase(err)
}

func asNoDatabase(err error) error {
	if errors.Is(err, objectstore.ErrNotFound) {
		return bucketdb.ErrNoDatabase
	}
	return err
}

// BlameEndpoint returns err, unless that says that a store has no database and the real cause is a wrong endpoint.
// Through such an endpoint every object is missing, and only a listing reveals the mistake.
func BlameEndpoint(ctx context.Context, store objectstore.Store, err error) error {
	if !errors.Is(err, bucketdb.ErrNoDatabase) {
		return err
	}
	_, mistake := store.ListWithDelimiter(ctx, &objectstore.ListOptions{Prefix: GenesisName})
	if errors.Is(mistake, objectstore.ErrInvalidOption) {
		return mistake
	}
	return err
}

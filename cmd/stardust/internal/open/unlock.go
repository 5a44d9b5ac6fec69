package open

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
)

// unlock opens the database in a store if it is encrypted: with the key of a file that has
// it, so that nobody is asked, or with the keys that the flags name. db may be nil.
func (o *Opener) unlock(ctx context.Context, store objectstore.Store, db *stardust.DB) (objectstore.Store, error) {
	if db != nil && db.Encrypted() {
		unlocked, err := bucketdb.Encrypt(ctx, store, &stardust.Encryption{Like: db, Optional: true})
		if !isKeyError(err) {
			return unlocked, err
		}
		o.Keys.Asked = "" // it opened the file, and the bucket has another key
	}
	with, err := o.Encryption(ctx)
	if err != nil {
		return nil, err
	}
	return bucketdb.Encrypt(ctx, store, with)
}

// unlocking returns a function that unlocks a store.
func (o *Opener) unlocking(store objectstore.Store) bucketdb.StoreFunc {
	return func(ctx context.Context, db *stardust.DB) (objectstore.Store, error) { return o.unlock(ctx, store, db) }
}

// UnlockNew is unlock for a push, which may create the database.
func (o *Opener) UnlockNew(ctx context.Context, store objectstore.Store, db *stardust.DB) (objectstore.Store, error) {
	with, err := o.NewEncryption(ctx)
	if err != nil {
		return nil, err
	}
	if with == nil {
		return o.unlock(ctx, store, db)
	}
	unlocked, err := bucketdb.Encrypt(ctx, store, with)
	if isKeyError(err) { // it is there, and recipients alone open nothing
		return o.unlock(ctx, store, db)
	}
	return unlocked, err
}

// isKeyError reports whether an error means that data is encrypted and none of the
// given keys opens it.
func isKeyError(err error) bool {
	coded, ok := errors.AsType[*stardust.Error](err)
	return ok && (coded.Code == stardust.CodeKeyRequired || coded.Code == stardust.CodeWrongKey)
}

// CheckDatabase returns bucketdb.ErrNoDatabase if a store has none.
func CheckDatabase(ctx context.Context, store objectstore.Store) error {
	_, err := objectstore.Head(ctx, store, GenesisName)
	if errors.Is(err, objectstore.ErrNotFound) {
		return bucketdb.ErrNoDatabase
	}
	return err
}

// GenesisName is the object that marks a database in a bucket; see docs/design/formats-bucket.md.
const GenesisName = "stardust.json"

package bucketurl

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/objectstore"
)

// PushEmpty creates a database in a store, by pushing an empty temporary file there. That file has the keys in options.
// prepare returns the store for the push. problem may be nil. It returns the errors of [stardust.Open] and [bucketdb.Push].
func PushEmpty(ctx context.Context, options *stardust.Options, prepare bucketdb.StoreFunc, problem func(error)) error {
	dir, err := system.MkdirTemp("stardust-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	db, err := stardust.Open(filepath.Join(dir, "empty"), options)
	if err != nil {
		return err
	}
	store, err := prepare(ctx, db)
	if err == nil {
		_, err = bucketdb.Push(ctx, db, store, &bucketdb.PushOptions{Now: options.Now, Problem: problem})
	}
	return errors.Join(err, db.Close())
}

// create makes a database in a store that had none a moment ago, unless somebody else is first. It returns the keys with
// which to open the database that is there now.
func create(ctx context.Context, store objectstore.Store, cache *bucketdb.Cache, o *Options) (*stardust.Encryption, error) {
	keys := o.Database.Encryption
	if !(*core.Encryption)(keys).Required() {
		if err := cache.Observe(store); err != nil {
			return nil, err
		}
	}
	var sealed objectstore.Store
	prepare := func(ctx context.Context, empty *stardust.DB) (_ objectstore.Store, err error) {
		if !(*core.DB)(empty).Encrypted() {
			return store, nil
		}
		sealed, err = bucketdb.Encrypt(ctx, store, &stardust.Encryption{Like: (*core.DB)(empty)})
		return sealed, err
	}
	err := PushEmpty(ctx, &stardust.Options{Encryption: keys, Now: o.Database.Now}, prepare, o.Problem)
	if own, isEncrypted := sealed.(*bucketdb.EncryptedStore); err == nil && isEncrypted {
		return &stardust.Encryption{Like: own}, nil // recipients alone could not open it
	}
	// The loser of a race can fail in many ways, depending on how far the winner has come.
	_, isStoreFailure := errors.AsType[*objectstore.Error](err)
	if err != nil && (!isStoreFailure || errors.Is(err, bucketdb.ErrOtherDatabase)) && CheckDatabase(ctx, store) == nil {
		err = nil
	}
	return keys, err
}

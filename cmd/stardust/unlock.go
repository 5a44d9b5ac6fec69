package main

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
)

// unlock opens the database in a store if it is encrypted: with the key of a file that has
// it, so that nobody is asked, or with the keys that the flags name. db may be nil.
func (e *env) unlock(ctx context.Context, store objectstore.Store, db *stardust.DB) (objectstore.Store, error) {
	if db != nil && db.Encrypted() {
		unlocked, err := bucketdb.Encrypt(ctx, store, &stardust.Encryption{Like: db, Optional: true})
		if !isKeyError(err) {
			return unlocked, err
		}
		e.keys.asked = "" // it opened the file, and the bucket has another key
	}
	with, err := e.encryption(ctx)
	if err != nil {
		return nil, err
	}
	return bucketdb.Encrypt(ctx, store, with)
}

// unlockNew is unlock for a push, which may create the database.
func (e *env) unlockNew(ctx context.Context, store objectstore.Store, db *stardust.DB) (objectstore.Store, error) {
	with, err := e.newEncryption(ctx)
	if err != nil {
		return nil, err
	}
	if with == nil {
		return e.unlock(ctx, store, db)
	}
	unlocked, err := bucketdb.Encrypt(ctx, store, with)
	if isKeyError(err) { // it is there, and recipients alone open nothing
		return e.unlock(ctx, store, db)
	}
	return unlocked, err
}

// isKeyError reports whether an error means that data is encrypted and none of the
// given keys opens it.
func isKeyError(err error) bool {
	coded, ok := errors.AsType[*stardust.Error](err)
	return ok && (coded.Code == stardust.CodeKeyRequired || coded.Code == stardust.CodeWrongKey)
}

// checkDatabase returns bucketdb.ErrNoDatabase if a store has none.
func checkDatabase(ctx context.Context, store objectstore.Store) error {
	_, err := objectstore.Head(ctx, store, genesisName)
	if errors.Is(err, objectstore.ErrNotFound) {
		return bucketdb.ErrNoDatabase
	}
	return err
}

// genesisName is the object that marks a database in a bucket; see docs/formats-bucket.md.
const genesisName = "stardust.json"

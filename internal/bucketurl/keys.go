package bucketurl

import (
	"context"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/db/core"
)

// Keyring holds the keys of an encrypted database, in a file or a bucket.
type Keyring interface {
	Keys() ([]stardust.Key, error)
	AddPassphrase(passphrase, label string) (stardust.Key, error)
	AddRecipient(recipient string) (stardust.Key, error)
	RemoveKey(number int) error
}

// KeysOf returns the Keyring of the database in a store. ctx ends its calls.
func KeysOf(ctx context.Context, store *bucketdb.EncryptedStore) Keyring {
	return bucketKeys{ctx, store, func() error { return nil }}
}

// Keyring returns the keys in the bucket, which cannot be changed through a read-only database. ctx ends its calls.
func (db *DB) Keyring(ctx context.Context) Keyring {
	if db.Encrypted == nil {
		return db.DB // which has no keys, and says so
	}
	return bucketKeys{ctx, db.Encrypted, (*core.DB)(db.DB).CheckWritable}
}

// bucketKeys is the Keyring of a database in a bucket.
type bucketKeys struct {
	ctx           context.Context //nolint:containedctx // the methods of Keyring take none
	store         *bucketdb.EncryptedStore
	checkWritable func() error
}

func (b bucketKeys) Keys() ([]stardust.Key, error) { return b.store.Keys(b.ctx) }

func (b bucketKeys) AddPassphrase(passphrase, label string) (stardust.Key, error) {
	if err := b.checkWritable(); err != nil {
		return stardust.Key{}, err
	}
	return b.store.AddPassphrase(b.ctx, passphrase, label)
}

func (b bucketKeys) AddRecipient(recipient string) (stardust.Key, error) {
	if err := b.checkWritable(); err != nil {
		return stardust.Key{}, err
	}
	return b.store.AddRecipient(b.ctx, recipient)
}

func (b bucketKeys) RemoveKey(number int) error {
	if err := b.checkWritable(); err != nil {
		return err
	}
	return b.store.RemoveKey(b.ctx, number)
}

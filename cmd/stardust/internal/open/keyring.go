package open

import (
	"context"
	"sync/atomic"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
)

// Keyring holds the keys of an encrypted database, in a file or a bucket.
type Keyring interface {
	Keys() ([]stardust.Key, error)
	AddPassphrase(passphrase, label string) (stardust.Key, error)
	AddRecipient(recipient string) (stardust.Key, error)
	RemoveKey(number int) error
}

// KeyInUse returns a function that tells which key opened the first database from now on.
func (o *Opener) KeyInUse() func() int {
	var first atomic.Int64
	o.Keys.opened = func(number int) { first.CompareAndSwap(0, int64(number)) }
	return func() int { return int(first.Load()) }
}

// WithKeyring calls fn with the keys of a database, nil for one that is not encrypted.
func (o *Opener) WithKeyring(ctx context.Context, text string, write bool, fn func(Keyring) error) error {
	at, err := FindRemote(text)
	if err != nil {
		return err
	}
	if at.File != "" {
		use := func(s *Session) error {
			if !s.DB.Encrypted() {
				return fn(nil)
			}
			return fn(s.DB)
		}
		if write && o.Upstream != "" {
			o.Notice("the bucket's keys follow with the next push, or the next write with --upstream")
		}
		if write {
			return o.WriteAlone(ctx, text, false, use)
		}
		return o.Read(ctx, text, nil, use)
	}
	return at.InStore(ctx, o, write, func(store objectstore.Store) error {
		with, err := o.Encryption(ctx)
		if err != nil {
			return err
		}
		if unlocked, err := bucketdb.Encrypt(ctx, store, with); err != nil {
			return err
		} else if encrypted, ok := unlocked.(*bucketdb.EncryptedStore); ok {
			return fn(bucketKeys{ctx, encrypted})
		}
		if err := CheckDatabase(ctx, store); err != nil {
			return err
		}
		return fn(nil)
	})
}

// bucketKeys are those of a bucket, for one command.
type bucketKeys struct {
	ctx   context.Context //nolint:containedctx // it is the command's, and so is this
	store *bucketdb.EncryptedStore
}

func (b bucketKeys) Keys() ([]stardust.Key, error) { return b.store.Keys(b.ctx) }

func (b bucketKeys) AddPassphrase(passphrase, label string) (stardust.Key, error) {
	return b.store.AddPassphrase(b.ctx, passphrase, label)
}

func (b bucketKeys) AddRecipient(recipient string) (stardust.Key, error) {
	return b.store.AddRecipient(b.ctx, recipient)
}

func (b bucketKeys) RemoveKey(number int) error { return b.store.RemoveKey(b.ctx, number) }

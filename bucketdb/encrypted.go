package bucketdb

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/crypt"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/seal"
	"github.com/stardustdb/stardust/objectstore"
)

// EncryptedStore is a store with an encrypted database, or with room for one. The
// functions of this package take it like any store. Anyone without a key, such as the
// store's owner, can neither read nor change the data, but can see the number, sizes
// and ages of the objects. It may be used concurrently, and needs no closing.
type EncryptedStore struct {
	store   objectstore.Store
	genesis batch.Genesis // as stored, or as it will be once the database is created
	key     seal.Key
	slots   []seal.Slot // the slots that unlocked the key, or will
	fresh   bool        // it had not begun
	objects *crypt.Store
}

// Encrypt wraps store for an encrypted database. The keys in with open an existing
// database or encrypt a new one. If with.Optional is set, Encrypt returns store itself
// when the database is unencrypted or does not exist yet.
//
// An encrypted file does not need Encrypt: its database in a bucket has the file's
// keys.
//
// It returns StatusInvalidArgument with [stardust.CodeKeyRequired],
// [stardust.CodeWrongKey] or [stardust.CodeNotEncrypted], and ErrDamaged.
func Encrypt(ctx context.Context, store objectstore.Store, with *stardust.Encryption) (objectstore.Store, error) {
	if _, ok := store.(*EncryptedStore); ok {
		return store, nil
	}
	g, err := readGenesis(ctx, store)
	switch {
	case errors.Is(err, ErrNoDatabase):
		s, err := with.NewSealing()
		if s == nil || err != nil {
			return store, err
		}
		_, _ = rand.Read(g.Identity[:]) // it never fails
		g.Key = s.Key.Name(g.Identity)
		return &EncryptedStore{store, g, s.Key, s.Slots, true, crypt.New(store, s.Key.Objects(g.Identity))}, nil
	case err != nil:
		return nil, advise(err, pullRights)
	case !g.Encrypted() && with.Required():
		return nil, &stardust.Error{
			Status: stardust.StatusInvalidArgument, Code: stardust.CodeNotEncrypted,
			Message: fmt.Sprintf("the database in %s is not encrypted, but an encrypted one was expected", store),
		}
	case !g.Encrypted():
		return store, nil
	}
	s, err := unlock(ctx, store, g, with)
	if err != nil {
		return nil, advise(err, pullRights)
	}
	return s, nil
}

// unlock opens the encrypted database in a store.
func unlock(ctx context.Context, store objectstore.Store, g batch.Genesis, with *stardust.Encryption) (*EncryptedStore, error) {
	s := &EncryptedStore{store: store, genesis: g}
	var like *container.Sealing
	if with != nil && with.Like != nil {
		like = with.Like.Sealing()
	}
	var err error
	if like != nil {
		s.slots = like.Slots // no need to read others: the key itself is known
	} else if s.slots, err = s.readKeys(ctx); err != nil {
		return nil, err
	}
	if s.key, err = with.Unseal(store.String(), s.slots); err != nil {
		return nil, err
	}
	if s.key.Name(g.Identity) != g.Key {
		return nil, wrongKey(store)
	}
	s.objects = crypt.New(store, s.key.Objects(g.Identity))
	return s, nil
}

func wrongKey(store objectstore.Store) error {
	return &stardust.Error{
		Status: stardust.StatusInvalidArgument, Code: stardust.CodeWrongKey,
		Message: fmt.Sprintf("the database in %s uses a different key; give its passphrase or identity", store),
	}
}

// withKeysOf is Encrypt with the keys of an open file, if the file is encrypted. It
// returns ErrEncrypted when the database in the store is not, unless plain allows that.
func withKeysOf(ctx context.Context, store objectstore.Store, db *stardust.DB, plain bool) (objectstore.Store, error) {
	if !db.Encrypted() {
		return store, nil
	}
	encrypted, err := Encrypt(ctx, store, &stardust.Encryption{Like: db, Optional: plain})
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Code == stardust.CodeNotEncrypted {
		return nil, ErrEncrypted
	}
	return encrypted, err
}

// Sealing returns the database's key and key slots, for copies that should share them.
// It is for use within this module.
func (s *EncryptedStore) Sealing() *container.Sealing {
	return &container.Sealing{Key: s.key, Slots: s.slots[:min(len(s.slots), seal.MaxSlots)]}
}

// String implements objectstore.Store.
func (s *EncryptedStore) String() string { return s.store.String() }

// getGenesis returns the genesis object as if the database were unencrypted, which is
// how it appears to users of this store.
func (s *EncryptedStore) getGenesis(ctx context.Context) (*objectstore.GetResult, error) {
	data, meta, err := objectstore.ReadAll(ctx, s.store, genesisPath)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(data, s.genesis.Encode()) {
		return nil, s.failed(objectstore.OpGet, genesisPath, fmt.Errorf("%w: another database has since been created here; open it with its own key", ErrOtherDatabase))
	}
	data = batch.Genesis{Identity: s.genesis.Identity}.Encode()
	meta.Size = int64(len(data))
	return &objectstore.GetResult{Meta: meta, End: meta.Size, Body: io.NopCloser(bytes.NewReader(data))}, nil
}

// putGenesis creates the database. Its key slots are written first.
func (s *EncryptedStore) putGenesis(ctx context.Context, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if s.fresh {
		if err := s.writeKeys(ctx); err != nil {
			return nil, err
		}
	}
	return s.store.Put(ctx, genesisPath, objectstore.Bytes(s.genesis.Encode()), options)
}

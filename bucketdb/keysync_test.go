package bucketdb

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore"
)

// keyedFile returns an encrypted file that was pushed to a new store, and its key number 1.
func keyedFile(t *testing.T) (*stardust.DB, objectstore.Store, *stardust.Encryption) {
	t.Helper()
	first, store := newIdentity(t), newStore()
	db := openEncrypted(t, filepath.Join(need.FastDir(t), "db"), first)
	mustPush(t, db, store)
	return db, store, first
}

func keyedClone(t *testing.T, store objectstore.Store, with *stardust.Encryption) *stardust.DB {
	t.Helper()
	path := filepath.Join(need.FastDir(t), "clone")
	if _, err := Clone(t.Context(), mustEncrypt(t, store, with), path, nil); err != nil {
		t.Fatal(err)
	}
	return openEncrypted(t, path, with)
}

func addIdentity(t *testing.T, db *stardust.DB) *stardust.Encryption {
	t.Helper()
	identity, err := age.GenerateX25519Identity()
	if err == nil {
		_, err = db.AddRecipient(identity.Recipient().String())
	}
	if err != nil {
		t.Fatal(err)
	}
	return &stardust.Encryption{Identities: []string{identity.String()}}
}

func mustOpenWith(t *testing.T, store objectstore.Store, want bool, keys ...*stardust.Encryption) {
	t.Helper()
	for i, with := range keys {
		if _, err := Encrypt(t.Context(), store, with); (err == nil) != want {
			t.Errorf("key %d of those given: %v; should open: %v", i, err, want)
		}
	}
}

// problemsOfPush returns what a push that succeeds reports.
func problemsOfPush(t *testing.T, db *stardust.DB, store objectstore.Store) (told string) {
	t.Helper()
	if _, err := Push(t.Context(), db, store, &PushOptions{Problem: func(err error) { told += err.Error() }}); err != nil {
		t.Fatal(err)
	}
	return told
}

func TestChangesOfKeysReachTheBucketAndSpareThoseOfOthers(t *testing.T) {
	db, store, first := keyedFile(t)
	other, idle := keyedClone(t, store, first), keyedClone(t, store, first)
	theirs := addIdentity(t, other)
	mustPush(t, other, store)
	second := addIdentity(t, db)
	if err := db.RemoveKey(1); err != nil {
		t.Fatal(err)
	}
	if told := problemsOfPush(t, db, store) + problemsOfPush(t, other, store); told != "" {
		t.Error(told)
	}
	_, err := Push(t.Context(), idle, store, nil)
	mustHaveCode(t, "a push from a file that has only the removed key", err, stardust.CodeWrongKey)
	mustOpenWith(t, store, true, second, theirs)
	mustOpenWith(t, store, false, first)
}

func TestAReaderPushesKeysThatAWriterChangedMeanwhile(t *testing.T) {
	first, store, path := newIdentity(t), newStore(), filepath.Join(need.FastDir(t), "db")
	writer := openEncrypted(t, path, first)
	reader, err := stardust.Open(path, &stardust.Options{ReadOnly: true, Encryption: first})
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	mustPush(t, reader, store)
	second := addIdentity(t, writer)
	if err := writer.RemoveKey(1); err != nil {
		t.Fatal(err)
	}
	mustPush(t, reader, store)
	mustOpenWith(t, store, true, second)
	mustOpenWith(t, store, false, first)
}

func TestAKeyThatWasRemovedInTheBucketStaysOut(t *testing.T) {
	db, store, first := keyedFile(t)
	second := addIdentity(t, db)
	mustPush(t, db, store)
	if err := mustEncrypt(t, store, first).RemoveKey(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	mustPush(t, db, store)
	mustOpenWith(t, store, false, second)
}

func TestAPushPutsLostKeysBack(t *testing.T) {
	db, store, first := keyedFile(t)
	for _, path := range pathsUnder(t, store, bucket.KeyPrefix) {
		if err := store.Delete(t.Context(), path); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Push(t.Context(), db, deniesKeys{store}, nil); err == nil {
		t.Error("a push succeeded that left the bucket without keys")
	}
	if told := problemsOfPush(t, db, store); !strings.Contains(told, "missing") {
		t.Errorf("it said %q", told)
	}
	mustOpenWith(t, store, true, first)
}

// deniesKeys may not write under keys/.
type deniesKeys struct{ objectstore.Store }

func (s deniesKeys) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if strings.HasPrefix(string(path), bucket.KeyPrefix) {
		return nil, objectstore.ErrPermissionDenied
	}
	return s.Store.Put(ctx, path, body, options)
}

func TestAWriterThatMayNotDeleteIsToldWhichKeyStays(t *testing.T) {
	db, store, first := keyedFile(t)
	second := addIdentity(t, db)
	if err := db.RemoveKey(1); err != nil {
		t.Fatal(err)
	}
	if told := problemsOfPush(t, db, rightsFirst{appendOnly(store)}); !strings.Contains(told, "still opens") || !strings.Contains(told, "key 1") {
		t.Errorf("it said %q", told)
	}
	mustOpenWith(t, store, true, first, second)
	mustPush(t, db, store)
	mustOpenWith(t, store, false, first)
}

// rightsFirst denies a create-only write of an object that exists.
type rightsFirst struct{ objectstore.Store }

func (s rightsFirst) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	result, err := s.Store.Put(ctx, path, body, options)
	if errors.Is(err, objectstore.ErrAlreadyExists) {
		err = objectstore.ErrPermissionDenied
	}
	return result, err
}

func TestAStoreMayCheckRightsBeforeConditions(t *testing.T) {
	store, db := rightsFirst{newStore()}, newDB(t)
	mustPush(t, db, store)
	one, other := openLive(t, store, nil), openLive(t, store, nil)
	put(t, one.DB, "one", []byte("1"))
	put(t, other.DB, "other", []byte("2")) // whose batch's number is taken
	mustEqual(t, other.DB, mustClone(t, store))
}

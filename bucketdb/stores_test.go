package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/store/prefix"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/azuretest"
	"github.com/stardustdb/stardust/internal/testing/gcstest"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/azure"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/gcs"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// TestEveryStoreHoldsADatabase pushes from two replicas at once to each kind of store,
// including real servers, and clones the result. It then repeats this with an encrypted
// database in a second location.
func TestEveryStoreHoldsADatabase(t *testing.T) {
	for name, open := range map[string]func(t *testing.T) (objectstore.Store, error){
		"file": func(t *testing.T) (objectstore.Store, error) {
			store, err := file.Open(need.FastDir(t), nil)
			if err == nil {
				t.Cleanup(func() { _ = store.Close() })
			}
			return store, err
		},
		"s3": func(t *testing.T) (objectstore.Store, error) {
			server := s3test.Start(t, nil)
			return s3.New(t.Context(), s3.Options{
				Bucket: server.Bucket(t, "bucket"), Endpoint: server.Endpoint,
				AccessKeyID: s3test.AccessKey, SecretAccessKey: s3test.SecretKey,
			})
		},
		"minio": func(t *testing.T) (objectstore.Store, error) {
			server := s3test.StartMinIO(t)
			return s3.New(t.Context(), s3.Options{
				Bucket: server.Bucket(t, "bucket"), Endpoint: server.Endpoint,
				AccessKeyID: s3test.AccessKey, SecretAccessKey: s3test.SecretKey,
			})
		},
		"seaweedfs": func(t *testing.T) (objectstore.Store, error) {
			need.BeforeRelease(t) // who loses a race there waits for up to half a minute
			server := s3test.StartSeaweedFS(t)
			return s3.New(t.Context(), s3.Options{
				Bucket: server.Bucket(t, "bucket"), Endpoint: server.Endpoint,
				AccessKeyID: s3test.AccessKey, SecretAccessKey: s3test.SecretKey,
			})
		},
		"gcs": func(t *testing.T) (objectstore.Store, error) {
			server := gcstest.Start(t)
			return gcs.New(t.Context(), gcs.Options{Bucket: server.Bucket(t, "bucket"), Endpoint: server.Endpoint, Anonymous: true})
		},
		"azure": func(t *testing.T) (objectstore.Store, error) {
			server := azuretest.Start(t)
			return azure.New(azure.Options{
				Container: server.Container(t, "container"), Account: azuretest.Account, Key: azuretest.Key, Endpoint: server.Endpoint,
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			plain, err := open(t)
			if err != nil {
				t.Fatal(err)
			}
			store := prefix.New(retry.New(plain, &retry.Options{MaxRetries: 3}), "some/prefix")
			db := newDB(t)
			fill(t, db)
			mustPush(t, db, store)
			other := mustClone(t, store)
			mustEqual(t, db, other)
			put(t, db, "one", noise.Bytes(3, 400<<10))
			put(t, other, "other", noise.Bytes(4, 400<<10))
			errs := make(chan error, 2)
			go func() { _, err := Push(context.Background(), db, store, small()); errs <- err }()
			go func() { _, err := Push(context.Background(), other, store, small()); errs <- err }()
			var won int
			for range 2 {
				switch err := <-errs; {
				case err == nil:
					won++
				case !errors.Is(err, ErrBehind) && !errors.Is(err, ErrDiverged):
					t.Error(err)
				}
			}
			winner := mustClone(t, store)
			_, asDB := Push(t.Context(), db, store, nil)
			_, asOther := Push(t.Context(), other, store, nil)
			switch {
			case won != 1 || (asDB == nil) == (asOther == nil):
				t.Errorf("%d of two that pushed at once succeeded; again: %v, %v", won, asDB, asOther)
			case asDB == nil:
				mustEqual(t, db, winner)
			default:
				mustEqual(t, other, winner)
			}
			second, path := mustEncrypt(t, prefix.New(store, "another"), newIdentity(t)), filepath.Join(need.FastDir(t), "clone")
			mustPush(t, db, second)
			if _, err := Clone(t.Context(), second, path, &PullOptions{Plain: true}); err != nil {
				t.Fatal(err)
			}
			mustEqual(t, db, openDB(t, path))
		})
	}
}

// appendOnly returns a view of a store that may only read, list and create.
func appendOnly(store objectstore.Store) objectstore.Store {
	allowed := []string{storeop.Get, storeop.Head, storeop.List, storeop.Put}
	return createOnly{storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, _ objectstore.Path) storetest.Fault {
		if slices.Contains(allowed, op) {
			return storetest.Fault{}
		}
		return storetest.Fault{Before: objectstore.ErrPermissionDenied}
	}})}
}

// createOnly denies every Put that could overwrite an object.
type createOnly struct{ objectstore.Store }

func (s createOnly) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if options == nil || options.Mode != objectstore.Create {
		return nil, objectstore.ErrPermissionDenied
	}
	return s.Store.Put(ctx, path, body, options)
}

func TestAppendOnlyCredentialsSufficeForWriters(t *testing.T) {
	store, db := appendOnly(newStore()), newDB(t)
	put(t, db, "pushed", []byte("content"))
	mustPush(t, db, store)
	writer := openLive(t, store, &LiveOptions{bundleSizes: fewBatches(), Problem: func(err error) { t.Error(err) }})
	for i := range 24 {
		put(t, writer.DB, "live", fmt.Appendf(nil, "version %d", i))
	}
	if _, err := writer.live.pollOnce(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, prefix := range []string{bucket.PackPrefix, batchlog.BundlePrefix} {
		if len(pathsUnder(t, store, prefix)) == 0 {
			t.Errorf("nothing was written under %s", prefix)
		}
	}
	mustEqual(t, writer.DB, mustClone(t, store))
}

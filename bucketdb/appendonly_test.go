package bucketdb

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// appendOnly returns a view of a store that may only read, list and create.
func appendOnly(store objectstore.Store) objectstore.Store {
	allowed := []string{objectstore.OpGet, objectstore.OpHead, objectstore.OpList, objectstore.OpPut}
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
	writer := openLive(t, store, &LiveOptions{sizes: fewBatches(), Problem: func(err error) { t.Error(err) }})
	for i := range 24 {
		put(t, writer.DB, "live", fmt.Appendf(nil, "version %d", i))
	}
	if _, err := writer.live.look(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, prefix := range []string{bucket.PackPrefix, batchlog.BundlePrefix} {
		if len(pathsUnder(t, store, prefix)) == 0 {
			t.Errorf("nothing was written under %s", prefix)
		}
	}
	mustEqual(t, writer.DB, mustClone(t, store))
}

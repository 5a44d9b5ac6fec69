package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// ruled is a bucket with a retention rule and an archive class, under a clock that the test moves.
type ruled struct {
	objectstore.Store
	now      time.Time
	period   time.Duration // for which an object can be neither overwritten nor deleted
	refusal  error         // of such a request
	archived func(objectstore.Path) bool
	reads    atomic.Int64 // of packs
}

const day = 24 * time.Hour

func newRuled(period time.Duration, refusal error) *ruled {
	r := &ruled{now: time.Unix(1_700_000_000, 0), period: period, refusal: refusal}
	r.Store = memory.New(&memory.Options{Now: func() time.Time { return r.now }})
	return r
}

func (r *ruled) locked(ctx context.Context, path objectstore.Path) bool {
	meta, err := objectstore.Head(ctx, r.Store, path)
	return err == nil && r.now.Sub(meta.LastModified) < r.period
}

func (r *ruled) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, o *objectstore.PutOptions) (*objectstore.PutResult, error) {
	// The drivers report a lock in the way of a create-only write as ErrAlreadyExists.
	if r.locked(ctx, path) && (o == nil || !errors.Is(r.refusal, objectstore.ErrLocked)) {
		return nil, r.refusal
	}
	return r.Store.Put(ctx, path, body, o)
}

func (r *ruled) Delete(ctx context.Context, path objectstore.Path) error {
	if r.locked(ctx, path) {
		return r.refusal
	}
	return r.Store.Delete(ctx, path)
}

func (r *ruled) Get(ctx context.Context, path objectstore.Path, o *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if _, isPack := bucket.PackName(path); isPack && (o == nil || !o.Head) {
		r.reads.Add(1)
		if r.archived != nil && r.archived(path) {
			return nil, objectstore.ErrArchived
		}
	}
	return r.Store.Get(ctx, path, o)
}

func bytesIn(t *testing.T, store objectstore.Store, prefix string) (size int64) {
	t.Helper()
	for meta, err := range store.List(t.Context(), &objectstore.ListOptions{Prefix: prefix}) {
		if err != nil {
			t.Fatal(err)
		}
		size += meta.Size
	}
	return size
}

// TestNightsInABucketWithARetentionRule rewrites a file each night, and keeps only its last version.
func TestNightsInABucketWithARetentionRule(t *testing.T) {
	const size, period, nights = 100_000, 3, 12
	for name, test := range map[string]struct {
		refusal error
		grace   time.Duration
	}{
		"a lock, and the usual grace":      {objectstore.ErrLocked, 0},
		"a lock, and a longer grace":       {objectstore.ErrLocked, (period + 1) * day},
		"a plain denial, and a long grace": {objectstore.ErrPermissionDenied, (period + 1) * day},
	} {
		store, db := newRuled(period*day, test.refusal), newDB(t)
		var report *GCReport
		for night := range nights {
			put(t, db, "a", noise.Bytes(uint64(night), size))
			forget(t, db, 1)
			_, err := Push(t.Context(), db, store, nil)
			if err == nil {
				report, err = GC(t.Context(), store, &GCOptions{Grace: test.grace, Repack: RepackNone})
			}
			if err != nil {
				t.Fatalf("%s, night %d: %v", name, night, err)
			}
			store.now = store.now.Add(day)
		}
		if stored := bytesIn(t, store, bucket.PackPrefix); stored > (period+4)*size {
			t.Errorf("%s: the packs have %d bytes", name, stored)
		}
		if report.Packs == 0 || report.Locked == 0 || (report.Stay == 0) != (test.grace > 0) {
			t.Errorf("%s: the last gc: %+v", name, report)
		}
		mustBeReplica(t, db, mustClone(t, store))
	}
}

// withWaste pushes three packs, and forgets all of the first, half of the second, and a little of
// the third. That little is a secret.
func withWaste(t *testing.T, store objectstore.Store, thin int) (db *stardust.DB, secret []byte) {
	t.Helper()
	db, secret = newDB(t), noise.Bytes(9, 100)
	for i, goes := range [][]byte{noise.Bytes(1, 50_000), noise.Bytes(2, thin), secret} {
		put(t, db, "goes", goes)
		if i > 0 {
			put(t, db, fmt.Sprint("stays", i), noise.Bytes(uint64(10+i), 50_000))
		}
		mustPush(t, db, store)
	}
	put(t, db, "goes", nil)
	forget(t, db, 1)
	mustPush(t, db, store)
	return db, secret
}

func hasBytes(t *testing.T, store objectstore.Store, data []byte) bool {
	t.Helper()
	for _, object := range objectsOf(t, store, "") {
		if bytes.Contains(object, data) {
			return true
		}
	}
	return false
}

func TestGCErasesAllWasteOnRequest(t *testing.T) {
	store := memory.New(nil)
	db, secret := withWaste(t, store, 200)
	collectAll(t, store)
	if !hasBytes(t, store, secret) {
		t.Fatal("the usual gc rewrote a pack with hardly any waste")
	}
	if report, err := GC(t.Context(), store, &GCOptions{Grace: -1, Repack: RepackAll}); err != nil || hasBytes(t, store, secret) {
		t.Errorf("the secret is still there: %+v, %v", report, err)
	}
	mustBeReplica(t, db, mustClone(t, store))
}

func TestGCCanLeavePacksUnread(t *testing.T) {
	store := newRuled(0, nil)
	db, _ := withWaste(t, store, 50_000)
	report, err := GC(t.Context(), store, &GCOptions{Grace: -1, Repack: RepackNone})
	if err != nil || report.Packs != 1 || report.Batches == 0 || store.reads.Load() != 0 {
		t.Errorf("it read %d packs: %+v, %v", store.reads.Load(), report, err)
	}
	mustBeReplica(t, db, mustClone(t, store))
}

func TestGCFreesWhatItMayBesideArchivedPacks(t *testing.T) {
	store := newRuled(0, nil)
	db, secret := withWaste(t, store, 50_000)
	var thin objectstore.Path
	for path, data := range objectsOf(t, store, bucket.PackPrefix) {
		if len(data) > 100_000 {
			thin = path
		}
	}
	store.archived = func(path objectstore.Path) bool { return path == thin }
	var told error
	report, err := GC(t.Context(), store, &GCOptions{Grace: -1, Repack: RepackAll, Problem: func(err error) { told = err }})
	if err != nil || report.Packs != 2 || !errors.Is(told, objectstore.ErrArchived) {
		t.Errorf("%+v, %v; it told %v", report, err, told)
	}
	store.archived = nil
	if hasBytes(t, store, secret) {
		t.Error("the pack that could be read was not rewritten")
	}
	mustBeReplica(t, db, mustClone(t, store))
}

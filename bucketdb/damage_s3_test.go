package bucketdb

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/prefix"
	"github.com/stardustdb/stardust/objectstore/retry"
	"github.com/stardustdb/stardust/objectstore/s3"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// realBucket is the bucket of TestDamageOnS3 while that runs.
var realBucket objectstore.Store

// storeFor is newStore, but returns a place on a real server within TestDamageOnS3.
func storeFor(t *testing.T) objectstore.Store {
	if strings.HasPrefix(t.Name(), "TestDamageOnS3/") {
		return prefix.New(realBucket, objectstore.Path(rand.Text()))
	}
	return newStore()
}

// TestDamageOnS3 repeats the tests of damage on MinIO. Its errors differ from those of memory, and
// from each other, since each has the id of its request.
func TestDamageOnS3(t *testing.T) {
	need.NoRace(t)
	server := s3test.StartMinIO(t)
	store, err := s3.New(t.Context(), s3.Options{
		Bucket: server.Bucket(t, "bucket"), Endpoint: server.Endpoint, AccessKeyID: s3test.AccessKey, SecretAccessKey: s3test.SecretKey,
	})
	must(t, err)
	realBucket = retry.New(store, nil) // MinIO closes a connection on which it has refused a write
	for name, test := range map[string]func(*testing.T){
		"repair":       TestAFileRepairsWhatTheBucketHasLost,
		"behind":       TestAFileThatIsBehindCannotStandForTheLog,
		"check":        TestCheckFindsWhateverIsWrong,
		"salvage":      TestSalvageTakesWhatIsLeft,
		"first object": TestRepairRestoresTheFirstObject,
		"lost base":    TestTheSpareAndTheBatchesAfterItStandForALostBase,
		"lost end":     TestALogThatLostItsEndIsNoticedUntilItIsPushedAgain,
		"push and gc":  TestAPushOrGCThatSucceedsCanBeRestored,
		"cache":        TestCommitsThatOnlyTheCacheHasAreSentAgain,
		"lost purge":   TestALostPurgeIsListedAndNotRepeated,
		"gap":          TestAJobEndsAtAGapInTheLog,
	} {
		t.Run(name, test)
	}
}

// withinRequests returns a store that fails the test, and every call, after some requests.
func withinRequests(t *testing.T, store objectstore.Store, limit int64, script func(string, objectstore.Path) storetest.Fault) objectstore.Store {
	var requests atomic.Int64
	return storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if requests.Add(1) > limit {
			t.Errorf("more than %d requests", limit)
			return storetest.Fault{Before: context.Canceled}
		}
		if script == nil {
			return storetest.Fault{}
		}
		return script(op, path)
	}})
}

func TestAJobEndsAtAGapInTheLog(t *testing.T) {
	db, store := nights(t, false)
	live := openLive(t, withinRequests(t, store, 200, nil), nil)
	remove(t, store, batchlog.Path(2))
	put(t, db, "tonight", []byte("is stored all the same"))
	_, errPush := Push(t.Context(), db, withinRequests(t, store, 100, nil), nil)
	for job, err := range map[string]error{"push": errPush, "audit": live.Audit(t.Context())} {
		if !errors.Is(err, ErrDamaged) || damage.Object(err) != string(batchlog.Path(2)) {
			t.Errorf("%s: %v", job, err)
		}
	}
	if len(pathsUnder(t, store, batchlog.Prefix)) != 6 {
		t.Error("the push stored nothing")
	}
}

func TestDamageIsToldByItsObjectAndNotItsText(t *testing.T) {
	for want, object := range map[int]func(attempt int) objectstore.Path{
		2:  func(int) objectstore.Path { return "same" },
		11: func(attempt int) objectstore.Path { return objectstore.Path(fmt.Sprint(attempt)) },
	} {
		attempts := 0
		err := bucket.New(newStore(), [16]byte{}).BesideGC(func() error {
			attempts++
			if attempts > 100 {
				return nil
			}
			return damage.Objectf("%q is missing, says request %d", object(attempts), attempts)
		})
		if !errors.Is(err, ErrDamaged) || attempts != want {
			t.Errorf("%d attempts, want %d: %v", attempts, want, err)
		}
	}
}

// A cache in front of a bucket may go on saying that an object is missing, which a listing shows.
func TestAJobEndsAtAStoreThatContradictsItself(t *testing.T) {
	db, store := nights(t, false)
	stale := func() objectstore.Store {
		return withinRequests(t, store, 500, func(op string, path objectstore.Path) storetest.Fault {
			if op != objectstore.OpPut && path == batchlog.Path(6) {
				return storetest.Fault{Before: objectstore.ErrNotFound}
			}
			return storetest.Fault{}
		})
	}
	_, errPush := Push(t.Context(), db, stale(), nil)
	_, errPull := Pull(t.Context(), newDB(t), stale(), nil)
	_, errGC := GC(t.Context(), stale(), nil)
	for job, err := range map[string]error{"push": errPush, "pull": errPull, "gc": errGC} {
		if err == nil || !strings.Contains(err.Error(), string(batchlog.Path(6))) {
			t.Errorf("%s: %v", job, err)
		}
	}
}

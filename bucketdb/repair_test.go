package bucketdb

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/store/prefix"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// TestCheckComparesBundlesWithTheLog checks that Check names a bundle that is damaged or
// holds the wrong batches.
func TestCheckComparesBundlesWithTheLog(t *testing.T) {
	_, store := longLog(t, 9)
	_, foreign := longLog(t, 9)
	paths := pathsUnder(t, store, batchlog.BundlePrefix)
	read := func(store objectstore.Store, path objectstore.Path) []byte {
		data, _, err := objectstore.ReadAll(t.Context(), store, path)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	for what, data := range map[string][]byte{
		"whole": read(store, paths[0]), "another": read(store, paths[1]), "foreign": read(foreign, paths[0]),
	} {
		if _, err := store.Put(t.Context(), paths[0], objectstore.Bytes(data), nil); err != nil {
			t.Fatal(err)
		}
		r, err := Check(t.Context(), store, &CheckOptions{Read: true})
		if err != nil || r.Bundles != 2 || (r.Damaged == 0) != (what == "whole") ||
			r.Damaged > 0 && !strings.Contains(r.Problems[0].Error(), paths[0].String()) {
			t.Errorf("%s: %+v, %v", what, r, err)
		}
		if r, err := Check(t.Context(), store, nil); err != nil || r.Damaged != 0 {
			t.Errorf("%s, without reading: %+v, %v", what, r, err)
		}
	}
}

// TestCheckFindsWhateverIsWrong deletes, truncates and alters each object of a bucket in
// turn. A check that reads objects names it; one that does not still names missing objects
// and wrong sizes. Unreferenced packs are counted, but not as damage.
func TestCheckFindsWhateverIsWrong(t *testing.T) {
	store := storeFor(t)
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	if _, err := store.Put(t.Context(), bucket.PackPrefix+"01ARZ3NDEKTSV4RRFFQ69G5FAV", objectstore.Bytes([]byte("cut off")), nil); err != nil {
		t.Fatal(err)
	}
	_, rows := rowsOf(t, db)
	for _, read := range []bool{false, true} {
		r, err := Check(t.Context(), store, &CheckOptions{Read: read})
		if err != nil || r.Damaged != 0 || r.Unnamed != 1 || r.Chunks != int64(len(rows.Chunks)) ||
			r.Payloads != int64(len(rows.Payloads)) || r.Transactions != int64(len(rows.Records)) {
			t.Fatalf("of what is whole: %+v, %v", r, err)
		}
	}
	var paths []objectstore.Path
	for meta, err := range store.List(t.Context(), nil) {
		if err != nil {
			t.Fatal(err)
		}
		if meta.Path != bucket.GenesisPath && !strings.HasSuffix(meta.Path.String(), "FAV") {
			paths = append(paths, meta.Path)
		}
	}
	last := paths[0]
	for _, path := range paths {
		if strings.HasPrefix(path.String(), batchlog.Prefix) {
			last = path
		}
	}
	for _, path := range paths {
		whole, _, err := objectstore.ReadAll(t.Context(), store, path)
		if err != nil {
			t.Fatal(err)
		}
		for what, change := range map[string]func() []byte{
			"missing": func() []byte { return nil },
			"cut":     func() []byte { return whole[:len(whole)-1] },
			"altered": func() []byte {
				b := append([]byte(nil), whole...)
				b[len(b)/2] ^= 4
				return b
			},
		} {
			if what == "missing" && (path == last || path == bucket.SpareGenesisPath) {
				continue // as if it had not been pushed, or by an earlier release
			}
			if err := store.Delete(t.Context(), path); err != nil && !errors.Is(err, objectstore.ErrNotFound) {
				t.Fatal(err)
			}
			if b := change(); b != nil {
				if _, err := store.Put(t.Context(), path, objectstore.Bytes(b), nil); err != nil {
					t.Fatal(err)
				}
			}
			var told []error
			r, err := Check(t.Context(), store, &CheckOptions{Read: true, Problem: func(err error) { told = append(told, err) }})
			if err != nil || r.Damaged == 0 || len(told) != int(r.Damaged) || !strings.Contains(told[0].Error(), path.String()) {
				t.Errorf("%s %s: %+v, %v", path, what, r, err)
			}
			if r, err := Check(t.Context(), store, nil); err != nil || r.Damaged == 0 && (what != "altered" || strings.HasPrefix(path.String(), batchlog.Prefix)) {
				t.Errorf("%s %s, without reading: %+v, %v", path, what, r, err)
			}
		}
		if _, err := store.Put(t.Context(), path, objectstore.Bytes(whole), nil); err != nil {
			t.Fatal(err)
		}
	}
}

// misnumbered is a file whose manifests all list its first chunk.
type misnumbered struct{ database }

func (m misnumbered) Payloads(ctx context.Context, after, last int64, limit int) ([]replica.Payload, error) {
	list, err := m.database.Payloads(ctx, after, last, limit)
	for _, p := range list {
		p.Entries[0].Chunk = 1
	}
	return list, err
}

func TestCheckComparesManifestsWithChunks(t *testing.T) {
	db, store := newDB(t), newStore()
	put(t, db, "a", []byte("a"))
	put(t, db, "b", []byte("b"))
	p := newPusher(misnumbered{newFileDatabase(db)}, small().normalize())
	if err := p.run(t.Context(), store); err != nil {
		t.Fatal(err)
	}
	if r, err := Check(t.Context(), store, nil); err != nil || r.Damaged != 1 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestAPushDuringACheckIsNoDamage(t *testing.T) {
	db, inner := newDB(t), newStore()
	mustPush(t, db, inner)
	pushes := uint64(0)
	store := storetest.Faulty(inner, storetest.FaultyOptions{Script: func(op string, _ objectstore.Path) storetest.Fault {
		if op == storeop.List {
			pushes++
			put(t, db, "a", noise.Bytes(pushes, 2*defaultMaxEmbeddedPack))
			mustPush(t, db, inner)
		}
		return storetest.Fault{}
	}})
	if r, err := Check(t.Context(), store, nil); err != nil || r.Damaged != 0 || r.Packs == 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

// nights pushes six times: directory d with f0 to f5, one a night, and a file that changes. With
// expire, the first nights are behind a base.
func nights(t *testing.T, expire bool) (*stardust.DB, objectstore.Store) {
	t.Helper()
	db, store := newDB(t), storeFor(t)
	for night := range 6 {
		data := bytes.NewReader(noise.Bytes(uint64(night), 40_000))
		if _, err := db.Tree().Put(fmt.Sprint("d/f", night), data, &stardust.PutOptions{Parents: true}); err != nil {
			t.Fatal(err)
		}
		if put(t, db, "changes", fmt.Append(nil, "night ", night)); expire && night == 2 {
			forget(t, db, 1)
		}
		if mustPush(t, db, store); expire && night == 2 {
			collectAll(t, store)
		}
		awaitLaterPackNames(t, store)
	}
	return db, store
}

// awaitLaterPackNames makes the next pack sort after all others. Names of one millisecond sort at random.
func awaitLaterPackNames(t *testing.T, store objectstore.Store) {
	t.Helper()
	for _, path := range pathsUnder(t, store, bucket.PackPrefix) {
		name, _ := bucket.ParsePackPath(path)
		kit.Eventually(t, "the next millisecond", func() bool { return time.Now().UnixMilli() > bucket.PackTimestamp(name) })
	}
}

// nth returns the name of an object under a prefix, counted from the end.
func nth(t *testing.T, store objectstore.Store, prefix string, n int) objectstore.Path {
	t.Helper()
	paths := withoutSpares(t, store, prefix)
	return paths[len(paths)-n]
}

// withoutSpares returns the names under a prefix, ascending, but for spare snapshots.
func withoutSpares(t *testing.T, store objectstore.Store, prefix string) []objectstore.Path {
	t.Helper()
	return slices.DeleteFunc(pathsUnder(t, store, prefix), func(path objectstore.Path) bool {
		s, ok := bucket.ParseSnapshot(path)
		return ok && s.Kind == bucket.SnapshotSpare
	})
}

func remove(t *testing.T, store objectstore.Store, path objectstore.Path) {
	t.Helper()
	if err := store.Delete(t.Context(), path); err != nil {
		t.Fatal(err)
	}
}

func overwrite(t *testing.T, store objectstore.Store, path objectstore.Path, data []byte) {
	t.Helper()
	if _, err := store.Put(t.Context(), path, objectstore.Bytes(data), nil); err != nil {
		t.Fatal(err)
	}
}

func flip(t *testing.T, store objectstore.Store, path objectstore.Path) {
	t.Helper()
	data := objectsOf(t, store, string(path))[path]
	data[len(data)/2] ^= 1
	overwrite(t, store, path, data)
}

func TestAFileRepairsWhatTheBucketHasLost(t *testing.T) {
	need.NoRace(t)
	need.AlsoEncrypted(t)
	need.SlowUnderWine(t)
	for _, test := range []struct {
		prefix          string
		n               int
		spoil           func(*testing.T, objectstore.Store, objectstore.Path)
		expire, noticed bool // by a push
	}{
		{bucket.PackPrefix, 3, remove, false, true},
		{bucket.PackPrefix, 3, remove, true, true},
		{bucket.PackPrefix, 2, flip, true, false},
		{batchlog.Prefix, 2, remove, false, true},
		{batchlog.Prefix, 6, remove, false, true},
		{batchlog.Prefix, 3, flip, false, false},
		{batchlog.Prefix, 2, remove, true, true},
		{batchlog.Prefix, 6, remove, true, false}, // a tombstone
		{batchlog.Prefix, 6, flip, true, false},
		{bucket.SnapshotPrefix, 1, remove, true, true},
		{bucket.SnapshotPrefix, 1, flip, true, false},
	} {
		db, store := nights(t, test.expire)
		follower, path := mustClone(t, store), nth(t, store, test.prefix, test.n)
		test.spoil(t, store, path)
		put(t, db, "later", []byte("after the loss"))
		if _, err := Push(t.Context(), db, store, nil); test.noticed && (!errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), string(path))) {
			t.Errorf("%s: push: %v", path, err)
		}
		put(t, db, "unpushed", []byte("before the repair"))
		report, err := Repair(t.Context(), db, store, &CheckOptions{Read: true})
		if err != nil || report.Found.Damaged == 0 || report.Left.Damaged > 0 {
			t.Fatalf("%s: found %+v, left %+v, %v", path, report.Found, report.Left, err)
		}
		if !strings.Contains(report.Found.Problems[0].Error(), string(path)) {
			t.Errorf("%s is not named: %v", path, report.Found.Problems)
		}
		mustPush(t, db, store)
		mustBeReplica(t, db, mustClone(t, store))
		collectAll(t, store)
		mustPull(t, follower, store)
		mustBeReplica(t, db, follower)
		mustBeSound(t, store)
	}
}

func TestAFileThatIsBehindCannotStandForTheLog(t *testing.T) {
	db, store := nights(t, false)
	behind := mustClone(t, store)
	put(t, db, "later", []byte("only the first file has this"))
	mustPush(t, db, store)
	remove(t, store, batchlog.Path(3))
	before := objectsOf(t, store, "")
	if _, err := Repair(t.Context(), behind, store, nil); !errors.Is(err, ErrBehind) || !reflect.DeepEqual(before, objectsOf(t, store, "")) {
		t.Errorf("%v, or the bucket was changed", err)
	}
}

func TestCheckNamesTheFilesOfALostPack(t *testing.T) {
	db, store := newDB(t), newStore()
	old := put(t, db, "replaced", noise.Bytes(1, 40_000))
	moved := put(t, db, "moved", noise.Bytes(2, 40_000))
	mustPush(t, db, store)
	pack := nth(t, store, bucket.PackPrefix, 1)
	put(t, db, "replaced", []byte("new"))
	dir, _, err := nodes.MakeDirectories(db.Tree(), "a/b")
	if err == nil {
		_, err = db.Tree().Move(moved.Entity, dir.Entity, "there", 0, false)
	}
	if err != nil {
		t.Fatal(err)
	}
	mustPush(t, db, store)
	remove(t, store, pack)
	report, err := Check(t.Context(), store, nil)
	if want := []LostFile{{"/a/b/there", moved.Revision, true}, {"/replaced", old.Revision, false}}; err != nil || !slices.Equal(report.Lost, want) {
		t.Errorf("%+v, %v", report.Lost, err)
	}
}

func TestSalvageTakesWhatIsLeft(t *testing.T) {
	for _, test := range []struct {
		prefix string
		n      int
		expire bool
		want   string
	}{
		{bucket.PackPrefix, 2, false, "changes d/f0 d/f1 d/f2 d/f3 d/f5"},
		{bucket.PackPrefix, 2, true, "changes d/f0 d/f1 d/f2 d/f3 d/f5"},
		{batchlog.Prefix, 3, false, "changes d/f0 d/f1 d/f2 d/f4 d/f5"},
		{batchlog.Prefix, 6, false, "?/directory-1/f1 ?/directory-1/f2 ?/directory-1/f3 ?/directory-1/f4 ?/directory-1/f5 ?/entity-4"},
		{batchlog.Prefix, 6, true, "changes d/f0 d/f1 d/f2 d/f3 d/f4 d/f5"}, // a tombstone
	} {
		_, store := nights(t, test.expire)
		lost, path := nth(t, store, test.prefix, test.n), filepath.Join(need.FastDir(t), "salvaged")
		remove(t, store, lost)
		report, err := Salvage(t.Context(), store, path, nil)
		if err != nil || report.Check.Damaged == 0 {
			t.Fatalf("%s: %+v, %v", lost, report, err)
		}
		db := openDB(t, path)
		mustBeWhole(t, db)
		var files []string
		for entry, err := range db.Tree().Walk("/") {
			if err != nil {
				t.Fatal(err)
			}
			if entry.Record.Kind == stardust.KindFile {
				files = append(files, strings.Replace(entry.Path, "lost+found", "?", 1))
			}
		}
		if got := strings.Join(files, " "); got != test.want {
			t.Errorf("%s: got %s", lost, got)
		}
		if _, err := Push(t.Context(), db, store, nil); !report.Whole && err == nil {
			t.Errorf("%s: what is left passes for a replica", lost)
		}
		mustPush(t, db, newStore())
	}
}

func TestRepairRestoresTheFirstObject(t *testing.T) {
	db, sound := nights(t, true)
	store := copyOf(t, sound)
	remove(t, store, bucket.GenesisPath)
	if report, err := Repair(t.Context(), db, store, nil); err != nil || report.Left.Damaged > 0 {
		t.Fatalf("%+v, %v", report.Left, err)
	}
	mustBeReplica(t, db, mustClone(t, store))
}

// pushedAndSalvaged pushes files whose row order differs from their order on disk, except
// for the last. It then damages the database with harm and salvages it.
func pushedAndSalvaged(t *testing.T, store objectstore.Store, harm func(file []byte)) (*stardust.DB, *stardust.SalvageReport) {
	t.Helper()
	path := filepath.Join(need.FastDir(t), "db")
	db := openDB(t, path)
	slow, err := db.Tree().Upload()
	if err == nil {
		_, err = slow.Write(noise.Bytes(1, 20<<20)) // more than its buffers hold
	}
	if err != nil {
		t.Fatal(err)
	}
	put(t, db, "quick", noise.Bytes(2, 1000))
	if _, err := db.Tree().PutUpload("slow", slow, nil); err != nil {
		t.Fatal(err)
	}
	put(t, db, "last", noise.Bytes(3, 1000))
	mustPush(t, db, store)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	file, err := os.ReadFile(path)
	if err == nil {
		harm(file)
		err = os.WriteFile(path, file, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	report, err := stardust.Salvage(t.Context(), path, path+".saved", nil)
	if err != nil {
		t.Fatal(err)
	}
	return openDB(t, path+".saved"), report
}

func TestAFileSalvagedWholeContinuesItsBucket(t *testing.T) {
	need.SlowUnderWine(t)
	store := newStore()
	saved, report := pushedAndSalvaged(t, store, func([]byte) {})
	if !report.Replica {
		t.Errorf("%+v", report)
	}
	put(t, saved, "slow", noise.Bytes(1, 20<<20)[:5<<20]) // of chunks that the bucket has
	mustPush(t, saved, store)
	mustEqual(t, saved, mustClone(t, store))
}

func TestAFileSalvagedInPartBeginsAnotherBucket(t *testing.T) {
	need.SlowUnderWine(t)
	store, other := newStore(), newStore()
	saved, report := pushedAndSalvaged(t, store, func(file []byte) { file[bytes.Index(file, noise.Bytes(2, 1000))] ^= 1 })
	put(t, saved, "quick", noise.Bytes(2, 1000))
	if _, err := Push(t.Context(), saved, store, nil); report.Replica || !errors.Is(err, ErrDiverged) {
		t.Errorf("%+v: %v", report, err)
	}
	mustPush(t, saved, other)
	clone := mustClone(t, other)
	put(t, clone, "more", []byte("more"))
	mustPush(t, clone, other)
	if _, err := Pull(t.Context(), saved, other, nil); err != nil {
		t.Fatal(err)
	}
	mustEqual(t, saved, clone)
}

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
		if !errors.Is(err, ErrDamaged) || damage.ObjectPath(err) != string(batchlog.Path(2)) {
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
		err := bucket.New(newStore(), [16]byte{}).RetryOnGCRace(func() error {
			attempts++
			if attempts > 100 {
				return nil
			}
			return damage.ObjectErrorf("%q is missing, says request %d", object(attempts), attempts)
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
			if op != storeop.Put && path == batchlog.Path(6) {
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

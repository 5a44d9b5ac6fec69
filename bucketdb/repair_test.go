package bucketdb

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
)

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
	}
	return db, store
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
		return ok && s.Kind == bucket.Spare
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
	dir, _, err := db.Tree().MakeDirectories("a/b")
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
		for entry, err := range db.Tree().Walk(0) {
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

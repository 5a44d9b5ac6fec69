package bucketdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/need"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// pushed creates a database whose log has 58 batches and a snapshot or two, with separate
// packs.
func pushed(t *testing.T, store objectstore.Store) *stardust.DB {
	t.Helper()
	return pushedWith(t, store, -1)
}

// pushedWith is like pushed, but embeds packs up to the given size in their batches.
func pushedWith(t *testing.T, store objectstore.Store, inBatch int) *stardust.DB {
	t.Helper()
	db := newDB(t)
	fill(t, db)
	for i := range 58 {
		put(t, db, fmt.Sprintf("g%d", i%20), fmt.Appendf(nil, "version %d", i))
		if _, err := Push(t.Context(), db, store, &PushOptions{Workers: 1, inBatch: inBatch, sizes: fewBatches()}); err != nil {
			t.Fatal(err)
		}
	}
	return db
}

func snapshotsOf(t *testing.T, store objectstore.Store) []int64 {
	t.Helper()
	b, err := open(t.Context(), store)
	if err != nil {
		t.Fatal(err)
	}
	numbers, err := b.snapshots(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return numbers
}

// TestACloneBeginsWithASnapshot checks that a clone reads no batch older than the
// snapshot's own.
func TestACloneBeginsWithASnapshot(t *testing.T) {
	need.AlsoEncrypted(t)
	store := newStore()
	db := pushed(t, store)
	numbers := snapshotsOf(t, store)
	if len(numbers) == 0 {
		t.Fatal("there is no snapshot")
	}
	var read []string
	watched := storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if n, ok := batchlog.Number(path); ok && op == objectstore.OpGet && n < numbers[0] || strings.HasPrefix(string(path), batchlog.BundlePrefix) {
			read = append(read, string(path))
		}
		return storetest.Fault{}
	}})
	path := filepath.Join(need.FastDir(t), "clone")
	report, err := Clone(t.Context(), watched, path, &PullOptions{Workers: 1, Problem: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	if len(read) > 0 {
		t.Errorf("it read %v although there is a snapshot of batch %d", read, numbers[0])
	}
	if report.Batches != 58 {
		t.Errorf("%+v", report)
	}
	mustEqual(t, db, openDB(t, path))
}

// TestAWrongSnapshotCostsTimeOnly checks that a clone survives any kind of bad snapshot and
// reports it.
func TestAWrongSnapshotCostsTimeOnly(t *testing.T) {
	store := newStore()
	db := pushed(t, store)
	foreign := newStore()
	pushed(t, foreign)
	newest := snapshotPath(snapshotsOf(t, store)[0])
	object := func(store objectstore.Store, path objectstore.Path) []byte {
		data, _, err := objectstore.ReadAll(t.Context(), store, path)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	whole := object(store, newest)
	altered := func(at int) []byte {
		data := bytes.Clone(whole)
		data[at] ^= 4
		return data
	}
	stubs := int(binary.LittleEndian.Uint64(whole[batch.SnapshotHeader-8:]))
	for name, data := range map[string][]byte{
		"empty":                     {},
		"cut in the header":         whole[:40],
		"cut in the stubs":          whole[:batch.SnapshotHeader+stubs/2],
		"cut in the tables":         whole[:len(whole)-100],
		"without tables":            whole[:batch.SnapshotHeader+stubs],
		"altered stubs":             altered(batch.SnapshotHeader + stubs/2),
		"altered tables":            altered(len(whole) - 2000),
		"another batch's":           altered(20),
		"another database's":        object(foreign, newest),
		"a later version's":         altered(3),
		"with a wrong digest in it": altered(30),
	} {
		if _, err := store.Put(t.Context(), newest, objectstore.Bytes(data), nil); err != nil {
			t.Fatal(err)
		}
		var told []error
		path := filepath.Join(need.FastDir(t), "clone")
		if _, err := Clone(t.Context(), store, path, &PullOptions{Problem: func(err error) { told = append(told, err) }}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		// The digest in the header is used only when making the next snapshot.
		if name != "with a wrong digest in it" && (len(told) != 1 || !strings.Contains(told[0].Error(), string(newest))) {
			t.Errorf("%s: told %v", name, told)
		}
		mustEqual(t, db, openDB(t, path))
		report, err := Check(t.Context(), store, &CheckOptions{Read: true})
		if err != nil || name != "a later version's" && name != "with a wrong digest in it" && report.Damaged != 1 {
			t.Errorf("%s: the check found %v, %v", name, report.Problems, err)
		}
	}
}

// TestACloneFromASnapshotGoesOn checks that a clone resumes after any interruption, even if
// GC has deleted the snapshot meanwhile.
func TestACloneFromASnapshotGoesOn(t *testing.T) {
	store := newStore()
	db := pushed(t, store)
	path := filepath.Join(need.FastDir(t), "clone")
	var requests atomic.Int64
	for limit := 1; ; limit += 7 {
		var left atomic.Int64
		left.Store(int64(limit))
		if limit == 29 {
			for _, n := range snapshotsOf(t, store) {
				if err := store.Delete(t.Context(), snapshotPath(n)); err != nil {
					t.Fatal(err)
				}
			}
		}
		cut := storetest.Faulty(store, storetest.FaultyOptions{Script: func(string, objectstore.Path) storetest.Fault {
			if left.Add(-1) < 0 {
				return storetest.Fault{Before: errKilled}
			}
			requests.Add(1)
			return storetest.Fault{}
		}})
		_, err := Clone(t.Context(), cut, path, &PullOptions{Workers: 1})
		if err == nil {
			break
		}
		if !errors.Is(err, errKilled) {
			t.Fatal(err)
		}
	}
	mustEqual(t, db, openDB(t, path))
	if n := requests.Load(); n < 30 {
		t.Errorf("it took %d requests, and was not interrupted", n)
	}
}

// TestACloneOfThePastBeginsWithAnEarlierSnapshot also checks that the clone contains
// nothing later.
func TestACloneOfThePastBeginsWithAnEarlierSnapshot(t *testing.T) {
	store := newStore()
	db := pushed(t, store)
	end, _ := rowsOf(t, db)
	last := end.Transaction
	for at := int64(1); at <= last; at += last/7 + 1 {
		path := filepath.Join(need.FastDir(t), "clone")
		if _, err := Clone(t.Context(), store, path, &PullOptions{At: at}); err != nil {
			t.Fatal(err)
		}
		clone := openDB(t, path)
		mustBeWhole(t, clone)
		if end, _ := rowsOf(t, clone); end.Transaction > at {
			t.Errorf("a clone of revision %d is at %d", at, end.Transaction)
		}
		if _, err := Pull(t.Context(), clone, store, nil); err != nil {
			t.Fatal(err)
		}
		mustEqual(t, db, clone)
	}
	path := filepath.Join(need.FastDir(t), "clone")
	if _, err := Clone(t.Context(), store, path, &PullOptions{At: last + 1}); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("of a revision that there is not: %v", err)
	}
	if _, err := os.Stat(path + ".clone"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("it left something: %v", err)
	}
}

// TestASnapshotOfABusyFile checks that a snapshot brings the log up to the file's current
// position.
func TestASnapshotOfABusyFile(t *testing.T) {
	store, db := newStore(), newDB(t)
	fill(t, db)
	options := &PushOptions{Workers: 1, sizes: fewBatches()}
	var written atomic.Int64
	busy := storetest.Faulty(store, storetest.FaultyOptions{Script: func(_ string, path objectstore.Path) storetest.Fault {
		put(t, db, "busy", fmt.Appendf(nil, "%d", written.Add(1))) // before each request
		return storetest.Fault{}
	}})
	for range 4 {
		if _, err := Push(t.Context(), db, busy, options); err != nil {
			t.Fatal(err)
		}
	}
	if len(snapshotsOf(t, store)) == 0 {
		t.Fatal("there is no snapshot")
	}
	mustPush(t, db, store)
	mustEqual(t, db, mustClone(t, store))
	if report, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || report.Damaged != 0 || report.Snapshots == 0 {
		t.Errorf("%+v, %v", report, err)
	}
}

// TestGCKeepsThreeSnapshots checks that the three newest snapshots survive.
func TestGCKeepsThreeSnapshots(t *testing.T) {
	store := newStore()
	pushed(t, store)
	before := snapshotsOf(t, store)
	for i := range int64(4) { // their contents do not matter to GC
		if _, err := store.Put(t.Context(), snapshotPath(before[0]-1-i), objectstore.Bytes(nil), nil); err != nil {
			t.Fatal(err)
		}
	}
	for _, dry := range []bool{true, false} {
		report, err := GC(t.Context(), store, &GCOptions{DryRun: dry})
		if err != nil || report.Snapshots != int64(len(before))+1 {
			t.Errorf("%+v, %v", report, err)
		}
	}
	if left := snapshotsOf(t, store); !slices.Equal(left, []int64{before[0], before[0] - 1, before[0] - 2}) {
		t.Errorf("%v are left", left)
	}
}

// TestALiveDatabaseWritesSnapshots checks that snapshots match the bucket, even during
// writes.
func TestALiveDatabaseWritesSnapshots(t *testing.T) {
	store := newStore()
	db := openLive(t, store, &LiveOptions{sizes: fewBatches()})
	for i := range 40 {
		put(t, db.DB, fmt.Sprintf("f%d", i), []byte("content"))
	}
	if err := db.live.snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	if len(snapshotsOf(t, store)) != 1 {
		t.Error("there is no snapshot")
	}
	mustEqual(t, db.DB, mustClone(t, store))
}

// TestWritersThatNeverPollShortenTheLog checks commands: each opens, writes a little and closes.
func TestWritersThatNeverPollShortenTheLog(t *testing.T) {
	store, path := newStore(), filepath.Join(need.FastDir(t), "live")
	for i := range 8 {
		db := openLiveAt(t, store, path, &LiveOptions{sizes: fewBatches(), Every: time.Hour})
		for j := range 3 {
			name := fmt.Sprint(i, "-", j)
			put(t, db.DB, name, []byte(name))
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
	batches := len(pathsUnder(t, store, batchlog.Prefix))
	if got, want := len(pathsUnder(t, store, batchlog.BundlePrefix)), batches/4+batches/16; got != want {
		t.Errorf("%d batches have %d bundles, want %d", batches, got, want)
	}
	if len(snapshotsOf(t, store)) == 0 {
		t.Error("there is no snapshot")
	}
	mustEqual(t, openLiveAt(t, store, path, nil).DB, mustClone(t, store))
}

// sealedRows are the rows of an encrypted file.
type sealedRows struct{ fileRows }

func (sealedRows) Sealed() bool { return true }

// TestNothingOfAnEncryptedFileLiesBesideIt checks that a snapshot in progress leaves no
// plaintext next to an encrypted file.
func TestNothingOfAnEncryptedFileLiesBesideIt(t *testing.T) {
	store, db := newStore(), newDB(t)
	fill(t, db)
	options := &PushOptions{Workers: 1, sizes: fewBatches()}
	for i, rows := range []database{sealedRows{rowsOfFile(db)}, rowsOfFile(db)} {
		for n := range 20 {
			put(t, db, fmt.Sprintf("%d-%d", i, n), []byte("content"))
		}
		p := &pusher{db: rows, options: options.normalize(), report: new(Report)}
		if err := p.run(t.Context(), store); err != nil {
			t.Fatal(err)
		}
		if n := len(snapshotsOf(t, store)); n != i {
			t.Errorf("%d snapshots after push %d", n, i)
		}
	}
	p := &puller{db: sealedRows{rowsOfFile(newDB(t))}, options: (*PullOptions)(nil).normalize(), report: new(Report), cloning: true}
	if err := p.run(t.Context(), store); err != nil || p.whole {
		t.Errorf("a clone to an encrypted file began with a snapshot: %v, %v", p.whole, err)
	}
}

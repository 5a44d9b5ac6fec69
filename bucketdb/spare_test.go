package bucketdb

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// afterGC returns a bucket with an object of every kind, and its files. Each file has one chunk.
// With forgets, the last two pushes are too young for the base, and a gc has moved chunks.
func afterGC(t *testing.T, with *stardust.Encryption, forgets bool) (objectstore.Store, map[string][]byte) {
	t.Helper()
	now := time.Unix(1_700_000_000, 0)
	raw, db, files := memory.New(&memory.Options{Now: func() time.Time { return now }}), newDB(t), make(map[string][]byte)
	store := mustUnlock(t, raw, with)
	for night := range 5 {
		for i := range 3 {
			name := fmt.Sprintf("d%d/f%d", night, i)
			files[name] = noise.Bytes(uint64(10*night+i), 500)
			if _, err := db.Tree().Put(name, bytes.NewReader(files[name]), &stardust.PutOptions{Parents: true}); err != nil {
				t.Fatal(err)
			}
		}
		files["changes"] = noise.Bytes(uint64(100+night), 2000)
		put(t, db, "changes", files["changes"])
		if forgets {
			forget(t, db, 1)
		}
		// Every other pack lies in its batch.
		if _, err := Push(t.Context(), db, store, &PushOptions{maxEmbeddedPack: night%2*defaultMaxEmbeddedPack - 1, bundleSizes: []int64{2}}); err != nil {
			t.Fatal(err)
		}
		if night == 2 {
			now = now.Add(2 * day)
		}
	}
	if _, err := GC(t.Context(), store, nil); err != nil {
		t.Fatal(err)
	}
	return raw, files
}

// mustUnlock is Encrypt, unless with is nil.
func mustUnlock(t *testing.T, store objectstore.Store, with *stardust.Encryption) objectstore.Store {
	t.Helper()
	if with == nil {
		return store
	}
	return mustEncrypt(t, store, with)
}

// filesIn returns the content of the files in a database, by path.
func filesIn(t *testing.T, db *stardust.DB) map[string][]byte {
	t.Helper()
	files := make(map[string][]byte)
	for entry, err := range db.Tree().Walk("/") {
		if err != nil {
			t.Fatal(err)
		}
		if entry.Record.Kind != stardust.KindFile {
			continue
		}
		reader, err := db.Tree().Open(entry.Record.Digest)
		if err != nil {
			t.Fatal(err)
		}
		if files[entry.Path], err = io.ReadAll(reader); errors.Join(err, reader.Close()) != nil {
			t.Fatalf("%s: %v", entry.Path, err)
		}
	}
	return files
}

// filesLeft returns the files of a clone or, if that fails, of a salvage.
func filesLeft(t *testing.T, raw objectstore.Store, with *stardust.Encryption) map[string][]byte {
	t.Helper()
	store, dir := mustUnlock(t, raw, with), need.FastDir(t)
	path := filepath.Join(dir, "clone")
	if _, err := Clone(t.Context(), store, path, &PullOptions{Plain: true}); err != nil {
		path = filepath.Join(dir, "salvaged")
		if _, err := Salvage(t.Context(), store, path, &PullOptions{Plain: true}); err != nil {
			t.Fatalf("salvage: %v", err)
		}
	}
	db := openDB(t, path)
	defer db.Close()
	return filesIn(t, db)
}

// TestNoSingleObjectCostsMoreThanItsChunks deletes each object in turn, and flips bits in it.
func TestNoSingleObjectCostsMoreThanItsChunks(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.SlowUnderWine(t)
	for _, with := range []*stardust.Encryption{nil, newIdentity(t)} {
		for _, forgets := range []bool{false, true} {
			sound, files := afterGC(t, with, forgets)
			plain, kinds := objectsOf(t, mustUnlock(t, sound, with), ""), make(map[string]bool)
			for path, whole := range objectsOf(t, sound, "") {
				kinds[strings.TrimRight(string(path[:min(len(path), 5)]), "/0")] = true
				t.Run(fmt.Sprintf("encrypted %v, forgets %v, %s", with != nil, forgets, path), func(t *testing.T) {
					spoilOne(t, sound, with, path, whole, plain[path], files)
				})
			}
			want := []string{"bundl", "log", "packs", "snaps", "stard"}
			if with != nil {
				want = slices.Insert(want, 1, "keys")
			}
			if got := slices.Sorted(maps.Keys(kinds)); !slices.Equal(got, want) && !(forgets && slices.Equal(got, want[1:])) {
				t.Errorf("the bucket has objects of the kinds %q", got)
			}
		}
	}
}

// spoilOne damages one object, whose bytes are whole as they are stored, and plain once decrypted.
func spoilOne(t *testing.T, sound objectstore.Store, with *stardust.Encryption, path objectstore.Path, whole, plain []byte, files map[string][]byte) {
	const deleted = -1
	offsets := []int{deleted, 3, len(whole) / 2, len(whole) - 12}
	if os.Getenv("STARDUST_LONG") != "" {
		for at := 0; at < len(whole); at += 1 + len(whole)/120 {
			offsets = append(offsets, at)
		}
	}
	for _, at := range offsets {
		store := memory.New(nil)
		for other, data := range objectsOf(t, sound, "") {
			if other == path && at != deleted {
				data[at] ^= 1 << (at % 3)
			}
			if other != path || at != deleted {
				overwrite(t, store, other, data)
			}
		}
		got, inPlain := filesLeft(t, store, with), at
		if with != nil {
			inPlain = at - seal.SaltSize // without its salt, nothing of a block can be decrypted
		}
		for name, data := range files {
			begin := bytes.Index(plain, data)
			hit := begin >= 0 && (inPlain < 0 || begin <= inPlain && inPlain < begin+len(data))
			if !hit && !bytes.Equal(got[name], data) {
				t.Errorf("after damage at %d, %s has %d bytes, want %d", at, name, len(got[name]), len(data))
			}
		}
	}
}

func TestTheSpareAndTheBatchesAfterItStandForALostBase(t *testing.T) {
	db, store := nights(t, true)
	remove(t, store, nth(t, store, bucket.SnapshotPrefix, 1))
	path := filepath.Join(need.FastDir(t), "salvaged")
	if report, err := Salvage(t.Context(), store, path, nil); err != nil || !report.Whole {
		t.Fatalf("%+v, %v", report, err)
	}
	salvaged := openDB(t, path)
	mustBeReplica(t, db, salvaged)
	if report, err := Repair(t.Context(), salvaged, store, nil); err != nil || report.Left.Damaged > 0 {
		t.Fatalf("%+v, %v", report.Left, err)
	}
	mustBeReplica(t, db, mustClone(t, store))
}

func TestALogThatLostItsEndIsNoticedUntilItIsPushedAgain(t *testing.T) {
	for _, repairs := range []bool{false, true} {
		db, store := nights(t, false)
		first := &GCOptions{Grace: -1}
		if !repairs { // a push does not bring back the batches that have moved chunks
			first.Repack = RepackNone
		}
		must(t, errOf(GC(t.Context(), store, first)))
		remove(t, store, nth(t, store, batchlog.Prefix, 1))
		remove(t, store, nth(t, store, batchlog.Prefix, 1))
		_, errClone := Clone(t.Context(), store, filepath.Join(need.FastDir(t), "clone"), nil)
		_, errGC := GC(t.Context(), store, &GCOptions{Grace: -1})
		if !errors.Is(errClone, ErrDamaged) || !errors.Is(errGC, ErrDamaged) {
			t.Errorf("clone: %v; gc: %v", errClone, errGC)
		}
		if !repairs {
			mustPush(t, db, store)
			collectAll(t, store)
		} else if report, err := Repair(t.Context(), db, store, nil); err != nil || report.Found.Damaged == 0 {
			t.Errorf("%+v, %v", report.Found, err)
		}
		mustBeSound(t, store)
		mustEqual(t, db, mustClone(t, store))
	}
}

// TestAPushOrGCThatSucceedsCanBeRestored deletes each object in turn. A push or a gc may succeed only
// if a clone then does.
func TestAPushOrGCThatSucceedsCanBeRestored(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	for _, expire := range []bool{false, true} {
		db, sound := nights(t, expire)
		if _, err := GC(t.Context(), sound, nil); err != nil {
			t.Fatal(err)
		}
		for _, path := range pathsUnder(t, sound, "") {
			for job, run := range map[string]func(objectstore.Store) error{
				"push": func(s objectstore.Store) error { _, err := Push(t.Context(), db, s, nil); return err },
				"gc":   func(s objectstore.Store) error { _, err := GC(t.Context(), s, nil); return err },
			} {
				store := copyOf(t, sound)
				remove(t, store, path)
				if run(store) != nil {
					continue
				}
				clone := filepath.Join(need.FastDir(t), "clone")
				if _, err := Clone(t.Context(), store, clone, nil); err != nil {
					t.Errorf("without %s, a %s succeeds, and a clone fails: %v", path, job, err)
				} else {
					mustEqual(t, db, openDB(t, clone))
				}
			}
		}
	}
}

func TestAnEncryptedBucketGetsItsFirstObjectBack(t *testing.T) {
	for _, lost := range [][]objectstore.Path{{bucket.GenesisPath}, {bucket.GenesisPath, bucket.SpareGenesisPath}} {
		with := newIdentity(t)
		raw, _ := afterGC(t, with, true)
		path := filepath.Join(need.FastDir(t), "clone")
		if _, err := Clone(t.Context(), mustEncrypt(t, raw, with), path, nil); err != nil {
			t.Fatal(err)
		}
		db, err := stardust.Open(path, &stardust.Options{Encryption: with})
		if err != nil {
			t.Fatal(err)
		}
		for _, object := range lost {
			remove(t, raw, object)
		}
		report, err := Repair(t.Context(), db, raw, nil)
		if errors.Join(err, db.Close()) != nil || report.Found.Damaged != 1 || report.Left.Damaged != 0 {
			t.Fatalf("without %q: %+v, %v", lost, report.Left, err)
		}
		mustBeSound(t, mustEncrypt(t, raw, with))
	}
}

func TestARemovedKeyLeavesNoSpare(t *testing.T) {
	raw, mine, other := memory.New(nil), newIdentity(t), newIdentity(t)
	mustPush(t, newDB(t), mustEncrypt(t, raw, mine))
	store := mustEncrypt(t, raw, mine)
	identity, err := age.ParseX25519Identity(other.Identities[0])
	if err == nil {
		_, err = store.AddRecipient(t.Context(), identity.Recipient().String())
	}
	if err == nil {
		err = store.RemoveKey(t.Context(), 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	slots := 0
	for _, data := range objectsOf(t, raw, bucket.KeyPrefix) {
		if slot, err := bucketformat.DecodeKey(data); err == nil && slot.Number == 1 {
			t.Error("the removed key is still stored")
		} else if err == nil {
			slots++
		}
	}
	if slots != 2 {
		t.Errorf("the other key is stored %d times", slots)
	}
}

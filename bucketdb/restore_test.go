package bucketdb

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/collect"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestALazyCloneReadsAFileThatRepeatsItsChunks(t *testing.T) {
	need.SlowUnderWine(t)
	need.AlsoEncrypted(t)
	store, origin := newStore(), newDB(t)
	image := slices.Concat(noise.Bytes(1, 3<<20), make([]byte, 24<<20), bytes.Repeat(noise.Bytes(2, 2<<20), 6))
	put(t, origin, "image", image)
	if _, err := Push(t.Context(), origin, store, nil); err != nil {
		t.Fatal(err)
	}
	for _, keep := range []Keep{KeepRead, KeepPacks, 1 << 20} {
		db := openDB(t, cloneKeeping(t, store, keep))
		fetcher := mustFetch(t, db, store)
		got, err := readFile(db, "image")
		if err != nil || !bytes.Equal(got, image) {
			t.Errorf("keeping %d: read %d bytes, want the image's %d: %v", keep, len(got), len(image), err)
		}
		fetcher.Close()
	}
}

// packBytes also counts the bytes that are asked of packs.
type packBytes struct {
	packReads
	bytes atomic.Int64
}

func (s *packBytes) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	result, err := s.packReads.Get(ctx, path, options)
	if err == nil && result.Body != nil && strings.HasPrefix(string(path), bucket.PackPrefix) {
		s.bytes.Add(result.End - result.Start)
	}
	return result, err
}

var must = kit.Must

func errOf[T any](_ T, err error) error { return err }

func withObjects(readOnly bool) *stardust.Options {
	return &stardust.Options{ReadOnly: readOnly, Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}
}

// smallFiles returns files that do not compress, a hundred in each directory.
func smallFiles(count, size int) fstest.MapFS {
	files := make(fstest.MapFS)
	for i := range count {
		files[fmt.Sprintf("d%d/f%d", i/100, i%100)] = &fstest.MapFile{Data: noise.Bytes(uint64(i), size), Mode: 0o644}
	}
	return files
}

// lazyReader opens a partial file for reading, with its bucket.
func lazyReader(t *testing.T, path string, store objectstore.Store) stardust.Tree {
	t.Helper()
	db, err := stardust.Open(path, withObjects(true))
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	t.Cleanup(mustFetch(t, db, store).Close)
	return db.Tree()
}

func mustRestore(t *testing.T, tree stardust.Tree, to string, options *stardust.ExportOptions, want fstest.MapFS) {
	t.Helper()
	report, err := tree.Export(t.Context(), "/", to, options)
	if err != nil || report.Failed > 0 {
		t.Fatalf("export: %v, with the problems %v", err, report.Problems)
	}
	for name, file := range want {
		got, err := os.ReadFile(filepath.Join(to, name))
		if err != nil || !bytes.Equal(got, file.Data) {
			t.Fatalf("%s: restored %d other bytes, want its %d: %v", name, len(got), len(file.Data), err)
		}
	}
}

func TestATreeIsReadByPacks(t *testing.T) {
	need.SlowUnderWine(t)
	const count, size = 1000, 2000
	store, origin, files := &packBytes{Store: newStore()}, newDB(t), smallFiles(count, size)
	must(t, errOf(origin.Tree().Import(t.Context(), files, "/", nil)), errOf(Push(t.Context(), origin, store, nil)))
	tree, out := lazyReader(t, cloneKeeping(t, store, KeepRead), store), need.FastDir(t)
	costs := func(what string, requests, bytes int64) {
		t.Helper()
		gotRequests, gotBytes := store.packs.Swap(0), store.bytes.Swap(0)
		if gotRequests > requests || gotBytes > bytes {
			t.Errorf("%s took %d requests and %d bytes, want at most %d and %d", what, gotRequests, gotBytes, requests, bytes)
		}
	}
	mustRestore(t, tree, out, &stardust.ExportOptions{Exclude: []string{"f*", "!f7"}}, fstest.MapFS{"d3/f7": files["d3/f7"]})
	costs("every hundredth file", count/100, 2*size*count/100)
	mustRestore(t, tree, out, nil, files)
	costs("the others", 1, size*count)
	mustRestore(t, tree, out, &stardust.ExportOptions{Replace: true}, files)
	costs("a second export", 0, 0)
	must(t, tree.ExportTar(t.Context(), "/", io.Discard, nil))
	costs("an archive", 1, size*count)
	partial := openDB(t, cloneKeeping(t, store, KeepRead))
	fetcher := mustFetch(t, partial, store)
	must(t, partial.Backup(t.Context(), filepath.Join(out, "backup"), nil))
	fetcher.Close()
	costs("a backup", 4, size*count)
	mustEqual(t, origin, openDB(t, filepath.Join(out, "backup")))

	put(t, origin, "d0/f0", nil)
	forget(t, origin, 1)
	mustPush(t, origin, store)
	stale := lazyReader(t, cloneKeeping(t, store, KeepRead), store)
	must(t, errOf(GC(t.Context(), store, &GCOptions{Grace: -1, Repack: RepackAll})))
	costs("repacking", 1, size*count)
	delete(files, "d0/f0")
	mustRestore(t, stale, need.FastDir(t), nil, files)
	costs("an export after the chunks have moved", 2, size*count)
}

// A repacked bucket has the files of many nights in one pack, so the files that a restore needs at one time lie between
// those that it needs later.
func TestARestoreDownloadsNoPackTwice(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	const count, nights = 1200, 12
	store, origin, files := &packBytes{Store: newStore()}, newDB(t), smallFiles(count, 2000)
	names := slices.Sorted(maps.Keys(files))
	for night := range nights {
		some := make(fstest.MapFS)
		for i := night; i < count; i += nights {
			file := files[names[i]]
			file.Data = bytes.Repeat(file.Data, 32) // the restore has three windows, and the bucket is small
			some[names[i]] = file
		}
		must(t, errOf(origin.Tree().Import(t.Context(), some, "/", nil)))
	}
	must(t, errOf(Push(t.Context(), origin, store, nil)))
	var stored int64
	packs := pathsUnder(t, store, bucket.PackPrefix)
	for _, pack := range packs {
		stored += int64(len((&badBucket{t: t, plain: store}).read(pack)))
	}
	path := cloneKeeping(t, store, KeepRead)
	tree := lazyReader(t, path, store)
	store.bytes.Store(0)
	store.packs.Store(0)
	mustRestore(t, tree, need.FastDir(t), nil, files)
	if got := store.bytes.Load(); got > stored*11/10 {
		t.Errorf("the restore took %d bytes from packs of %d", got, stored)
	}
	free, _ := system.FreeSpace(filepath.Dir(path))
	if got := store.packs.Load(); got > int64(len(packs)) && free > 1<<30 { // a small disk gets no copies of packs
		t.Errorf("the restore took %d requests for %d packs", got, len(packs))
	}
}

func TestAScatteredPartOfAnEncryptedBucketCostsLittleAndIsVerified(t *testing.T) {
	need.SlowUnderWine(t)
	const count, size = 1000, 2001
	ctx, options := t.Context(), withObjects(false)
	options.Encryption = &stardust.Encryption{Passphrase: "correct horse"}
	origin, err := stardust.Open(filepath.Join(need.FastDir(t), "db"), options)
	must(t, err)
	defer origin.Close()
	store, files := &packBytes{Store: memory.New(nil)}, smallFiles(count, size)
	must(t, errOf(origin.Tree().Import(ctx, files, "/", &stardust.ImportOptions{Workers: 1})), errOf(Push(ctx, origin, store, nil)))
	path := filepath.Join(need.FastDir(t), "clone")
	unlocked, err := Encrypt(ctx, store, options.Encryption)
	must(t, err, errOf(Clone(ctx, unlocked, path, &PullOptions{Keep: KeepRead})))
	options.ReadOnly = true
	db, err := stardust.Open(path, options)
	must(t, err)
	defer db.Close()
	defer mustFetch(t, db, store).Close()
	// The files of one directory cross the borders of blocks.
	for pattern, wanted := range map[string]int64{"!f7": count / 100, "!d3/*": 100} {
		store.bytes.Store(0)
		mustRestore(t, db.Tree(), need.FastDir(t), &stardust.ExportOptions{Exclude: []string{"f*", pattern}}, fstest.MapFS{"d3/f7": files["d3/f7"]})
		if store.bytes.Load() > 2*size*wanted {
			t.Errorf("%d files of %d bytes took %d", wanted, size, store.bytes.Load())
		}
	}
	bad := &badBucket{t: t, plain: store}
	pack := pathsUnder(t, store, bucket.PackPrefix)[0]
	data := bad.read(pack)
	for i := 100; i < len(data); i += 100 {
		data[i]++
	}
	bad.write(pack, data)
	report, _ := db.Tree().Export(ctx, "/", need.FastDir(t), &stardust.ExportOptions{Exclude: []string{"f*", "!f8"}})
	if report.Created > 0 || report.Failed == 0 {
		t.Errorf("of changed files, %d were written and %d failed", report.Created, report.Failed)
	}
}

func TestFilesThatFailGiveUpTheirRoomInThePlan(t *testing.T) {
	need.SlowUnderWine(t)
	if need.Short(t) {
		t.Skip("it moves many megabytes")
	}
	store, origin, out := newStore(), newDB(t), need.FastDir(t)
	files := fstest.MapFS{"blocked/large": {Data: noise.Bytes(1, 100<<20)}, "last": {Data: []byte("after all windows")}}
	must(t, errOf(origin.Tree().Import(t.Context(), files, "/", nil)), errOf(Push(t.Context(), origin, store, nil)))
	must(t, os.WriteFile(filepath.Join(out, "blocked"), nil, 0o600))
	tree := lazyReader(t, cloneKeeping(t, store, KeepRead), store)
	report, err := tree.Export(t.Context(), "/", out, nil)
	if !status.HasCode(err, stardust.CodeIncomplete) || report.Created != 1 {
		t.Fatalf("%d files were written, want the last alone: %v", report.Created, err)
	}
	mustRestore(t, tree, out, &stardust.ExportOptions{Delete: true}, files)
}

func TestTheFirstGCAfterABackupMovesNoContent(t *testing.T) {
	need.SlowUnderWine(t)
	if need.Short(t) {
		t.Skip("it imports thousands of files")
	}
	store := &packReads{Store: newStore()}
	db, err := Open(t.Context(), store, filepath.Join(need.FastDir(t), "db"), &LiveOptions{Database: withObjects(false)})
	must(t, err)
	defer db.Close()
	for files := 1000; files <= 7000; files += 1000 { // each commit makes a pack
		must(t, errOf(db.Tree().Import(t.Context(), smallFiles(files, 100), "/", nil)))
	}
	forget(t, db.DB, 1)
	report, err := GC(t.Context(), store, nil)
	if err != nil || report.Named <= collect.MaxTinyPacks || store.packs.Load() > 0 {
		t.Errorf("read %d packs of %d, want none of many: %v", store.packs.Load(), report.Named, err)
	}
}

// TestSimulationOfRestores backs up files that repeat and share chunks, or have holes, for some nights.
// After each it restores them from a partial file that may be out of date about their places.
func TestSimulationOfRestores(t *testing.T) {
	need.NoRace(t)
	need.AlsoEncrypted(t)
	need.SlowUnderWine(t)
	for seed, keep := range []Keep{KeepRead, KeepPacks, 2 << 20} {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		store, origin, source, files := newStore(), newDB(t), need.FastDir(t), make(fstest.MapFS)
		for range 3 {
			for range 4 {
				name := fmt.Sprint("f", random.IntN(6))
				files[name] = &fstest.MapFile{Data: writePatchwork(t, random, filepath.Join(source, name))}
			}
			must(t, errOf(origin.Tree().Import(t.Context(), os.DirFS(source), "/", nil)))
			forget(t, origin, 1)
			must(t, errOf(Push(t.Context(), origin, store, &PushOptions{packSize: 3 << 20})))
			db := openDB(t, cloneKeeping(t, store, keep))
			must(t, errOf(GC(t.Context(), store, &GCOptions{Grace: -1, Repack: Repack(random.IntN(3))})))
			fetcher := mustFetch(t, db, store)
			name := slices.Sorted(maps.Keys(files))[random.IntN(len(files))]
			if !bytes.Equal(content(t, db, name), files[name].Data) {
				t.Errorf("seed %d: %s has other bytes", seed, name)
			}
			mustRestore(t, db.Tree(), need.FastDir(t), &stardust.ExportOptions{Workers: 1 + random.IntN(4)}, files)
			fetcher.Close()
		}
	}
}

// writePatchwork writes a file of holes, common blocks and new bytes, and returns its content.
func writePatchwork(t *testing.T, random *rand.Rand, path string) (data []byte) {
	file, err := os.Create(path)
	must(t, err)
	for range random.IntN(4) {
		var part []byte
		switch random.IntN(3) {
		case 0:
			data = append(data, make([]byte, 12<<20)...)
		case 1:
			part = bytes.Repeat(noise.Bytes(random.Uint64N(2), 2<<20), 3)
		default:
			part = noise.Bytes(random.Uint64(), random.IntN(50_000))
		}
		must(t, errOf(file.WriteAt(part, int64(len(data)))))
		data = append(data, part...)
	}
	must(t, file.Truncate(int64(len(data))), file.Close())
	return data
}

func TestWhatAnInterruptedUploadLeftIsCounted(t *testing.T) {
	need.SlowUnderWine(t)
	ctx := t.Context()
	db, err := Open(ctx, newStore(), filepath.Join(need.FastDir(t), "db"), &LiveOptions{Database: withObjects(false), Keep: 2 << 20})
	must(t, err)
	defer db.Close()
	put(t, db.DB, "whole", noise.Bytes(1, 5<<20))
	upload, err := db.Tree().Upload()
	must(t, err, errOf(upload.Write(noise.Bytes(2, 40<<20))), upload.Close())
	left, errLeft := (*core.DB)(db.DB).UnfinishedBytes(ctx)
	must(t, errLeft, errOf(db.Forget(ctx, &stardust.ForgetOptions{Unnamed: true})))
	after, err := (*core.DB)(db.DB).UnfinishedBytes(ctx)
	if err != nil || left == 0 || after != 0 {
		t.Errorf("%d bytes were left and %d after the forget, want some and none: %v", left, after, err)
	}
}

// patientStore refuses a request that could not wait out an outage.
type patientStore struct{ objectstore.Store }

func (s patientStore) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	_, limited := ctx.Deadline()
	if limited {
		return nil, fmt.Errorf("the request for %s has a deadline of its own", path)
	}
	return s.Store.Get(ctx, path, options)
}

func TestAPullWaitsAsLongAsItsCaller(t *testing.T) {
	store, origin := newStore(), newDB(t)
	fill(t, origin)
	mustPush(t, origin, store)
	must(t, errOf(Pull(t.Context(), openDB(t, cloneKeeping(t, store, 1<<20)), patientStore{store}, nil)))
}

func TestARestoreDownloadsNoChunkThatIsOnItsDisk(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	const size = 104 << 20 // more than an export holds in memory
	image := noise.Bytes(1, size+1)
	files := fstest.MapFS{"vm1": {Data: image[:size], Mode: 0o644}, "vm2": {Data: image, Mode: 0o644}}
	store, origin := &packBytes{Store: newStore()}, newDB(t)
	must(t, errOf(origin.Tree().Import(t.Context(), files, "/", nil)), errOf(Push(t.Context(), origin, store, nil)))
	tree, out := lazyReader(t, cloneKeeping(t, store, KeepRead), store), t.TempDir()
	restore := func(what string, most int64) {
		t.Helper()
		mustRestore(t, tree, out, &stardust.ExportOptions{Replace: true}, files)
		if got := store.bytes.Swap(0); got > most {
			t.Errorf("%s took %d bytes, want at most %d", what, got, most)
		}
	}
	restore("two clones", size+chunk.Max)

	must(t, os.Remove(filepath.Join(out, "vm1")))
	restore("a clone of a file that is there", chunk.Max)

	// The insertion shifts all that follows it.
	delete(files, "vm2")
	must(t, os.Remove(filepath.Join(out, "vm2")))
	changed := slices.Concat(image[:size/4], []byte("inserted"), image[size/4:size])
	copy(changed[size/2:], "four")
	must(t, os.WriteFile(filepath.Join(out, "vm1"), changed, 0o644))
	restore("a file with two changes", 3*chunk.Max)
}

func TestARestoreOverARottedFileDownloadsWhatDiffers(t *testing.T) {
	need.SlowUnderWine(t)
	image := noise.Bytes(1, 4*chunk.Max)
	files := fstest.MapFS{"disk": {Data: image, Mode: 0o644, ModTime: rescueEpoch}}
	store, origin := &packBytes{Store: newStore()}, newDB(t)
	must(t, errOf(origin.Tree().Import(t.Context(), files, "/", nil)), errOf(Push(t.Context(), origin, store, nil)))
	out, rotted := t.TempDir(), slices.Clone(image)
	copy(rotted[len(image)/2:], "four")
	local := filepath.Join(out, "disk")
	must(t, os.WriteFile(local, rotted, 0o644), os.Chtimes(local, rescueEpoch, rescueEpoch))
	mustRestore(t, lazyReader(t, cloneKeeping(t, store, KeepRead), store), out, &stardust.ExportOptions{Replace: true}, files)
	if got := store.bytes.Load(); got > 2*chunk.Max {
		t.Errorf("it took %d bytes", got)
	}
}

func TestARestoreTrustsNoLocalChunk(t *testing.T) {
	image := noise.Bytes(1, 2<<20)
	files := fstest.MapFS{"a": {Data: image, Mode: 0o644, ModTime: rescueEpoch}, "b": {Data: image, Mode: 0o644}}
	store, origin := newStore(), newDB(t)
	must(t, errOf(origin.Tree().Import(t.Context(), files, "/", nil)), errOf(Push(t.Context(), origin, store, nil)))
	out := t.TempDir()
	impostor := filepath.Join(out, "a") // it has the size and the time of the real one
	must(t, os.WriteFile(impostor, make([]byte, len(image)), 0o644), os.Chtimes(impostor, rescueEpoch, rescueEpoch))
	mustRestore(t, lazyReader(t, cloneKeeping(t, store, KeepRead), store), out, &stardust.ExportOptions{Replace: true}, files)
}

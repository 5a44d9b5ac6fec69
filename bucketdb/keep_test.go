package bucketdb

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/iotest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
)

// packReads counts pack reads and can simulate an outage.
type packReads struct {
	objectstore.Store
	packs atomic.Int64
	away  atomic.Bool
}

func (s *packReads) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if s.away.Load() {
		return nil, &objectstore.Error{Op: storeop.Get, Path: string(path), Err: errors.New("the network is away")}
	}
	// Eviction asks for a pack's size whenever it likes, which reads nothing.
	if strings.HasPrefix(string(path), bucket.PackPrefix) && (options == nil || !options.Head) {
		s.packs.Add(1)
	}
	return s.Store.Get(ctx, path, options)
}

// cloneKeeping makes a clone that holds only a part of the content.
func cloneKeeping(t *testing.T, store objectstore.Store, keep Keep) string {
	t.Helper()
	path := filepath.Join(need.FastDir(t), "partial")
	if _, err := Clone(t.Context(), store, path, &PullOptions{Keep: keep}); err != nil {
		t.Fatal(err)
	}
	return path
}

func mustFetch(t *testing.T, db *stardust.DB, store objectstore.Store) *Fetcher {
	t.Helper()
	f, err := Fetch(t.Context(), db, func(context.Context) (objectstore.Store, error) { return store, nil }, &FetchOptions{Problem: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// readFile returns the content of a file, or the error of reading it.
func readFile(db *stardust.DB, name string) ([]byte, error) {
	r, err := db.Tree().Lookup(0, name)
	if err != nil {
		return nil, err
	}
	reader, err := db.Tree().Open(r.Digest)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(reader)
	return data, errors.Join(err, reader.Close())
}

// TestALazyCloneFetchesWhatIsRead checks that content is fetched once and kept, and that
// everything else is available without the bucket.
func TestALazyCloneFetchesWhatIsRead(t *testing.T) {
	need.AlsoEncrypted(t)
	store := &packReads{Store: newStore()}
	origin := newDB(t)
	fill(t, origin)
	put(t, origin, "long", noise.Bytes(7, 20<<20))
	if _, err := Push(t.Context(), origin, store, nil); err != nil {
		t.Fatal(err)
	}
	path := cloneKeeping(t, store, KeepRead)
	if n := store.packs.Load(); n != 0 {
		t.Errorf("a lazy clone read %d packs", n)
	}
	if info, err := os.Stat(path); err != nil || info.Size() > 1<<20 {
		t.Errorf("a lazy clone takes %d bytes, %v", info.Size(), err)
	}
	db := openDB(t, path)
	mustEqual(t, origin, db)
	_, err := readFile(db, "large")
	if !errors.Is(err, stardust.StatusUnavailable) || !status.HasCode(err, stardust.CodeNotLocal) {
		t.Fatalf("without the bucket: %v", err)
	}
	f := mustFetch(t, db, store)
	for _, name := range []string{"large", "f3", "empty", "long"} {
		if got := content(t, db, name); !bytes.Equal(got, content(t, origin, name)) {
			t.Errorf("%s: %d bytes, which are others", name, len(got))
		}
	}
	if n := store.packs.Load(); n > 9 {
		t.Errorf("%d requests for 22 MiB in 3 files", n)
	}
	f.Close()
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db = openDB(t, path)
	for _, name := range []string{"large", "f3", "long"} {
		if got, err := readFile(db, name); err != nil || !bytes.Equal(got, content(t, origin, name)) {
			t.Errorf("%s, which was read before: %v", name, err)
		}
	}
	if _, err := readFile(db, "f5"); !status.HasCode(err, stardust.CodeNotLocal) {
		t.Errorf("what was not read: %v", err)
	}
	info, err := db.Info()
	if err != nil || info.MissingChunks == 0 || info.MissingChunks >= info.Chunks {
		t.Errorf("info: %+v, %v", info, err)
	}
	mustBeWhole(t, db)
}

// TestReadersOfOneChunkShareARequest checks that concurrent readers fetch a chunk only
// once.
func TestReadersOfOneChunkShareARequest(t *testing.T) {
	store := &packReads{Store: newStore()}
	origin := newDB(t)
	put(t, origin, "a", noise.Bytes(1, 200<<10))
	mustPush(t, origin, store)
	db := openDB(t, cloneKeeping(t, store, KeepRead))
	f := mustFetch(t, db, store)
	defer f.Close()
	var readers sync.WaitGroup
	for range 32 {
		readers.Go(func() {
			if got, err := readFile(db, "a"); err != nil || !bytes.Equal(got, noise.Bytes(1, 200<<10)) {
				t.Errorf("%d bytes, %v", len(got), err)
			}
		})
	}
	readers.Wait()
	if n := store.packs.Load(); n != 1 {
		t.Errorf("%d requests", n)
	}
}

// TestContentStaysWithinItsBound checks that the bound holds during concurrent reads, and
// that content held only by the file is never evicted.
func TestContentStaysWithinItsBound(t *testing.T) {
	need.SlowUnderWine(t)
	const (
		files = 24
		size  = 256 << 10
		most  = 6 * size
	)
	store := newStore()
	origin := newDB(t)
	var want [files][]byte
	for i := range want {
		want[i] = noise.Bytes(uint64(i), size)
		put(t, origin, fmt.Sprint(i), want[i])
	}
	mustPush(t, origin, store)
	path := cloneKeeping(t, store, most)
	db := openDB(t, path)
	for i := range 4 { // more than half of the bound, and in no bucket
		put(t, db, fmt.Sprint("own", i), noise.Bytes(uint64(100+i), size))
	}
	f := mustFetch(t, db, store)
	var readers sync.WaitGroup
	for reader := range 4 {
		readers.Go(func() {
			for i := range 3 * files {
				n := (i*7 + reader*5) % files
				if got, err := readFile(db, fmt.Sprint(n)); err != nil || !bytes.Equal(got, want[n]) {
					t.Errorf("file %d: %d bytes, %v", n, len(got), err)
				}
				if i%8 == reader {
					if err := f.inner.Keeper().Flush(t.Context()); err != nil {
						t.Error(err)
					}
					if err := f.inner.Keeper().Trim(t.Context()); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	readers.Wait()
	f.Close()
	info, err := db.Info()
	if err != nil || info.StoredBytes > most || info.StoredBytes < 4*size {
		t.Errorf("%d bytes are stored, %v", info.StoredBytes, err)
	}
	for i := range 4 {
		if got, err := readFile(db, fmt.Sprint("own", i)); err != nil || !bytes.Equal(got, noise.Bytes(uint64(100+i), size)) {
			t.Errorf("what was not pushed: %v", err)
		}
	}
	mustBeWhole(t, db)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	mustBeWhole(t, openDB(t, path))
}

func TestContentLeavesThatArrivedDuringAnEviction(t *testing.T) {
	const files, size, most = 8, 256 << 10, 1 << 20
	store, origin := newStore(), newDB(t)
	for i := range files {
		put(t, origin, fmt.Sprint(i), noise.Bytes(uint64(i), size))
	}
	mustPush(t, origin, store)
	db := openDB(t, cloneKeeping(t, store, most))
	f := mustFetch(t, db, store)
	for i := range files {
		content(t, db, fmt.Sprint(i))
	}
	if err := f.inner.Keeper().Trim(t.Context()); err != nil { // the tables name none of it yet
		t.Fatal(err)
	}
	f.Close()
	info, err := db.Info()
	if err != nil || info.StoredBytes > most {
		t.Errorf("%d bytes are stored, %v", info.StoredBytes, err)
	}
}

// TestAFileKeepsWhatItIsToldTo uses pulls to keep all content, then less, then all again.
func TestAFileKeepsWhatItIsToldTo(t *testing.T) {
	store := newStore()
	origin := newDB(t)
	fill(t, origin)
	mustPush(t, origin, store)
	db := mustClone(t, store)
	pull := func(keep Keep) stardust.Info {
		t.Helper()
		if _, err := Pull(t.Context(), db, store, &PullOptions{Keep: keep}); err != nil {
			t.Fatal(err)
		}
		mustEqual(t, origin, db)
		info, err := db.Info()
		if err != nil {
			t.Fatal(err)
		}
		return info
	}
	whole := pull(0)
	if whole.MissingChunks != 0 {
		t.Fatalf("a clone lacks %d chunks", whole.MissingChunks)
	}
	if info := pull(1 << 20); info.StoredBytes > 1<<20 || info.MissingChunks == 0 {
		t.Errorf("with a bound: %+v", info)
	}
	put(t, origin, "new", noise.Bytes(9, 1<<20))
	mustPush(t, origin, store)
	if info := pull(0); info.StoredBytes > 1<<20 {
		t.Errorf("a pull forgot the bound: %+v", info)
	}
	if info := pull(KeepAll); info.MissingChunks != 0 || info.StoredBytes < whole.StoredBytes {
		t.Errorf("all again: %+v", info)
	}
	for _, name := range []string{"new", "large", "f3"} {
		if got, err := readFile(db, name); err != nil || !bytes.Equal(got, content(t, origin, name)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestContentLeavesOnceTheBucketHasIt(t *testing.T) {
	const most = 1 << 20
	var small *DB
	var tried atomic.Bool
	store := storetest.Faulty(newStore(), storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op == storeop.Put && strings.HasPrefix(string(path), bucket.PackPrefix) && !tried.Swap(true) { // when nothing may leave yet
			return storetest.Fault{Before: small.live.fetcher.Keeper().Trim(t.Context())}
		}
		return storetest.Fault{}
	}})
	path := filepath.Join(need.FastDir(t), "small")
	small = openLiveAt(t, store, path, &LiveOptions{Keep: most})
	put(t, small.DB, "large", noise.Bytes(1, 4*most))
	if err := small.Close(); err != nil {
		t.Fatal(err)
	}
	if info, err := openDB(t, path).Info(); err != nil || info.StoredBytes > most {
		t.Errorf("the file holds %d bytes of content, %v", info.StoredBytes, err)
	}
}

// TestALiveDatabaseMayKeepLess checks that other writers' content is read from the bucket,
// and that local writes can be evicted once the bucket has them.
func TestALiveDatabaseMayKeepLess(t *testing.T) {
	store := &packReads{Store: newStore()}
	one := openLive(t, store, nil)
	path := filepath.Join(need.FastDir(t), "small")
	const most = 1 << 20
	small := openLiveAt(t, store, path, &LiveOptions{Keep: most})
	want := make(map[string][]byte)
	for i := range 6 {
		name, other := fmt.Sprint("one", i), fmt.Sprint("small", i)
		want[name], want[other] = noise.Bytes(uint64(i), 300<<10), noise.Bytes(uint64(50+i), 300<<10)
		put(t, one.DB, name, want[name])
		put(t, small.DB, other, want[other])
	}
	mustSync(t, one)
	mustEqual(t, one.DB, small.DB)
	if n := store.packs.Load(); n > 6 {
		t.Errorf("%d packs were read before anybody wanted them", n-6)
	}
	for name, data := range want {
		if got, err := readFile(small.DB, name); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := small.Close(); err != nil {
		t.Fatal(err)
	}
	db := openDB(t, path)
	if info, err := db.Info(); err != nil || info.StoredBytes > most || info.StoredBytes == 0 {
		t.Errorf("the file holds %d bytes of content, %v", info.StoredBytes, err)
	}
	if info, err := os.Stat(path); err != nil || info.Size() > 8*most {
		t.Errorf("the file has %d bytes, %v", info.Size(), err)
	}
	mustBeWhole(t, db)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	small = openLiveAt(t, store, path, &LiveOptions{StaleReads: true})
	store.away.Store(true)
	missing := 0
	for name, data := range want {
		got, err := readFile(small.DB, name)
		switch {
		case status.HasCode(err, stardust.CodeNotLocal) && strings.Contains(err.Error(), "the network is away"):
			missing++
		case err != nil || !bytes.Equal(got, data):
			t.Errorf("%s: %v", name, err)
		}
	}
	if missing == 0 || missing == len(want) {
		t.Errorf("without the bucket %d of %d files cannot be read", missing, len(want))
	}
}

// TestDamagedContentIsFetchedAgain checks that a full replica repairs damaged content by
// fetching it again.
func TestDamagedContentIsFetchedAgain(t *testing.T) {
	store := newStore()
	origin := newDB(t)
	want := noise.Bytes(3, 100<<10)
	put(t, origin, "a", want)
	put(t, origin, "b", noise.Bytes(4, 100<<10))
	mustPush(t, origin, store)
	path := filepath.Join(need.FastDir(t), "clone")
	if _, err := Clone(t.Context(), store, path, nil); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	at := bytes.Index(data, want[:64])
	if at < 0 {
		t.Fatal("the content is not in the file as it is")
	}
	data[at+5000] ^= 1
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	db := openDB(t, path)
	if _, err := readFile(db, "a"); !errors.Is(err, stardust.StatusEvaluationFailed) {
		t.Fatalf("without the bucket: %v", err)
	}
	f := mustFetch(t, db, store)
	if got, err := readFile(db, "a"); err != nil || !bytes.Equal(got, want) {
		t.Errorf("with the bucket: %v", err)
	}
	f.Close()
	mustBeWhole(t, db)
	if got, err := readFile(db, "a"); err != nil || !bytes.Equal(got, want) {
		t.Errorf("later: %v", err)
	}
}

// reading refuses every write, like read-only credentials.
type reading struct{ objectstore.Store }

func (s *reading) Put(_ context.Context, path objectstore.Path, _ objectstore.Body, _ *objectstore.PutOptions) (*objectstore.PutResult, error) {
	return nil, &objectstore.Error{Op: storeop.Put, Path: string(path), Err: objectstore.ErrPermissionDenied}
}

// TestReadingNeedsNoRightToWrite also checks that a denied write says which permission it
// needs.
func TestReadingNeedsNoRightToWrite(t *testing.T) {
	inner := newStore()
	origin := newDB(t)
	fill(t, origin)
	mustPush(t, origin, inner)
	store := &reading{inner}
	path := cloneKeeping(t, store, KeepRead)
	db := openDB(t, path)
	f := mustFetch(t, db, store)
	if got, err := readFile(db, "large"); err != nil || !bytes.Equal(got, content(t, origin, "large")) {
		t.Error(err)
	}
	if _, err := Pull(t.Context(), db, store, nil); err != nil {
		t.Error(err)
	}
	f.Close()
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	_, err := Open(t.Context(), store, path, nil)
	if !errors.Is(err, objectstore.ErrPermissionDenied) || !strings.Contains(err.Error(), "needs the rights to read, list and create") {
		t.Errorf("a live database: %v", err)
	}
}

// TestWhatTheBucketLostIsNamed checks that reading lost content names the missing object.
func TestWhatTheBucketLostIsNamed(t *testing.T) {
	store := newStore()
	origin := newDB(t)
	put(t, origin, "a", noise.Bytes(1, 1000))
	mustPush(t, origin, store)
	db := openDB(t, cloneKeeping(t, store, KeepRead))
	packs := pathsUnder(t, store, bucket.PackPrefix)
	if err := store.Delete(t.Context(), packs[0]); err != nil {
		t.Fatal(err)
	}
	f := mustFetch(t, db, store)
	defer f.Close()
	_, err := readFile(db, "a")
	if !errors.Is(err, stardust.StatusEvaluationFailed) || !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), string(packs[0])) {
		t.Errorf("%v", err)
	}
}

func TestAFileThatKeepsPacksFetchesEachOnce(t *testing.T) {
	const files = 2100 // three runs of places
	source, store, tree := newDB(t), newStore(), fstest.MapFS{}
	for i := range files {
		tree[fmt.Sprintf("%04d", i)] = &fstest.MapFile{Data: noise.Bytes(uint64(i), 40)}
	}
	if _, err := source.Tree().Import(t.Context(), tree, "/", &stardust.ImportOptions{Workers: 1}); err != nil {
		t.Fatal(err)
	}
	if _, err := Push(t.Context(), source, store, nil); err != nil {
		t.Fatal(err)
	}
	db := openDB(t, cloneKeeping(t, store, KeepPacks))
	var gets atomic.Int64
	defer mustFetch(t, db, storetest.Faulty(store, storetest.FaultyOptions{Script: func(_ string, path objectstore.Path) storetest.Fault {
		if strings.HasPrefix(string(path), bucket.PackPrefix) {
			gets.Add(1)
		}
		return storetest.Fault{}
	}})).Close()
	for _, name := range []string{"1500", "0000", "1501", "2099"} {
		if !bytes.Equal(content(t, db, name), tree[name].Data) || gets.Load() != 1 {
			t.Errorf("%s is wrong, or took request %d", name, gets.Load())
		}
	}
}

func TestTheFileThatStartsADatabaseKeepsWhatItIsTold(t *testing.T) {
	db := openLive(t, newStore(), &LiveOptions{Keep: 1 << 20})
	if keep, err := Kept(t.Context(), db.DB); err != nil || keep != 1<<20 {
		t.Errorf("it keeps %v: %v", keep, err)
	}
}

// measuring notes the greatest size that a file has at any write, and may deny packs.
type measuring struct {
	objectstore.Store
	path string
	peak atomic.Int64
	deny atomic.Bool
}

func (s *measuring) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if info, err := os.Stat(s.path); err == nil && info.Size() > s.peak.Load() {
		s.peak.Store(info.Size())
	}
	if s.deny.Load() && strings.HasPrefix(string(path), bucket.PackPrefix) {
		return nil, objectstore.ErrPermissionDenied
	}
	return s.Store.Put(ctx, path, body, options)
}

func openBounded(t *testing.T) (*DB, *measuring) {
	t.Helper()
	store := &measuring{Store: newStore(), path: filepath.Join(need.FastDir(t), "live")}
	return openLiveAt(t, store, store.path, &LiveOptions{Keep: 4 << 20}), store
}

func TestKeepBoundsAFileWhileItIsWritten(t *testing.T) {
	need.SlowUnderWine(t)
	if need.Short(t) {
		t.Skip("it moves many megabytes")
	}
	const size, piece = 48 << 20, 32 << 10
	data := noise.Bytes(1, size)
	for name, files := range map[string]int{"one file": 1, "many files": size / piece} {
		t.Run(name, func(t *testing.T) {
			db, store := openBounded(t)
			source := fstest.MapFS{}
			for i := range files {
				source[fmt.Sprint(i)] = &fstest.MapFile{Data: data[i*size/files:][:size/files]}
			}
			if _, err := db.Tree().Import(t.Context(), source, "/", nil); err != nil {
				t.Fatal(err)
			}
			put(t, db.DB, "again", data) // of chunks that have been evicted
			if peak := store.peak.Load(); peak > size/2 {
				t.Errorf("the file grew to %d bytes", peak)
			}
			if batches := len(pathsUnder(t, store, batchlog.Prefix)); batches > 60 {
				t.Errorf("it took %d batches", batches)
			}
			clone := mustClone(t, store)
			mustBeWhole(t, clone)
			mustBeWhole(t, db.DB)
			if last := fmt.Sprint(files - 1); !bytes.Equal(content(t, clone, last), source[last].Data) || !bytes.Equal(content(t, db.DB, "again"), data) {
				t.Error("the content differs")
			}
			var run *stardust.Run
			for transaction, err := range db.Tree().Commits(0) {
				must(t, err)
				run = cmp.Or(transaction.Run(), run)
			}
			if run.Bytes < size {
				t.Errorf("the import counts %d bytes", run.Bytes)
			}
		})
	}
}

func TestALongUploadThatFailsLeavesAWholeDatabase(t *testing.T) {
	need.SlowUnderWine(t)
	db, store := openBounded(t)
	data := noise.Bytes(2, 16<<20)
	if _, err := db.Tree().Put("f", io.MultiReader(bytes.NewReader(data[:12<<20]), iotest.ErrReader(io.ErrClosedPipe)), nil); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a source that fails: %v", err)
	}
	mustBeWhole(t, mustClone(t, store))
	store.deny.Store(true)
	_, err := db.Tree().Put("f", bytes.NewReader(data), nil)
	mustHaveCode(t, "a bucket that refuses", err, CodeNotWritten)
	store.deny.Store(false)
	put(t, db.DB, "f", data)
	mustBeWhole(t, db.DB)
	if !bytes.Equal(content(t, mustClone(t, store), "f"), data) {
		t.Error("the content differs")
	}
}

// uploadParts publishes data in parts of a size.
func uploadParts(t *testing.T, db *stardust.DB, data []byte, size int) (parts []stardust.Digest) {
	t.Helper()
	for part := range slices.Chunk(data, size) {
		parts = append(parts, put(t, db, "part", part).Digest)
	}
	return parts
}

func mustJoin(t *testing.T, db *stardust.DB, parts []stardust.Digest) {
	t.Helper()
	if _, err := db.Tree().PutJoined("joined", parts, nil); err != nil {
		t.Fatal(err)
	}
}

func TestALazyCloneJoinsWithoutStoringAnythingTwice(t *testing.T) {
	store, data := newStore(), noise.Bytes(1, 3<<20)
	whole := openLive(t, store, nil)
	parts, others := uploadParts(t, whole.DB, data, 256<<10), uploadParts(t, whole.DB, data, 1<<20)
	path := filepath.Join(need.FastDir(t), "lazy")
	lazy := openLiveAt(t, store, path, &LiveOptions{Keep: KeepRead})
	mustJoin(t, lazy.DB, parts)
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Size() >= 2*int64(len(data)) {
		t.Errorf("the file has %d bytes after joining %d", info.Size(), len(data))
	}
	mustJoin(t, lazy.DB, others) // equal bytes, in chunks that the tables do not have here yet
	if mustSync(t, whole); !bytes.Equal(content(t, whole.DB, "joined"), data) {
		t.Error("another machine reads other bytes")
	}
}

// Salvage keeps a joined manifest, even if a single chunk has all of its bytes.
func TestASalvagedJoinedPayloadIsThatOfTheBucket(t *testing.T) {
	store, path := newStore(), filepath.Join(need.FastDir(t), "db")
	db, data := openDB(t, path), noise.Bytes(1, 2<<20)
	m, err := db.Tree().Manifest(put(t, db, "large", data).Digest)
	if err != nil {
		t.Fatal(err)
	}
	mustJoin(t, db, uploadParts(t, db, data[:m.Chunks[0].Size], 200<<10))
	mustPush(t, db, store)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := stardust.Salvage(t.Context(), path, path+".new", nil); err != nil {
		t.Fatal(err)
	}
	mustEqual(t, mustClone(t, store), openDB(t, path+".new"))
}

package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/cachedir"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// talliedStore counts requests.
type talliedStore struct {
	objectstore.Store
	reads, downloads, writes atomic.Int64
}

func (s *talliedStore) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	s.reads.Add(1)
	if strings.HasPrefix(string(path), bucket.PackPrefix) && (options == nil || !options.Head) {
		s.downloads.Add(1)
	}
	return s.Store.Get(ctx, path, options)
}

func (s *talliedStore) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	s.writes.Add(1)
	return s.Store.Put(ctx, path, body, options)
}

// slotMachine is a machine whose processes open one bucket through its cache.
type slotMachine struct {
	*testing.T
	store *talliedStore
	cache Cache
	size  int64
}

const slotFileSize = 1 << 20

func slotFile(number int) (name string, data []byte) {
	return fmt.Sprint("file", number), noise.Bytes(uint64(number), slotFileSize)
}

// newSlotMachine returns a machine with an empty cache, whose bucket has some files.
func newSlotMachine(t *testing.T, files int) *slotMachine {
	need.SlowUnderWine(t)
	store, db := memory.New(nil), newDB(t)
	for i := range files {
		name, data := slotFile(i)
		put(t, db, name, data)
	}
	mustPush(t, db, store)
	return (&slotMachine{T: t, store: &talliedStore{Store: store}}).another()
}

// another returns a second machine with the same bucket.
func (m *slotMachine) another() *slotMachine {
	return &slotMachine{T: m.T, store: &talliedStore{Store: m.store.Store}, cache: Cache{Dir: need.FastDir(m.T), URL: "memory:"}}
}

// outermost returns the store as a program passes it. An encrypted one must not be wrapped, so its requests are not counted.
func (m *slotMachine) outermost() objectstore.Store {
	if isEncrypted(m.store.Store) {
		return m.store.Store
	}
	return m.store
}

func (m *slotMachine) open(readOnly bool) *Replica {
	m.Helper()
	from := func(context.Context, *stardust.DB) (objectstore.Store, error) { return m.outermost(), nil }
	r, err := OpenReplica(m.Context(), from, ReplicaOptions{Cache: m.cache, CacheSize: m.size, OnDemand: true, Database: *withObjects(readOnly)})
	must(m, err)
	m.Cleanup(func() { _ = r.Close() })
	return r
}

func (m *slotMachine) read(r *Replica, first, count int) {
	m.Helper()
	for i := first; i < first+count; i++ {
		if name, want := slotFile(i); !bytes.Equal(content(m, r.DB, name), want) {
			m.Fatalf("%s has other content", name)
		}
	}
}

// eachFile calls fn once for each file in the cache, however many names it has.
func (m *slotMachine) eachFile(fn func(path string, info fs.FileInfo)) {
	var seen []fs.FileInfo
	_ = filepath.Walk(m.cache.Dir, func(path string, info fs.FileInfo, err error) error { // files may go meanwhile
		if err == nil && !info.IsDir() && !slices.ContainsFunc(seen, func(other fs.FileInfo) bool { return os.SameFile(info, other) }) {
			seen = append(seen, info)
			fn(path, info)
		}
		return nil
	})
}

func (m *slotMachine) storedBytes() (total int64) {
	m.eachFile(func(_ string, info fs.FileInfo) { total += container.StoredBytes(info) })
	return total
}

func TestProcessesOfOneMachineWriteAtOnceAndSeeEachOther(t *testing.T) {
	m := newSlotMachine(t, 1)
	one, two, reader := m.open(false), m.open(false), m.open(true)
	if !one.Cloned || two.Cloned || reader.Cloned {
		t.Errorf("cloned: %v, %v, %v; only the first should download the tables", one.Cloned, two.Cloned, reader.Cloned)
	}
	for i, writer := range []*Replica{one, two, one, two} {
		text := fmt.Append(nil, i)
		put(t, writer.DB, fmt.Sprint("note", i), text)
		for _, r := range []*Replica{one, two, reader} {
			if got := content(t, r.DB, fmt.Sprint("note", i)); !bytes.Equal(got, text) {
				t.Fatalf("after write %d, a read gives %q", i, got)
			}
		}
	}
	mustBeWhole(t, two.DB)
}

func TestContentIsDownloadedOnceForAllSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newSlotMachine(t, 4)
		one, two := m.open(true), m.open(true)
		m.read(one, 0, 2)
		m.read(two, 2, 2)
		must(t, two.Close())
		wait(time.Second)
		before, size := m.store.downloads.Load(), m.storedBytes()
		m.read(one, 0, 4)
		for _, r := range []*Replica{m.open(true), m.open(true)} {
			m.read(r, 0, 4)
			_, err := r.Tree().Export(t.Context(), "/", t.TempDir(), nil)
			must(t, err, r.Close())
		}
		if more := m.store.downloads.Load() - before; before == 0 || more != 0 {
			t.Errorf("%d downloads at first, and then %d", before, more)
		}
		if grown := m.storedBytes() - size; grown >= 2*slotFileSize {
			t.Errorf("the cache has grown by %d bytes", grown)
		}
	})
}

func TestDamagedCachedContentIsDownloadedAgain(t *testing.T) {
	m, data := newSlotMachine(t, 0), noise.Bytes(1, 8<<20)
	writer := m.open(false)
	put(t, writer.DB, "large", data)
	must(t, writer.Close())
	packs, _ := filepath.Glob(filepath.Join(writer.slot.place.Content(writer.slot.identity), "*"))
	for _, pack := range packs {
		stored, err := os.ReadFile(pack)
		must(t, err)
		stored[len(stored)/2] ^= 1
		must(t, os.WriteFile(pack, stored, 0o600))
	}
	if got := content(t, m.open(true).DB, "large"); len(packs) == 0 || !bytes.Equal(got, data) {
		t.Errorf("with %d damaged packs, the read gives other content", len(packs))
	}
}

func TestAnExportFillsOnlyACacheThatWasGivenASize(t *testing.T) {
	const files = 8
	for _, size := range []int64{0, 1 << 30} {
		m := newSlotMachine(t, files)
		m.size = size
		r := m.open(true)
		_, err := r.Tree().Export(t.Context(), "/", t.TempDir(), nil)
		must(t, err, r.Close())
		if stored := m.storedBytes(); (stored >= files*slotFileSize) != (size > 0) {
			t.Errorf("with the size %d, an export leaves %d bytes in the cache", size, stored)
		}
	}
}

func TestTheSlotsKeepOneLimit(t *testing.T) {
	need.NotOnWindows(t, "a file's length there includes its holes")
	synctest.Test(t, func(t *testing.T) {
		const files, limit = 24, 8 * slotFileSize
		m := newSlotMachine(t, files)
		m.size = limit
		mustFit := func(when string) {
			if size := m.storedBytes(); size > limit+limit/2 {
				t.Errorf("%s, the cache takes %d bytes", when, size)
			}
		}
		all := []*Replica{m.open(true), m.open(true), m.open(true)}
		for i, r := range all {
			m.read(r, 8*i, 8)
			wait(3 * time.Second)
		}
		mustFit("with three slots in use")
		for _, r := range all {
			must(t, r.Close())
		}
		last := m.open(true)
		m.read(last, 0, files)
		must(t, last.Close())
		mustFit("after one has read everything")
	})
}

func TestAnOpenWithoutASizeKeepsWhatAProgramHasCached(t *testing.T) {
	m := newSlotMachine(t, 1)
	limit := func(given int64) int64 {
		m.size = given
		return m.open(true).slot.content.Limit
	}
	if first, given, later := limit(0), limit(1<<40), limit(0); first != defaultCacheSize || given != 1<<40 || later != given {
		t.Errorf("the limits are %d, %d and %d", first, given, later)
	}
}

func TestAnEraseReachesIdleSlots(t *testing.T) {
	m := newSlotMachine(t, 2)
	first, second := m.open(true), m.open(true)
	m.read(second, 0, 2)
	must(t, first.Close(), second.Close())
	name, _ := slotFile(0)
	isCached := func() bool { return m.has(0) }
	if !isCached() {
		t.Fatal("the file was not cached")
	}
	must(t, errOf(m.another().open(false).Erase(t.Context(), name, nil)))
	must(t, m.open(true).Close())
	if isCached() || m.store.writes.Load() != 0 {
		t.Errorf("the cache has the erased file, or a reader has made %d writes", m.store.writes.Load())
	}
	m.read(m.open(true), 1, 1)
}

func TestLostCommitsAreFoundInAnySlot(t *testing.T) {
	m := newSlotMachine(t, 1)
	first, second := m.open(false), m.open(false)
	put(t, second.DB, "lost", []byte("precious"))
	must(t, first.Close(), second.Close())
	must(t, m.store.Delete(t.Context(), batchlog.Path(int64(len(objectsOf(t, m.store, batchlog.Prefix))))))
	m.size = 1 // not even a full cache may drop them
	must(t, m.open(true).Close())
	if _, err := GC(t.Context(), m.store, &GCOptions{Grace: -1, Cache: &m.cache}); !errors.Is(err, ErrLostCommits) {
		t.Errorf("gc: %v, want a refusal", err)
	}
	must(t, errOf(m.cache.Resend(t.Context(), m.store)))
	if got := content(t, mustClone(t, m.store), "lost"); string(got) != "precious" {
		t.Errorf("the bucket has %q", got)
	}
}

func TestAReaderInASlotRefusesWrites(t *testing.T) {
	m := newSlotMachine(t, 1)
	r := m.open(true)
	for name, err := range map[string]error{
		"write":   errOf(r.Tree().WriteFile("new", nil, nil)),
		"compact": errOf(r.Compact(t.Context(), nil)),
		"lock":    errOf(r.Tree().Atomically(func(*stardust.Batch) error { return nil })),
		"beneath": (*core.DB)(r.DB).Replica().SetRootMetadata(t.Context(), nil),
	} {
		if !status.HasCause(err, stardust.CodeReadOnly) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if must(t, r.Close()); m.store.writes.Load() != 0 {
		t.Errorf("%d writes", m.store.writes.Load())
	}
}

func TestAKilledProcessLeavesATrustedSlotButACopyIsChecked(t *testing.T) {
	need.NotOnWindows(t, "an open file's inode is not known there")
	m := newSlotMachine(t, 1)
	own := m.open(false).slot.own
	copied := cachedir.Replica{Dir: filepath.Join(t.TempDir(), "slot")}
	must(t, os.CopyFS(copied.Dir, os.DirFS(own.Dir)))
	if !own.IsTrusted() || copied.IsTrusted() {
		t.Errorf("trusted: the slot %v, its copy %v", own.IsTrusted(), copied.IsTrusted())
	}
}

func TestOnDemandOnlyAWatchPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newSlotMachine(t, 1)
		r, other := m.open(false), m.another().open(false)
		if m.store.writes.Load() != 0 {
			t.Error("opening has written to the bucket")
		}
		last := put(t, r.DB, "own", nil).Revision
		before := m.store.reads.Load()
		if wait(time.Minute); m.store.reads.Load() != before {
			t.Errorf("an idle minute has made %d requests", m.store.reads.Load()-before)
		}
		go func() {
			wait(time.Minute)
			put(t, other.DB, "news", nil)
		}()
		news, err := history.Wait(t.Context(), r.DB, last, time.Minute+5*time.Second, nil)
		if err != nil || len(news.Commits) != 1 {
			t.Errorf("the watch has found %+v, %v", news, err)
		}
	})
}

func TestAReaderOnDemandNoticesThatItsBucketWasEmptied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newSlotMachine(t, 1)
		r := m.open(true)
		m.read(r, 0, 1)
		must(t, m.store.Delete(t.Context(), batchlog.Path(1)))
		wait(rollbackCheckInterval)
		if _, err := readFile(r.DB, "file0"); !errors.Is(err, ErrDamaged) {
			t.Errorf("the read gives %v", err)
		}
	})
}

// overwriting ignores the condition of a create-only write.
type overwriting struct{ objectstore.Store }

func (s overwriting) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, _ *objectstore.PutOptions) (*objectstore.PutResult, error) {
	return s.Store.Put(ctx, path, body, nil)
}

func TestOnDemandTheFirstWriteChecksTheStore(t *testing.T) {
	m := newSlotMachine(t, 1)
	m.store.Store = overwriting{m.store.Store}
	_, err := m.open(false).Tree().WriteFile("new", nil, nil)
	if !errors.Is(err, objectstore.ErrNoCreateOnly) || len(objectsOf(t, m.store, batchlog.Prefix)) != 1 {
		t.Errorf("the write gives %v", err)
	}
}

func TestDeletingTheCacheHarmsNoOpenDatabase(t *testing.T) {
	need.NotOnWindows(t, need.OpenFilesStay)
	m := newSlotMachine(t, 2)
	reader, writer := m.open(true), m.open(false)
	m.read(reader, 0, 1)
	must(t, os.RemoveAll(m.cache.Dir))
	put(t, m.another().open(false).DB, "theirs", []byte("theirs"))
	put(t, writer.DB, "own", []byte("own"))
	name, data := slotFile(2)
	put(t, writer.DB, name, data)
	for _, r := range []*Replica{reader, writer, m.open(true)} {
		if m.read(r, 0, 3); string(content(t, r.DB, "theirs"))+string(content(t, r.DB, "own")) != "theirsown" {
			t.Error("a read is wrong")
		}
		must(t, r.Close())
	}
}

func TestTheCacheMayBeDeletedAtAnyMoment(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.NotOnWindows(t, need.OpenFilesStay)
	kit.EachSeed(t, need.Seeds(t, 4, 100), func(t *testing.T, seed uint64) {
		m, random := newSlotMachine(t, 1), rand.New(rand.NewPCG(seed, 0))
		besideDeletion := func(act func()) {
			var deletion sync.WaitGroup
			defer deletion.Wait()
			deletion.Go(func() {
				time.Sleep(time.Duration(random.IntN(1<<random.IntN(17))) * time.Microsecond) //nolint:forbidigo // chooses the moment
				_ = os.RemoveAll(m.cache.Dir)                                                 // it fails if a file has come meanwhile
			})
			act()
		}
		writer := m.open(false)
		name, data := slotFile(1)
		for range 5 {
			besideDeletion(func() { put(t, writer.DB, name, data) })
			besideDeletion(func() { m.read(writer, 0, 2) })
			besideDeletion(func() { must(t, errOf(writer.Erase(t.Context(), name, nil))) })
			besideDeletion(func() {
				reader := m.open(true)
				m.read(reader, 0, 1)
				must(t, reader.Close())
			})
		}
	})
}

func TestAFurtherWorkerTakesLittleDisk(t *testing.T) {
	need.NotOnWindows(t, "a file's length there includes its holes")
	m := newSlotMachine(t, 1)
	crowd(t, m.another().open(false).DB, "crowd", 4*minTailNodes)
	m.read(m.open(true), 0, 1)
	first := m.storedBytes()
	const workers = 4
	for range workers {
		m.read(m.open(true), 0, 1)
	}
	if each := (m.storedBytes() - first) / workers; each > 256<<10 || first < 1<<20 {
		t.Errorf("the first worker takes %d bytes, and each further one %d", first, each)
	}
}

func TestAColdOpenStoresNoMoreContentThanTheLimit(t *testing.T) {
	m := newSlotMachine(t, 1)
	writer := m.another().open(false)
	for i := range uint64(60) { // each lies in its batch
		put(t, writer.DB, fmt.Sprint("small", i), noise.Bytes(i, 30_000))
	}
	m.size = 256 << 10
	r := m.open(true)
	files, _ := filepath.Glob(filepath.Join(r.slot.place.Content(r.slot.identity), "*"))
	if len(files) > 12 {
		t.Errorf("the cache has %d packs", len(files))
	}
}

package faults

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// expectFile reads a file, and then overwrites the result, which is the caller's own.
func (u *user) expectFile(path string, want []byte) {
	u.Helper()
	got, err := u.Tree().ReadFile(path)
	if err != nil || !bytes.Equal(got, want) {
		u.Errorf("%s has %d other bytes: %v", path, len(got), err)
	}
	clear(got)
}

// flip changes a byte of some content in the open database's file.
func (u *user) flip(content []byte) {
	u.Helper()
	at := bytes.Index(u.read(u.path), content[:64])
	file, err := os.OpenFile(u.path, os.O_WRONLY, 0)
	u.must(nil, err)
	defer file.Close()
	u.must(file.WriteAt([]byte{^content[0]}, int64(at)))
}

func TestOnlyAFileThatWasReadTwiceComesFromMemory(t *testing.T) {
	for _, size := range []int{1000, 10_000, 100_000} {
		u := newUser(t, nil)
		once, twice := noise.Bytes(1, size), noise.Bytes(2, size)
		u.put("once", once)
		u.put("twice", twice)
		u.atRest() // which drops the copies that fast commits carry, and that would mend the damage
		u.open(nil)
		u.expectFile("once", once)
		cached := access.Engine(u.DB).Payloads.CachedBytes()
		if cached != 0 {
			t.Errorf("a first read left %d bytes in the cache", cached)
		}
		u.expectFile("twice", twice)
		u.expectFile("twice", twice)
		u.flip(once)
		u.flip(twice)

		u.expectFile("twice", twice)
		buffer := make([]byte, size)
		u.must(nodes.ReadInto(u.Tree(), "twice", buffer))
		clear(buffer)
		u.expectFile("twice", twice)
		for range 3 { // so what failed does not enter the cache
			_, err := u.Tree().ReadFile("once")
			if !errors.Is(err, stardust.StatusEvaluationFailed) {
				t.Errorf("%d damaged bytes from the disk: %v", size, err)
			}
		}

		for name, read := range map[string]func(*stardust.File) (int, error){
			"all":   func(f *stardust.File) (int, error) { return io.ReadFull(f, buffer) },
			"some":  func(f *stardust.File) (int, error) { return f.Read(buffer[:10]) },
			"range": func(f *stardust.File) (int, error) { return f.ReadAt(buffer[:10], 20) },
		} {
			file, err := u.Tree().OpenFile("twice")
			u.must(nil, err)
			_, err = read(file)
			if !errors.Is(err, stardust.StatusEvaluationFailed) {
				t.Errorf("a stream reads %s of %d damaged bytes: %v", name, size, err)
			}
			u.must(nil, file.Close())
		}
		report, err := u.Check(t.Context(), nil)
		u.must(nil, err)
		if len(report.DamagedPayloads) != 2 {
			t.Errorf("the check: %+v", report)
		}
	}
}

func TestACachedFileIsNotReadAfterItIsForgotten(t *testing.T) {
	u := newUser(t, nil)
	secret := noise.Bytes(1, 1000)
	record, err := u.Tree().WriteFile("f", secret, nil)
	u.must(nil, err)
	other, err := stardust.Open(u.path, &stardust.Options{Plugins: withObjects().Plugins, ReadOnly: true})
	u.must(nil, err)
	defer other.Close()
	var pasts []stardust.Tree
	for _, db := range []*stardust.DB{u.DB, other} {
		past, err := db.AsOf(record.Revision)
		u.must(nil, err)
		pasts = append(pasts, past.Tree())
		for range 3 {
			u.must(past.Tree().ReadFile("f"))
		}
	}
	u.put("f", []byte("new"))
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	cached := access.Engine(u.DB).Payloads.CachedBytes()
	if cached != 0 {
		t.Errorf("the cache still has %d bytes", cached)
	}
	for i, db := range []*stardust.DB{u.DB, other} {
		data, err := pasts[i].ReadFile("f")
		if err == nil {
			t.Errorf("handle %d read %d forgotten bytes", i, len(data))
		}
		reader := user{T: t, DB: db}
		reader.expectFile("f", []byte("new"))
	}
}

func TestNoHandleServesACachedFileThatHasChanged(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	path := filepath.Join(need.FastDir(t), "db")
	var handles []*user // the holder, a guest, and one that only reads
	for _, options := range []*stardust.Options{{Shared: true}, {Shared: true}, {ReadOnly: true}} {
		db, _, err := stardust.OpenTree(path, options)
		u := &user{T: t, DB: db}
		u.must(nil, err)
		defer db.Close()
		handles = append(handles, u)
	}
	holder, guest := handles[0], handles[1]
	holder.put("stays", []byte("a purge refuses to take everything"))
	version := uint64(0)
	write := func(by *user) stardust.Record {
		version++
		content := noise.Bytes(version, 1000)
		record, err := by.Tree().WriteFile("f", content, nil)
		by.must(nil, err)
		for _, u := range handles {
			for range 3 {
				u.expectFile("f", content)
			}
			if access.Engine(u.DB).Payloads.CachedBytes() == 0 {
				t.Fatal("the file is not cached")
			}
		}
		return record
	}
	for _, writer := range []*user{holder, guest} {
		write(writer) // after a purge, its rows must not be taken for the purged ones
		record := write(writer)
		var trees []stardust.Tree
		for _, u := range handles {
			past, err := u.AsOf(record.Revision)
			u.must(nil, err)
			u.must(past.Tree().ReadFile("f"))
			trees = append(trees, u.Tree(), past.Tree())
		}
		writer.must(writer.Purge(t.Context(), []string{"/f"}, nil))
		for i, tree := range trees {
			data, err := tree.ReadFile("f")
			if err == nil {
				t.Errorf("tree %d read %d purged bytes", i, len(data))
			}
		}
	}
}

func TestCachedFilesStayInTheBudgetAndGiveWayToAnUpload(t *testing.T) {
	need.SlowUnderWine(t)
	const files, budget = 400, chunk.Max // more than fit
	db, tree, err := stardust.OpenTree(filepath.Join(need.FastDir(t), "db"), &stardust.Options{MemoryBudget: budget})
	u := user{T: t, DB: db}
	u.must(nil, err)
	defer db.Close()
	content := func(i int) []byte { return noise.Bytes(uint64(i), []int{10, 3000, 9000, 70_000}[i%4]) }
	batch := tree.NewBatch(nil)
	for i := range files {
		u.must(nil, batch.WriteFile(strconv.Itoa(i), content(i), nil))
	}
	u.must(batch.Commit())
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			for i := range 2 * files {
				u.expectFile(strconv.Itoa(i/2), content(i/2))
			}
		})
	}
	readers.Wait()
	store := access.Engine(db).Payloads
	if store.CachedBytes() < budget/2 || store.CachedBytes() > budget || store.MemoryInUse() != 0 {
		t.Errorf("%d bytes are cached, and %d held", store.CachedBytes(), store.MemoryInUse())
	}
	upload, err := tree.Upload()
	u.must(nil, err)
	defer upload.Close()
	u.must(upload.Write(make([]byte, 1<<20))) // which takes the whole budget
	for i := range 12 {
		u.expectFile(strconv.Itoa(i/3), content(i/3))
	}
	if store.CachedBytes() != 0 {
		t.Errorf("%d bytes are cached beside the upload", store.CachedBytes())
	}
}

func TestCachedRowsTakeFromTheBudgetAndGiveWayToAnUpload(t *testing.T) {
	need.SlowUnderWine(t)
	const files = 4000 // more than fit
	db, tree, err := stardust.OpenTree(filepath.Join(t.TempDir(), "db"), &stardust.Options{MemoryBudget: chunk.Max})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	batch := tree.NewBatch(nil)
	for i := range files {
		_ = batch.WriteFile(strconv.Itoa(i), nil, nil) // the commit returns its error
	}
	if _, err := batch.Commit(); err != nil {
		t.Fatal(err)
	}
	readAll := func() {
		for i := range files {
			r, err := nodes.Resolve(tree, strconv.Itoa(i))
			if err != nil || r.Name != strconv.Itoa(i) {
				t.Fatalf("file %d is %+v: %v", i, r, err)
			}
		}
	}
	readAll()
	if !access.Engine(db).Catalog.DropCache() {
		t.Fatal("the cache took no memory")
	}
	readAll()
	upload, err := tree.Upload()
	if err == nil {
		_, err = upload.Write(make([]byte, 1<<20)) // which takes the whole budget
	}
	readAll()
	kept := access.Engine(db).Catalog.DropCache()
	if err != nil || kept {
		t.Errorf("the upload: %v; the cache kept memory beside it: %v", err, kept)
	}
}

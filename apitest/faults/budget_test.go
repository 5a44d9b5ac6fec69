package faults

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// taken returns the bytes of the file that are in use.
func taken(db *stardust.DB) int64 {
	return access.Engine(db).Container.Tail() - access.Engine(db).Heap.FreeBytes()
}

// TestMemoryComesBack uses the memory budget in every possible way, including ways that
// fail, and checks that none is in use once all streams are closed.
func TestMemoryComesBack(t *testing.T) {
	var fails atomic.Bool // the hook runs on the goroutines that write, too
	options := hooked(func(op container.Op, do func() error) error {
		if fails.Load() {
			return errors.New("the disk fails")
		}
		return do()
	})
	options.MemoryBudget = 40 << 20
	db, err := stardust.Open(filepath.Join(need.FastDir(t), "db"), options)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	large := noise.Bytes(1, 20<<20)
	published, err := store(db, large)
	if err != nil {
		t.Fatal(err)
	}
	check := func(what string) {
		t.Helper()
		if held := access.Engine(db).Payloads.MemoryInUse(); held != 0 {
			t.Fatalf("after %s, %d bytes of the budget are still in use", what, held)
		}
	}
	check("an upload")

	uploading := func(data []byte) *stardust.PluginStream {
		t.Helper()
		stream, err := db.Objects().Upload()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Write(data); err != nil {
			t.Fatal(err)
		}
		return stream
	}
	for _, data := range [][]byte{nil, []byte("small"), noise.Bytes(2, 5<<20), noise.Bytes(3, 17<<20)} {
		stream := uploading(data)
		_ = stream.Close()
		_ = stream.Close()
		check("an abandoned upload")
	}

	stream := uploading(noise.Bytes(4, 5<<20))
	fails.Store(true)
	if _, err := stream.Finish(); !errors.Is(err, stardust.StatusIO) {
		t.Errorf("finish on a failing disk: %v", err)
	}
	fails.Store(false)
	_ = stream.Close()
	check("an upload whose disk failed")

	ctx, cancel := context.WithCancel(t.Context())
	canceled, err := stardust.Objects(db.Tree().WithContext(ctx)).Upload()
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := canceled.Write([]byte("x")); !errors.Is(err, stardust.StatusCanceled) {
		t.Errorf("write after its context ended: %v", err)
	}
	_ = canceled.Close()
	check("an upload that was canceled")

	reader, err := db.Tree().Open(published.Digest)
	if err != nil {
		t.Fatal(err)
	}
	buffer := make([]byte, 64<<10)
	for at := int64(0); at < int64(len(large)); at += 3 << 20 {
		if _, err := reader.ReadAt(buffer, at); err != nil && err != io.EOF { // io.ReaderAt's contract
			t.Fatal(err)
		}
		if _, err := reader.Seek(at, io.SeekStart); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(reader, buffer); err != nil {
			t.Fatal(err)
		}
	}
	_ = reader.Close()
	check("reads, seeks and reads at offsets")

	var hoard []*stardust.PluginStream
	for {
		stream, err := db.Objects().Upload()
		if errors.Is(err, stardust.StatusOutOfMemory) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		hoard = append(hoard, stream)
	}
	for _, stream := range hoard {
		_ = stream.Close()
	}
	check("as many uploads as fit")

	if report, err := db.Check(t.Context(), nil); err != nil || report.Damaged != 0 {
		t.Errorf("%+v, %v", report, err)
	}
	check("a check")
	tree := fstest.MapFS{"a": {Data: noise.Bytes(5, 18<<20)}, "d": {Mode: fs.ModeDir | 0o755}, "d/b": {Data: []byte("b")}}
	if _, err := db.Tree().Import(t.Context(), tree, "/", nil); err != nil {
		t.Fatal(err)
	}
	check("an import")
	if _, err := db.Tree().Export(t.Context(), "/", t.TempDir(), nil); err != nil {
		t.Fatal(err)
	}
	check("an export")
	if err := db.Backup(t.Context(), filepath.Join(t.TempDir(), "copy"), nil); err != nil {
		t.Fatal(err)
	}
	check("a backup")
}

// TestACanceledImportLeavesNoSpaceTaken cancels an import in the middle of a file and
// checks that its chunks are freed without reopening the database.
func TestACanceledImportLeavesNoSpaceTaken(t *testing.T) {
	db, err := stardust.Open(filepath.Join(need.FastDir(t), "db"), withObjects())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := store(db, []byte("x")); err != nil {
		t.Fatal(err)
	}
	before := taken(db)
	tree := fstest.MapFS{}
	for i := range 2 {
		tree[string(rune('a'+i))] = &fstest.MapFile{Data: noise.Bytes(uint64(10+i), 40<<20)}
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err = db.Tree().Import(ctx, tree, "/", &stardust.ImportOptions{Workers: 2, Progress: func(p stardust.Progress) {
		if p.Bytes > 18<<20 {
			cancel()
		}
	}})
	if !errors.Is(err, stardust.StatusCanceled) {
		t.Fatalf("a canceled import: %v", err)
	}
	if after := taken(db); after != before {
		t.Errorf("after a canceled import %d bytes are in use, were %d", after, before)
	}
	if held := access.Engine(db).Payloads.MemoryInUse(); held != 0 {
		t.Errorf("after a canceled import %d bytes of the budget are in use", held)
	}
}

// TestNoGoroutineOutlivesClose closes a database with reads and uploads in progress.
func TestNoGoroutineOutlivesClose(t *testing.T) {
	before := runtime.NumGoroutine()
	db, err := stardust.Open(filepath.Join(need.FastDir(t), "db"), withObjects())
	if err != nil {
		t.Fatal(err)
	}
	published, err := store(db, noise.Bytes(1, 20<<20))
	if err != nil {
		t.Fatal(err)
	}
	for range 4 {
		reader, err := db.Tree().Open(published.Digest)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := reader.Read(make([]byte, 10)); err != nil {
			t.Fatal(err)
		}
		stream, err := db.Objects().Upload()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Write(noise.Bytes(2, 9<<20)); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	// A goroutine that has signaled completion may need a moment to exit.
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if kit.Poll(ctx, func() bool { return runtime.NumGoroutine() <= before }) != nil {
		stacks := make([]byte, 1<<20)
		t.Errorf("%d goroutines, were %d:\n%s", runtime.NumGoroutine(), before, stacks[:runtime.Stack(stacks, true)])
	}
	if held := access.Engine(db).Payloads.MemoryInUse(); held != 0 {
		t.Errorf("after Close %d bytes of the budget are in use", held)
	}
}

package heap_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func file(t testing.TB, hook container.Hook) *container.Container {
	t.Helper()
	return fileOf(t, container.Options{Create: true, Hook: hook})
}

func fileOf(t testing.TB, o container.Options) *container.Container {
	t.Helper()
	c, err := container.Open(filepath.Join(t.TempDir(), "db"), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// padded returns an empty file of version 2.
func padded(t testing.TB, hook container.Hook) *container.Container {
	t.Helper()
	return asVersion(t, 2, file(t, nil), container.Options{Hook: hook})
}

// sealedFile returns an empty encrypted file.
func sealedFile(t testing.TB, hook container.Hook) *container.Container {
	t.Helper()
	return fileOf(t, container.Options{Create: true, Hook: hook, Encryption: encrypted(t)})
}

// paddedSealed returns an empty file of version 3.
func paddedSealed(t testing.TB, hook container.Hook) *container.Container {
	t.Helper()
	return asVersion(t, 3, sealedFile(t, nil), container.Options{Hook: hook, Credentials: &seal.Credentials{Passphrase: func() (string, error) { return "x", nil }}})
}

// asVersion closes an empty file, and opens it again as one of an earlier version.
func asVersion(t testing.TB, version byte, made *container.Container, o container.Options) *container.Container {
	t.Helper()
	keys := made.Keys()
	closed := made.Close()
	data, err := os.ReadFile(made.Path())
	if err := errors.Join(closed, err); err != nil {
		t.Fatal(err)
	}
	for slot := range slices.Chunk(data[:2*container.PageSize], container.PageSize) {
		slot[16] = version
		if keys != nil {
			copy(slot[4048:], keys.Sum('s', slot[:4048]))
		}
		binary.LittleEndian.PutUint32(slot[4092:], crc32.Checksum(slot[:4092], crc32.MakeTable(crc32.Castagnoli)))
	}
	if err := os.WriteFile(made.Path(), data, 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := container.Open(made.Path(), o)
	if err != nil || c.HasUnpaddedRecords() {
		t.Fatalf("no file of version %d: %v", version, err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// encrypted makes a new file encrypted.
func encrypted(t testing.TB) *container.Sealing {
	t.Helper()
	key := seal.NewKey()
	slot, err := seal.NewPassphraseSlot(key, "x", "", seal.Cost{Passes: 1, Memory: 8, Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	slot.Number = 1
	return &container.Sealing{Key: key, Slots: []seal.Slot{slot}}
}

// inAllForms runs a test in plain files and in encrypted ones, dense and padded.
func inAllForms(t *testing.T, test func(t *testing.T, file func(testing.TB, container.Hook) *container.Container)) {
	t.Run("plain", func(t *testing.T) { test(t, file) })
	t.Run("padded", func(t *testing.T) { test(t, padded) })
	t.Run("encrypted", func(t *testing.T) { test(t, sealedFile) })
	t.Run("encrypted and padded", func(t *testing.T) { test(t, paddedSealed) })
}

func appendTo(t testing.TB, h *heap.Heap, data []byte) heap.Location {
	t.Helper()
	loc, err := h.Append(sha256.Sum256(data), data)
	if err != nil {
		t.Fatal(err)
	}
	return loc
}

func TestChunksOfAllSizesComeBack(t *testing.T) { inAllForms(t, chunksOfAllSizesComeBack) }

func chunksOfAllSizesComeBack(t *testing.T, file func(testing.TB, container.Hook) *container.Container) {
	c := file(t, nil)
	h := heap.New(c)
	for _, size := range []int{0, 1, 63, 64, 1024, 1025, 4095, 4096, heap.BlockSize - 1, heap.BlockSize, heap.BlockSize + 1, 3*heap.BlockSize + 5, 4 << 20} {
		data := noise.Bytes(uint64(size), size)
		digest := sha256.Sum256(data)
		loc := appendTo(t, h, data)
		if loc.Size != int64(size) || !c.HasUnpaddedRecords() && loc.Offset%64 != 0 {
			t.Errorf("%d bytes: %+v", size, loc)
		}
		got := make([]byte, size)
		if err := h.Read(loc, digest, got); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%d bytes: read: %v", size, err)
		}
		if same, err := h.Equal(loc, data); !same || err != nil {
			t.Errorf("%d bytes: equal: %v, %v", size, same, err)
		}
		for _, r := range [][2]int{{0, size}, {0, min(1, size)}, {size / 2, size}, {max(0, size-1), size}, {size / 3, size/3 + min(5000, size-size/3)}, {size, size}} {
			p := make([]byte, r[1]-r[0])
			if err := h.ReadAt(loc, digest, p, int64(r[0])); err != nil || !bytes.Equal(p, data[r[0]:r[1]]) {
				t.Errorf("%d bytes: read %v: %v", size, r, err)
			}
		}
		for _, r := range [][2]int64{{-1, 1}, {int64(size), 1}, {0, int64(size) + 1}, {1 << 62, 1}} {
			if err := h.ReadAt(loc, digest, make([]byte, r[1]), r[0]); !errors.Is(err, heap.ErrCorrupt) {
				t.Errorf("%d bytes: read %v: %v", size, r, err)
			}
		}
	}
	if _, err := h.Append([32]byte{}, make([]byte, heap.MaxSize+1)); err == nil {
		t.Error("a chunk that is too large was taken")
	}
}

func TestManyAppendAtOnce(t *testing.T) {
	h := heap.New(file(t, nil))
	var wg sync.WaitGroup
	locs := make([][]heap.Location, 8)
	for g := range locs {
		wg.Go(func() {
			for i := range 40 {
				data := noise.Bytes(uint64(g*40+i), 1000*g+i)
				loc, err := h.Append(sha256.Sum256(data), data)
				if err != nil {
					t.Error(err)
					return
				}
				if i%7 == 3 {
					h.Free(loc)
					continue
				}
				if i%10 == 0 {
					if err := h.Sync(); err != nil {
						t.Error(err)
					}
				}
				got := make([]byte, len(data))
				if err := h.Read(loc, sha256.Sum256(data), got); err != nil {
					t.Error(err)
				}
				locs[g] = append(locs[g], loc)
			}
		})
	}
	wg.Wait()
	if err := h.SetLive(listed(slices.Concat(locs...))); err != nil {
		t.Error(err) // they overlap
	}
}

func TestFreeSpaceIsUsedAgain(t *testing.T) { inAllForms(t, freeSpaceIsUsedAgain) }

func freeSpaceIsUsedAgain(t *testing.T, file func(testing.TB, container.Hook) *container.Container) {
	c := file(t, nil)
	h := heap.New(c)
	var locs, kept []heap.Location
	for i := range 100 {
		locs = append(locs, appendTo(t, h, noise.Bytes(uint64(i), 10_000)))
	}
	for i, loc := range locs {
		if i%2 == 0 {
			h.Free(loc)
		} else {
			kept = append(kept, loc)
		}
	}
	tail := c.Tail()
	for i := range 50 {
		kept = append(kept, appendTo(t, h, noise.Bytes(uint64(i), 10_000)))
	}
	if c.Tail() != tail || h.FreeBytes() != 0 {
		t.Errorf("the tail went from %d to %d, %d bytes are free", tail, c.Tail(), h.FreeBytes())
	}
	if err := h.SetLive(listed(kept)); err != nil {
		t.Fatal(err)
	}
	if err := h.SetLive(listed(kept[:50])); err != nil { // the odd ones
		t.Fatal(err)
	}
	if free := h.FreeBytes(); free < 49*10_000 {
		t.Errorf("%d bytes are free", free)
	}
	if err := h.SetLive(listed(kept[:1])); err != nil {
		t.Fatal(err)
	}
	if got := c.Tail(); got > h.End(kept[0])+64 {
		t.Errorf("the tail is %d, the only record ends at %d", got, h.End(kept[0]))
	}
}

func TestAFailedAppendGivesItsSpaceBack(t *testing.T) { inAllForms(t, aFailedAppendGivesItsSpaceBack) }

func aFailedAppendGivesItsSpaceBack(t *testing.T, file func(testing.TB, container.Hook) *container.Container) {
	full := false
	c := file(t, func(op container.Op, do func() error) error {
		if full && op.Kind == container.OpWrite {
			return syscall.ENOSPC
		}
		return do()
	})
	h := heap.New(c)
	full = true
	data := noise.Bytes(1, 5000)
	if _, err := h.Append(sha256.Sum256(data), data); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v", err)
	}
	full = false
	tail := c.Tail()
	loc := appendTo(t, h, data)
	if c.Tail() != tail {
		t.Error("the space was not used again")
	}
	if err := h.Read(loc, sha256.Sum256(data), make([]byte, 5000)); err != nil {
		t.Error(err)
	}
}

// Only free space at the end of the file is returned to the disk.
func TestShrinkGivesTheFilesEndBack(t *testing.T) {
	c := file(t, nil)
	h := heap.New(c)
	kept := appendTo(t, h, noise.Bytes(1, 100_000))
	end := c.Tail()
	between, last := appendTo(t, h, noise.Bytes(2, 200_000)), appendTo(t, h, noise.Bytes(3, 300_000))
	grown := c.Tail()
	h.Free(between)
	if err := h.Shrink(); err != nil || c.Tail() != grown {
		t.Errorf("with a record behind what is free: %v, the end is %d, not %d", err, c.Tail(), grown)
	}
	h.Free(last)
	taken, err := c.Allocate(64) // as SQLite's pages are
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Shrink(); err != nil || c.Tail() != taken+64 {
		t.Errorf("with a range behind that is not a record: %v, the end is %d", err, c.Tail())
	}
	if cut, err := c.ReleaseTail(taken, c.Tail(), false); err != nil || cut != taken {
		t.Fatalf("%d, %v", cut, err)
	}
	if err := h.Shrink(); err != nil || c.Tail() != end {
		t.Errorf("%v, the end is %d, not %d", err, c.Tail(), end)
	}
	if size, err := os.Stat(c.Path()); err != nil || size.Size() > end {
		t.Errorf("the file has %d bytes, %v", size.Size(), err)
	}
	if h.FreeBytes() != 0 {
		t.Errorf("%d bytes are free", h.FreeBytes())
	}
	for _, loc := range []heap.Location{kept, appendTo(t, h, noise.Bytes(1, 100_000))} {
		if err := h.Read(loc, sha256.Sum256(noise.Bytes(1, 100_000)), make([]byte, 100_000)); err != nil {
			t.Error(err)
		}
	}
}

// After a failed sync the kernel may drop the written data and report success the next
// time, so the records are rewritten.
func TestRecordsOutliveAFailedSync(t *testing.T) { inAllForms(t, recordsOutliveAFailedSync) }

func recordsOutliveAFailedSync(t *testing.T, file func(testing.TB, container.Hook) *container.Container) {
	var mu sync.Mutex
	broken, writes := false, map[int64]int{}
	c := file(t, func(op container.Op, do func() error) error {
		mu.Lock()
		defer mu.Unlock()
		if op.Kind == container.OpWrite {
			writes[op.Offset]++
		}
		if op.Kind == container.OpSync && broken {
			return syscall.EIO
		}
		return do()
	})
	h := heap.New(c)
	safe := appendTo(t, h, noise.Bytes(1, 1000))
	if err := h.Sync(); err != nil {
		t.Fatal(err)
	}
	risky, freed := appendTo(t, h, noise.Bytes(2, 1000)), appendTo(t, h, noise.Bytes(3, 1000))
	broken = true
	for range 2 {
		if err := h.Sync(); !errors.Is(err, syscall.EIO) {
			t.Fatalf("got %v", err)
		}
	}
	broken = false
	h.Free(freed)
	if err := h.Sync(); err != nil {
		t.Fatal(err)
	}
	if writes[safe.Offset] != 1 || writes[risky.Offset] < 2 {
		t.Errorf("written %d and %d times", writes[safe.Offset], writes[risky.Offset])
	}
	before := writes[risky.Offset]
	if err := h.Sync(); err != nil || writes[risky.Offset] != before {
		t.Errorf("written again after a good sync: %v", err)
	}
}

func TestScanFindsRecordsWithoutACatalog(t *testing.T) {
	inAllForms(t, scanFindsRecordsWithoutACatalog)
}

func scanFindsRecordsWithoutACatalog(t *testing.T, file func(testing.TB, container.Hook) *container.Container) {
	c := file(t, nil)
	h := heap.New(c)
	var want []heap.Location
	for i := range 60 {
		want = append(want, appendTo(t, h, noise.Bytes(uint64(i), i*i*100)))
	}
	if err := c.WriteAt(want[30].Offset+200, []byte("damage")); err != nil {
		t.Fatal(err)
	}
	var got []heap.Location
	for found, err := range h.Scan(context.Background()) {
		if err != nil {
			t.Fatal(err)
		}
		if whole := found.Location != want[30]; whole != found.Whole {
			t.Errorf("%+v: whole is %v", found.Location, found.Whole)
		}
		got = append(got, found.Location)
	}
	if !slices.Equal(got, want) {
		t.Errorf("found %d of %d: %v", len(got), len(want), got)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for _, err := range h.Scan(ctx) {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
	}
}

// Appended data reaches the disk before a sync is requested.
func TestTheDiskIsKeptBusy(t *testing.T) {
	synced := make(chan struct{}, 100)
	c := file(t, func(op container.Op, do func() error) error {
		if op.Kind == container.OpSync {
			synced <- struct{}{}
			return nil
		}
		return do()
	})
	h := heap.New(c)
	<-synced // of the new file
	data := noise.Bytes(1, 8<<20)
	for range 9 {
		appendTo(t, h, data)
	}
	<-synced
	h.Close()
}

// FuzzRecord reads arbitrary file contents as a record.
func FuzzRecord(f *testing.F) {
	path := filepath.Join(f.TempDir(), "db")
	c, err := container.Open(path, container.Options{Create: true})
	if err != nil {
		f.Fatal(err)
	}
	defer c.Close()
	h := heap.New(c)
	data := noise.Bytes(1, 300)
	loc, long := appendTo(f, h, data), appendTo(f, h, noise.Bytes(2, 1100))
	raw, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(raw[loc.Offset:], loc.Size, loc.Stored)
	f.Add(raw[long.Offset:], long.Size, long.Stored)
	f.Add([]byte("SDc\x01\xff\xff\xff\xff"), int64(1<<40), int64(1))
	f.Fuzz(func(t *testing.T, record []byte, size, stored int64) {
		if len(record) > 1<<20 {
			return
		}
		if err := c.WriteAt(loc.Offset, record); err != nil {
			t.Fatal(err)
		}
		at := heap.Location{Offset: loc.Offset, Size: size, Stored: stored}
		p := make([]byte, max(0, min(size, 1<<20)))
		if err := h.Read(at, [32]byte{}, p); err == nil {
			t.Error("bytes with a digest of zeros")
		}
		_ = h.ReadAt(at, sha256.Sum256(data), p, 0)
		for _, err := range h.Scan(t.Context()) {
			if err != nil {
				t.Error(err)
			}
		}
	})
}

// listed yields locations without an error.
func listed(all []heap.Location) iter.Seq2[heap.Location, error] {
	return func(yield func(heap.Location, error) bool) {
		for i := 0; i < len(all) && yield(all[i], nil); i++ {
		}
	}
}

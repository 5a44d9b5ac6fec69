package heap_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestWrongLocationsAreDamage(t *testing.T) { inAllForms(t, wrongLocationsAreDamage) }

func wrongLocationsAreDamage(t *testing.T, file func(testing.TB, container.Hook) *container.Container) {
	h := heap.New(file(t, nil))
	data := noise.Bytes(1, 100_000)
	digest := sha256.Sum256(data)
	loc := appendTo(t, h, data)
	for _, wrong := range []heap.Location{
		{},
		{Offset: -64, Size: 10, Stored: 10},
		{Offset: loc.Offset + 1, Size: loc.Size, Stored: loc.Size},
		{Offset: loc.Offset + 64, Size: loc.Size, Stored: loc.Size},
		{Offset: loc.Offset, Size: loc.Size - 1, Stored: loc.Size - 1},
		{Offset: loc.Offset, Size: loc.Size + 1, Stored: loc.Size + 1},
		{Offset: 1 << 40, Size: 100, Stored: 100},
		{Offset: 1 << 62, Size: 100, Stored: 100},
		{Offset: loc.Offset, Size: 0},
		{Offset: 64, Size: 64, Stored: 64},
	} {
		if err := h.Read(wrong, digest, make([]byte, max(0, wrong.Size))); !errors.Is(err, heap.ErrCorrupt) {
			t.Errorf("read %+v: %v", wrong, err)
		}
		if err := h.ReadAt(wrong, digest, nil, 0); !errors.Is(err, heap.ErrCorrupt) {
			t.Errorf("read at %+v: %v", wrong, err)
		}
		if same, err := h.Equal(wrong, data); same || err != nil {
			t.Errorf("equal %+v: %v, %v", wrong, same, err)
		}
	}
	if err := h.Read(loc, sha256.Sum256([]byte("other")), make([]byte, loc.Size)); !errors.Is(err, heap.ErrCorrupt) {
		t.Errorf("another digest: %v", err)
	}
}

// A misdirected disk write leaves an intact record in the wrong place.
func TestAWholeRecordOfAnotherChunkIsDamage(t *testing.T) {
	inAllForms(t, aWholeRecordOfAnotherChunkIsDamage)
}

func aWholeRecordOfAnotherChunkIsDamage(t *testing.T, file func(testing.TB, container.Hook) *container.Container) {
	c := file(t, nil)
	h := heap.New(c)
	asked, other := noise.Bytes(1, 100_000), noise.Bytes(2, 100_000)
	loc, elsewhere := appendTo(t, h, asked), appendTo(t, h, other)
	record := make([]byte, h.End(elsewhere)-elsewhere.Offset)
	if _, err := c.ReadAt(record, elsewhere.Offset); err != nil {
		t.Fatal(err)
	}
	if err := c.WriteAt(loc.Offset, record); err != nil {
		t.Fatal(err)
	}
	p := make([]byte, 100)
	if err := h.ReadAt(loc, sha256.Sum256(asked), p, 0); !errors.Is(err, heap.ErrCorrupt) {
		t.Errorf("read at gave bytes of another chunk: %v", err)
	}
	if err := h.ReadAt(elsewhere, sha256.Sum256(other), p, 0); err != nil {
		t.Error(err)
	}
}

// mustFindDamage reads a damaged record in every way. at is the byte that differs.
func mustFindDamage(t *testing.T, h *heap.Heap, loc heap.Location, data []byte, at int) {
	t.Helper()
	digest, got := sha256.Sum256(data), make([]byte, loc.Size)
	if err := h.Read(loc, digest, got); !errors.Is(err, heap.ErrCorrupt) {
		t.Fatalf("byte %d: read: %v", at, err)
	}
	if err := h.ReadAt(loc, digest, got, 0); !errors.Is(err, heap.ErrCorrupt) {
		t.Fatalf("byte %d: read at: %v", at, err)
	}
	if same, err := h.Equal(loc, data); same || err != nil {
		t.Fatalf("byte %d: equal: %v, %v", at, same, err)
	}
	if _, err := h.Copy(loc, digest, make([]byte, loc.Stored), h); !errors.Is(err, heap.ErrCorrupt) {
		t.Fatalf("byte %d: copy: %v", at, err)
	}
}

// Every bit of a record is checked by some kind of read.
func TestDamageIsFound(t *testing.T) { inAllForms(t, damageIsFound) }

func damageIsFound(t *testing.T, file func(testing.TB, container.Hook) *container.Container) {
	c := file(t, nil)
	h := heap.New(c)
	data := noise.Bytes(1, 2*heap.BlockSize+300)
	digest := sha256.Sum256(data)
	loc := appendTo(t, h, data)
	record := make([]byte, h.End(loc)-loc.Offset)
	if _, err := c.ReadAt(record, loc.Offset); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, loc.Size)
	rng := rand.New(rand.NewPCG(1, 1))
	for at := 0; at < len(record); at += 1 + min(at/60, 500)*rng.IntN(2) + at/60 {
		record[at] ^= 1 << rng.IntN(8)
		flipped := slices.Clone(record[at : at+1])
		if err := c.WriteAt(loc.Offset+int64(at), flipped); err != nil {
			t.Fatal(err)
		}
		mustFindDamage(t, h, loc, data, at)
		if _, err := c.ReadAt(record, loc.Offset); err != nil {
			t.Fatal(err)
		}
		if err := h.ReadAt(loc, digest, nil, 0); err == nil && at < 40 {
			t.Fatalf("byte %d of the header: not found", at)
		}
		again := appendTo(t, h, data) // an upload of the same bytes heals it
		if err := h.Read(again, digest, got); err != nil {
			t.Fatal(err)
		}
		h.Free(loc)
		loc = again
		if _, err := c.ReadAt(record, loc.Offset); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLocationsThatCannotBeAreDamage(t *testing.T) { inAllForms(t, locationsThatCannotBeAreDamage) }

func locationsThatCannotBeAreDamage(t *testing.T, file func(testing.TB, container.Hook) *container.Container) {
	c := file(t, nil)
	h := heap.New(c)
	a, b := appendTo(t, h, noise.Bytes(1, 1000)), appendTo(t, h, noise.Bytes(2, 1000))
	for _, live := range [][]heap.Location{
		{a, a},
		{a, b, {Offset: a.Offset + 64, Size: 10, Stored: 10}},
		{{Offset: 64, Size: 10, Stored: 10}},
		{{Offset: 20 << 10, Size: 10, Stored: 10}},
		{{Offset: 1, Size: 10, Stored: 10}},
		{{Offset: a.Offset, Size: a.Size}},
		{{Offset: a.Offset, Size: -1}},
	} {
		if err := h.SetLive(listed(live)); !errors.Is(err, heap.ErrCorrupt) {
			t.Errorf("%v: %v", live, err)
		}
	}
	if err := h.SetLive(listed([]heap.Location{a, {Offset: b.Offset, Size: 100_000, Stored: 100_000}})); !errors.Is(err, container.ErrTruncated) {
		t.Errorf("a record beyond the end: %v", err)
	}
	if err := h.SetLive(listed([]heap.Location{b, a})); err != nil {
		t.Error(err)
	}
}

func failSyncsWhile(broken *bool) container.Hook {
	return func(op container.Op, do func() error) error {
		if op.Kind == container.OpSync && *broken {
			return syscall.EIO
		}
		return do()
	}
}

func TestAListOfRecordsThatBreaksOffFreesNothing(t *testing.T) {
	h := heap.New(file(t, nil))
	first, second := appendTo(t, h, []byte("first")), appendTo(t, h, []byte("second"))
	err := h.SetLive(func(yield func(heap.Location, error) bool) {
		if yield(first, nil) {
			yield(heap.Location{}, syscall.EIO)
		}
	})
	if !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v", err)
	}
	readBack(t, h, second, []byte("second"))
}

func TestALostRecordIsReported(t *testing.T) { inAllForms(t, aLostRecordIsReported) }

func aLostRecordIsReported(t *testing.T, file func(testing.TB, container.Hook) *container.Container) {
	broken := false
	c := file(t, failSyncsWhile(&broken))
	h := heap.New(c)
	loc := appendTo(t, h, noise.Bytes(1, 1000))
	broken = true
	if err := h.Sync(); err == nil {
		t.Fatal("no error")
	}
	broken = false
	if err := c.WriteAt(loc.Offset+100, make([]byte, 200)); err != nil { // what the disk has
		t.Fatal(err)
	}
	if err := h.Sync(); !errors.Is(err, heap.ErrLost) {
		t.Fatalf("got %v", err)
	}
	h.Free(loc)
	if err := h.Sync(); err != nil {
		t.Error(err)
	}
}

// The kernel reports lost writes to one sync of a file, which may be another part's.
func TestRecordsOutliveAFailedSyncOfSomethingElse(t *testing.T) {
	broken := false
	c := file(t, failSyncsWhile(&broken))
	h := heap.New(c)
	for _, want := range []error{nil, heap.ErrLost} {
		loc := appendTo(t, h, noise.Bytes(1, 2000))
		_, trailer := c.TrailerOffsets()
		broken = true
		if _, err := c.MoveTrailerDown(trailer); !errors.Is(err, syscall.EIO) {
			t.Fatal(err)
		}
		broken = false
		if want != nil {
			if err := c.WriteAt(loc.Offset, make([]byte, 200)); err != nil { // what the disk has
				t.Fatal(err)
			}
		}
		if err := h.Sync(); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

// The append writes before a sync fails, and returns while the next one is under way.
func TestASlowAppendIsWrittenAgainAfterAFailedSync(t *testing.T) {
	wrote, resume := make(chan struct{}), make(chan struct{})
	var appending sync.WaitGroup
	writes, syncs := 0, 0
	h := heap.New(file(t, func(op container.Op, do func() error) error {
		err := do()
		switch {
		case op.Kind == container.OpWrite && bytes.HasPrefix(op.Data[0], []byte("SDs")):
			if writes++; writes == 1 {
				close(wrote)
				<-resume
			}
		case op.SyncReason == container.SyncRecords:
			if syncs++; syncs == 1 {
				return syscall.EIO
			} else if syncs == 2 {
				close(resume)
				appending.Wait()
			}
		}
		return err
	}))
	appending.Go(func() { appendTo(t, h, []byte("x")) })
	<-wrote
	if failed, err := h.Sync(), errors.Join(h.Sync(), h.Sync()); failed == nil || err != nil || writes != 2 {
		t.Errorf("written %d times; %v, then %v", writes, failed, err)
	}
}

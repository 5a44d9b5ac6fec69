package heap_test

import (
	"crypto/sha256"
	"errors"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/heap"
	"github.com/stardustdb/stardust/internal/noise"
)

// TestLiveRecordsAreAskedForBeforeTheFirstAppend checks that read-only users do not pay
// for the list, and that no record is overwritten before the list is known.
func TestLiveRecordsAreAskedForBeforeTheFirstAppend(t *testing.T) {
	c := file(t, nil)
	first := heap.New(c)
	a, b, last := appendTo(t, first, noise.Bytes(1, 10_000)), appendTo(t, first, noise.Bytes(2, 10_000)), appendTo(t, first, noise.Bytes(3, 10))
	if err := first.Sync(); err != nil {
		t.Fatal(err)
	}

	h := heap.New(c)
	asked, failure := 0, errors.New("the list cannot be read")
	h.SetLiveLater(func(yield func(heap.Location, error) bool) {
		asked++
		if failure != nil {
			yield(heap.Location{}, failure)
			return
		}
		listed([]heap.Location{a, last})(yield)
	}, 0)
	readBack(t, h, b, noise.Bytes(2, 10_000))
	if asked != 0 {
		t.Errorf("a read asked for the live records")
	}
	tail := c.Tail()
	if _, err := h.Append([32]byte{}, noise.Bytes(4, 10_000)); !errors.Is(err, failure) {
		t.Errorf("an append without the list: %v", err)
	}
	failure = nil
	if got := appendTo(t, h, noise.Bytes(4, 10_000)); got.Offset != b.Offset {
		t.Errorf("the record lies at %d, the free range at %d", got.Offset, b.Offset)
	}
	appendTo(t, h, noise.Bytes(5, 10))
	if asked != 2 || c.Tail() < tail {
		t.Errorf("asked %d times, the tail went from %d to %d", asked, tail, c.Tail())
	}
	readBack(t, h, a, noise.Bytes(1, 10_000))
	readBack(t, h, last, noise.Bytes(3, 10))
}

// The records that were appended before the list is known are in no list, and must stay.
func TestASmallJobAppendsWithoutTheLiveRecords(t *testing.T) {
	c := file(t, nil)
	first := heap.New(c)
	a, gap := appendTo(t, first, noise.Bytes(1, 10_000)), appendTo(t, first, noise.Bytes(2, 10_000))

	h := heap.New(c)
	asked := 0
	h.SetLiveLater(func(yield func(heap.Location, error) bool) {
		asked++
		listed([]heap.Location{a})(yield)
	}, 35_000)
	kept, freed, last := appendTo(t, h, noise.Bytes(3, 10_000)), appendTo(t, h, noise.Bytes(4, 10_000)), appendTo(t, h, noise.Bytes(5, 10_000))
	h.Free(freed)
	if asked != 0 || kept.Offset <= gap.Offset {
		t.Fatalf("asked %d times; the first record lies at %d, the file's last at %d", asked, kept.Offset, gap.Offset)
	}
	reused := map[int64]bool{}
	for seed := range uint64(2) {
		reused[appendTo(t, h, noise.Bytes(6+seed, 10_000)).Offset] = true
	}
	if asked != 1 || !reused[gap.Offset] || !reused[freed.Offset] {
		t.Errorf("asked %d times; records lie at %v, free ranges at %d and %d", asked, reused, gap.Offset, freed.Offset)
	}
	appendTo(t, h, noise.Bytes(8, 10_000))
	readBack(t, h, a, noise.Bytes(1, 10_000))
	readBack(t, h, kept, noise.Bytes(3, 10_000))
	readBack(t, h, last, noise.Bytes(5, 10_000))
}

// fullAt is a file on a disk that has no room past an offset.
type fullAt struct {
	heap.File
	end int64
}

func (f fullAt) WriteAt(off int64, pieces ...[]byte) error {
	if off >= f.end {
		return syscall.ENOSPC
	}
	return f.File.WriteAt(off, pieces...)
}

func TestASmallJobOnAFullDiskFindsTheFreeSpace(t *testing.T) {
	c := file(t, nil)
	first := heap.New(c)
	gap, last := appendTo(t, first, noise.Bytes(1, 100_000)), appendTo(t, first, noise.Bytes(2, 10))

	h := heap.New(fullAt{c, c.Tail()})
	h.SetLiveLater(listed([]heap.Location{last}), 1<<20)
	if got := appendTo(t, h, noise.Bytes(3, 1000)); got.Offset != gap.Offset {
		t.Errorf("the record lies at %d, the free range at %d", got.Offset, gap.Offset)
	}
}

func readBack(t *testing.T, h *heap.Heap, at heap.Location, want []byte) {
	t.Helper()
	got := make([]byte, len(want))
	if err := h.Read(at, sha256.Sum256(want), got); err != nil {
		t.Errorf("the record at %d: %v", at.Offset, err)
	}
}

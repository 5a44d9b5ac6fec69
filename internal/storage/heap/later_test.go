package heap_test

import (
	"crypto/sha256"
	"errors"
	"iter"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust/internal/storage/heap"
	"github.com/stardustdb/stardust/internal/testing/noise"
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
	h.Pace()
	if asked != 0 || kept.Offset <= gap.Offset {
		t.Fatalf("asked %d times; the first record lies at %d, the file's last at %d", asked, kept.Offset, gap.Offset)
	}
	beyond := appendTo(t, h, noise.Bytes(9, 11_000)) // it fits neither the patience nor a free range
	h.Pace()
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
	readBack(t, h, beyond, noise.Bytes(9, 11_000))
}

// slowly is a list of live records that takes until proceed is closed, and then ends with an error, which may be nil.
func slowly(proceed <-chan struct{}, failure error, live ...heap.Location) iter.Seq2[heap.Location, error] {
	return func(yield func(heap.Location, error) bool) {
		<-proceed
		if failure != nil {
			yield(heap.Location{}, failure)
			return
		}
		listed(live)(yield)
	}
}

// The bubble reports a deadlock if a small chunk waits for the only packer, and the test times out if it waits for the list.
func TestSmallChunksAreAppendedWhileALargeOneWaitsForTheLiveRecords(t *testing.T) {
	c := file(t, nil)
	first := heap.New(c)
	large := make([]byte, 1<<20)
	gap, last := appendTo(t, first, large), appendTo(t, first, noise.Bytes(1, 10))

	synctest.Test(t, func(t *testing.T) {
		h := heap.New(c)
		defer h.Close()
		err := h.Compress(1, 2<<20)
		if err != nil {
			t.Fatal(err)
		}
		proceed := make(chan struct{})
		h.SetLiveLater(slowly(proceed, nil, last), 10)
		placed := make(chan heap.Location)
		go func() {
			at, err := h.Append(sha256.Sum256(large), large)
			if err != nil {
				t.Error(err)
			}
			placed <- at
		}()
		synctest.Wait()
		small := appendTo(t, h, noise.Bytes(2, 1000))
		close(proceed)
		at := <-placed
		if at.Offset != gap.Offset || small.Offset <= last.Offset {
			t.Errorf("the large record lies at %d, the free range at %d; the small one at %d, the last at %d",
				at.Offset, gap.Offset, small.Offset, last.Offset)
		}
		appendTo(t, h, noise.Bytes(3, 2<<20))
		readBack(t, h, small, noise.Bytes(2, 1000))
		readBack(t, h, last, noise.Bytes(1, 10))
	})
}

func TestSmallChunksHaveTheLiveRecordsListedInTheBackground(t *testing.T) {
	for _, failure := range []error{nil, errors.New("the list cannot be read")} {
		c := file(t, nil)
		first := heap.New(c)
		gap, last := appendTo(t, first, noise.Bytes(1, 10_000)), appendTo(t, first, noise.Bytes(2, 10))

		synctest.Test(t, func(t *testing.T) {
			h := heap.New(c)
			defer h.Close()
			proceed := make(chan struct{})
			h.SetLiveLater(slowly(proceed, failure, last), 10)
			meanwhile := appendTo(t, h, noise.Bytes(3, 1000))
			close(proceed)
			synctest.Wait()
			data := noise.Bytes(4, 1000)
			at, err := h.Append(sha256.Sum256(data), data)
			if !errors.Is(err, failure) || err == nil && at.Offset != gap.Offset {
				t.Errorf("after a list that ended with %v: the record lies at %d, the free range at %d: %v", failure, at.Offset, gap.Offset, err)
			}
			readBack(t, h, meanwhile, noise.Bytes(3, 1000))
		})
	}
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

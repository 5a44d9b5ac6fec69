package heap_test

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// These bytes are in files and must never change.
func TestShortRecordsStayAsTheyAre(t *testing.T) {
	c := file(t, nil)
	h := heap.New(c)
	for data, want := range map[string]string{
		"hello\n": "53447306600008693df968656c6c6f0a",
		string(bytes.Repeat([]byte("file 100 1\n"), 7)): "5344734db0015151a7d028b52ffd204d9500005866696c652031303020310a01540b032777",
	} {
		record, _ := hex.DecodeString(want)
		off, err := c.Allocate(int64(len(record)))
		if err := errors.Join(err, c.WriteAt(off, record)); err != nil {
			t.Fatal(err)
		}
		readBack(t, h, heap.Location{Offset: off, Size: int64(len(data)), Stored: int64(len(record) - 10)}, []byte(data))
	}
}

func TestEveryBitOfAShortRecordIsChecked(t *testing.T) {
	t.Run("plain", func(t *testing.T) { everyBitIsChecked(t, file(t, nil), 10) })
	t.Run("encrypted", func(t *testing.T) { everyBitIsChecked(t, sealedFile(t, nil), 42) })
}

func everyBitIsChecked(t *testing.T, c *container.Container, overhead int) {
	h := heap.New(c)
	if err := h.Compress(1, heap.BlockSize); err != nil {
		t.Fatal(err)
	}
	for _, data := range [][]byte{noise.Bytes(1, 20), bytes.Repeat([]byte("abcd"), 256)} {
		loc := appendTo(t, h, data)
		record := make([]byte, h.End(loc)-loc.Offset)
		if _, err := c.ReadAt(record, loc.Offset); err != nil || len(record) > 30+overhead {
			t.Fatalf("a record of %d bytes, %v", len(record), err)
		}
		if err := h.ReadAt(loc, sha256.Sum256(nil), make([]byte, 1), 0); !errors.Is(err, heap.ErrCorrupt) {
			t.Errorf("read as another chunk: %v", err)
		}
		for bit := range 8 * len(record) {
			flipped := bytes.Clone(record)
			flipped[bit/8] ^= 1 << (bit % 8)
			if err := c.WriteAt(loc.Offset, flipped); err != nil {
				t.Fatal(err)
			}
			mustFindDamage(t, h, loc, data, bit/8)
		}
	}
}

func TestAShortEncryptedRecordHasItsOwnSaltAndOpensOnlyAtItsPlace(t *testing.T) {
	c := sealedFile(t, nil)
	h := heap.New(c)
	data := []byte("the same bytes twice")
	first, second := appendTo(t, h, data), appendTo(t, h, data)
	both := make([]byte, h.End(second)-first.Offset)
	if _, err := c.ReadAt(both, first.Offset); err != nil || len(both) != 2*(len(data)+42) {
		t.Fatalf("two records take %d bytes, %v", len(both), err)
	}
	one, other := both[:len(both)/2], both[len(both)/2:]
	if bytes.Equal(one[:20], other[:20]) || bytes.Contains(both, data) || bytes.Equal(one[20:26], other[20:26]) {
		t.Errorf("the records are % x and % x", one, other)
	}
	if err := c.WriteAt(second.Offset, one); err != nil {
		t.Fatal(err)
	}
	readBack(t, h, first, data)
	mustFindDamage(t, h, second, data, 0)
}

// A scan reads 1 MiB at a time, and skips holes.
func TestScanFindsEncryptedRecordsAtAnyOffset(t *testing.T) {
	for _, shift := range []int64{0, 1, 19, 20, 25, 26, 33, 50} {
		c := sealedFile(t, nil)
		h := heap.New(c)
		var want, got []heap.Found
		for i, data := range [][]byte{[]byte("SDs"), noise.Bytes(1, 4096), noise.Bytes(2, 4095), []byte("x")} {
			gap := int64(i)
			if i == 0 {
				gap = 1<<20 - c.Tail() - shift
			}
			if _, err := c.Allocate(gap); err != nil {
				t.Fatal(err)
			}
			want = append(want, heap.Found{Location: appendTo(t, h, data), Digest: sha256.Sum256(data), Whole: true})
		}
		for found, err := range h.Scan(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, found)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%d bytes before the border: found %v, want %v", shift, got, want)
		}
	}
}

// FuzzSealedShortRecord changes a short encrypted record, and what the catalog says about it.
func FuzzSealedShortRecord(f *testing.F) {
	c := sealedFile(f, nil)
	h := heap.New(c)
	data := noise.Bytes(1, 100)
	loc := appendTo(f, h, data)
	record := make([]byte, h.End(loc)-loc.Offset)
	if _, err := c.ReadAt(record, loc.Offset); err != nil {
		f.Fatal(err)
	}
	f.Add([]byte{}, loc.Size, loc.Stored)
	f.Add([]byte{23: 1}, loc.Size+1, loc.Stored)
	f.Fuzz(func(t *testing.T, mask []byte, size, stored int64) {
		changed := bytes.Clone(record)
		subtle.XORBytes(changed, changed, mask)
		if err := c.WriteAt(loc.Offset, changed); err != nil {
			t.Fatal(err)
		}
		at := heap.Location{Offset: loc.Offset, Size: size, Stored: stored}
		err := h.ReadRaw(at, nil, 0)
		if intact := at == loc && bytes.Equal(changed, record); intact != (err == nil) {
			t.Errorf("intact: %v, but the error is %v", intact, err)
		}
	})
}

// headless is a file whose superblocks are lost, so that it may be dense or not.
type headless struct{ *container.Container }

func (headless) HasUnpaddedRecords() bool { return true }

// A scan reads 1 MiB at a time: the records lie across that border in every way.
func TestScanFindsRecordsAtAnyOffsetInAFileOfUnknownVersion(t *testing.T) {
	for shift := range int64(24) {
		c := file(t, nil)
		if shift == 0 {
			c = padded(t, nil)
		}
		if _, err := c.Allocate(1<<20 - c.Tail() - shift); err != nil {
			t.Fatal(err)
		}
		var want, got []heap.Found
		for _, data := range [][]byte{[]byte("SDs"), noise.Bytes(1, 1025), []byte("x")} {
			want = append(want, heap.Found{Location: appendTo(t, heap.New(c), data), Digest: sha256.Sum256(data), Whole: true})
		}
		h := heap.New(headless{c})
		for found, err := range h.Scan(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, found)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%d bytes before the border: found %v, want %v", shift, got, want)
		}
		readBack(t, h, want[2].Location, []byte("x"))
	}
}

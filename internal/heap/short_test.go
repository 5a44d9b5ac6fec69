package heap_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/heap"
	"github.com/stardustdb/stardust/internal/noise"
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
		off, err := c.Take(int64(len(record)))
		if err := errors.Join(err, c.WriteAt(off, record)); err != nil {
			t.Fatal(err)
		}
		readBack(t, h, heap.Location{Offset: off, Size: int64(len(data)), Stored: int64(len(record) - 10)}, []byte(data))
	}
}

func TestEveryBitOfAShortRecordIsChecked(t *testing.T) {
	c := file(t, nil)
	h := heap.New(c)
	if err := h.Compress(1, heap.BlockSize); err != nil {
		t.Fatal(err)
	}
	for _, data := range [][]byte{noise.Bytes(1, 20), bytes.Repeat([]byte("abcd"), 256)} {
		loc := appendTo(t, h, data)
		record := make([]byte, h.End(loc)-loc.Offset)
		if _, err := c.ReadAt(record, loc.Offset); err != nil || len(record) > 40 {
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

// headless is a file whose superblocks are lost, so that it may be dense or not.
type headless struct{ *container.Container }

func (headless) Dense() bool { return true }

// A scan reads 1 MiB at a time: the records lie across that border in every way.
func TestScanFindsRecordsAtAnyOffsetInAFileOfUnknownVersion(t *testing.T) {
	for shift := range int64(24) {
		c := file(t, nil)
		if shift == 0 {
			c = padded(t, nil)
		}
		if _, err := c.Take(1<<20 - c.Tail() - shift); err != nil {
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

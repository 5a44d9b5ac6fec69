package heap_test

import (
	"bytes"
	"crypto/sha256"
	"os"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/heap"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestAHoleIsErasedAroundARecordThatHasTakenAPartOfIt(t *testing.T) {
	c := file(t, nil)
	h := heap.New(c)
	defer h.Close()
	add := func(data []byte) heap.Location {
		loc, err := h.Append(sha256.Sum256(data), data)
		kit.Must(t, err)
		return loc
	}
	secret, small := noise.Bytes(1, 20_000), noise.Bytes(2, 100)
	h.Free(add(secret))
	hole := h.Holes()[0]
	loc := add(small)
	_, err := h.Punch(hole, true)
	kit.Must(t, err, h.Read(loc, sha256.Sum256(small), make([]byte, len(small))))
	data, err := os.ReadFile(c.Path())
	kit.Must(t, err)
	if loc.Offset != hole.Offset || bytes.Contains(data, secret[10_000:10_064]) {
		t.Errorf("the hole %+v, with a record at %d, has kept its bytes", hole, loc.Offset)
	}
}

func TestAHoleIsPunchedOnceUntilItIsUsedAgain(t *testing.T) {
	h := heap.New(file(t, nil))
	defer h.Close()
	for _, size := range []int{50_000, 10_000} {
		data := noise.Bytes(1, size)
		loc, err := h.Append(sha256.Sum256(data), data)
		if err != nil || len(h.NewHoles()) > 0 {
			t.Fatalf("after an append: %v, %v", h.NewHoles(), err)
		}
		h.Free(loc)
		can, err := h.Punch(h.NewHoles()[0], false)
		if err == nil && !can {
			t.Skip("the file system has no holes")
		}
		if err != nil || len(h.NewHoles()) > 0 {
			t.Fatalf("after a punch: %v, %v", h.NewHoles(), err)
		}
	}
}

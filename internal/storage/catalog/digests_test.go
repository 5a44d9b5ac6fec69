package catalog

import (
	"crypto/sha256"
	"errors"
	"strconv"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

func numbered(i int) digest.Digest { return sha256.Sum256([]byte(strconv.Itoa(i))) }

// addNumbered adds, by turns, a payload with its chunk, a chunk alone, and a payload alone.
func addNumbered(tx *Tx, from, until int) (err error) {
	for i := from; i < until && err == nil; i++ {
		c := Chunk{Digest: numbered(i), Offset: int64(i+1) * 64, Size: 10, Stored: 10}
		switch i % 3 {
		case 0:
			err = tx.PutSingle(&c)
		case 1:
			err = tx.PutChunk(&c)
		default:
			err = tx.PutPayload(&Payload{Digest: c.Digest}, func(func(ChunkRef) bool) {})
		}
	}
	return err
}

func TestTheFilterOfDigestsLacksOnlyWhatTheTablesLack(t *testing.T) {
	const before, after = leastFiltered, leastFiltered + 100
	c := openTest(t)
	write(t, c, func(tx *Tx) error { return addNumbered(tx, 0, before-1) })
	write(t, c, func(tx *Tx) error { return addNumbered(tx, before-1, before) })
	if c.Lacks(numbered(-1)) {
		t.Error("a small job has made a filter")
	}
	write(t, c, func(tx *Tx) error { return addNumbered(tx, before, after) })
	for i := range after {
		if c.Lacks(numbered(i)) {
			t.Fatalf("it lacks digest %d", i)
		}
	}
	passed := 0
	for i := after; i < after+1000; i++ {
		if !c.Lacks(numbered(i)) {
			passed++
		}
	}
	if passed > 10 {
		t.Errorf("%d of 1000 absent digests must be looked up", passed)
	}

	undo := errors.New("rolled back")
	_ = c.Write(t.Context(), func(tx *Tx) error { return errors.Join(addNumbered(tx, 3000, 3001), undo) })
	write(t, c, func(tx *Tx) error {
		for i, want := range map[int]bool{0: true, after - 3: true, 3000: false} {
			_, hasChunk, errChunk := tx.ChunkByDigest(numbered(i - i%3))
			_, hasPayload, errPayload := tx.Payload(numbered(i - i%3))
			if hasChunk != want || hasPayload != want || errChunk != nil || errPayload != nil {
				t.Errorf("digest %d: chunk %v, %v; payload %v, %v", i, hasChunk, errChunk, hasPayload, errPayload)
			}
		}
		return nil
	})
}

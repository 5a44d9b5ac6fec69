package catalog

import (
	"context"
	"testing"
)

// endsLater is a context that ends once it has been asked so many times.
type endsLater struct {
	context.Context //nolint:containedctx // it is one
	left            int
}

func (c *endsLater) Err() error {
	c.left--
	if c.left < 0 {
		return context.Canceled
	}
	return nil
}

// atEveryInterruption reads with contexts that end later and later, until one lasts.
func atEveryInterruption(t *testing.T, c *Catalog, read func(context.Context, *View) error) {
	t.Helper()
	for moment := 0; ; moment++ {
		ctx := &endsLater{t.Context(), moment}
		err := c.Read(t.Context(), Live, func(v *View) error { return read(ctx, v) })
		if ctx.left >= 0 {
			if err != nil {
				t.Error(err)
			}
			return
		}
	}
}

// withPayloads returns tables with so many payloads of one chunk each.
func withPayloads(t *testing.T, count int) *Catalog {
	t.Helper()
	c := openTest(t)
	err := c.Write(t.Context(), func(tx *Tx) error {
		for i := range int64(count) {
			chunk := Chunk{Digest: [32]byte{byte(i)}, Offset: 4096 * (i + 1), Size: 10, Stored: 10}
			err := tx.PutSingle(&chunk)
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAnInterruptedCheckFindsNoDamage(t *testing.T) {
	atEveryInterruption(t, withPayloads(t, 5), func(ctx context.Context, v *View) error {
		_, err := v.Chunk(1) // a statement that is not yet prepared would notice the interruption
		if err != nil {
			t.Fatal(err)
		}
		counts, err := v.Check(ctx, func(problem error) { t.Error(problem) })
		if err == nil && counts.Payloads != 5 {
			t.Errorf("%d of 5 payloads, and no error", counts.Payloads)
		}
		return err
	})
}

// The caller takes the space of the chunks that it is not told of for free.
func TestAnInterruptedListOfChunksIsAnError(t *testing.T) {
	const chunks = 5
	c := withPayloads(t, chunks)
	atEveryInterruption(t, c, func(ctx context.Context, v *View) error {
		listed := 0
		err := v.EveryChunk(ctx, func(*Chunk) bool {
			listed++
			return true
		})
		if err == nil && listed != chunks {
			t.Errorf("%d of %d chunks, and no error", listed, chunks)
		}
		return err
	})
}

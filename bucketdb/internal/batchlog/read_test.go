package batchlog

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// mustRange checks that Range yields exactly the batches that it is asked for.
func (l *testLog) mustRange(first, last int64) {
	l.t.Helper()
	next := first
	for b, err := range l.Range(l.t.Context(), first, last) {
		if err != nil || b.Number != next {
			l.t.Fatalf("%d to %d: batch %d is %v, %v", first, last, next, b, err)
		}
		next++
	}
	if next != last+1 {
		l.t.Fatalf("%d to %d ended before %d", first, last, next)
	}
}

func TestEveryRangeIsReadInOrder(t *testing.T) {
	const n = 22
	l := newLog(t, n)
	if err := l.WriteBundles(t.Context(), 0, 0, n); err != nil {
		t.Fatal(err)
	}
	for last := int64(1); last <= n; last++ {
		for first := range last {
			l.mustRange(first+1, last)
		}
	}
}

func TestScanGoesOnPastAMissingBatch(t *testing.T) {
	l := newLog(t, 4)
	l.remove(Path(2))
	var damaged []bool
	for _, err := range l.Scan(t.Context(), 1, 4) {
		damaged = append(damaged, errors.Is(err, damage.Err))
	}
	if !slices.Equal(damaged, []bool{false, true, false, false}) {
		t.Errorf("damaged: %v", damaged)
	}
}

// bodyCounter counts the bytes of the answers that are read.
type bodyCounter struct {
	objectstore.Store
	bytes atomic.Int64
}

func (c *bodyCounter) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return len(p), nil
}

func (c *bodyCounter) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	result, err := c.Store.Get(ctx, path, options)
	if err == nil {
		result.Body = io.NopCloser(io.TeeReader(result.Body, c))
	}
	return result, err
}

func TestFewLargeBatchesAreReadAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const batches, rows = 8, maxPrefetchSize / 30
		l, size := newLog(t, 0), 0
		for n := range int64(batches) {
			b := &bucketformat.Batch{Identity: l.identity, Number: n + 1, Previous: digest.Digest{byte(n)}, Time: time.Unix(1, 0), After: replica.Position{Payload: rows}}
			for row := range int64(rows) {
				b.Rows.Payloads = append(b.Rows.Payloads, replica.Payload{Row: row + 1, Digest: sha256.Sum256(nil)})
			}
			data := b.Encode()
			l.write(Path(n+1), data)
			size = len(data)
		}
		counter := &bodyCounter{Store: l.store}
		l.store = counter
		seen := int64(0)
		for got, err := range l.Scan(t.Context(), 1, batches) {
			synctest.Wait()
			if seen++; err != nil || got.Number != seen || counter.bytes.Load() > (seen+urgentBatches)*int64(size) {
				t.Fatalf("at batch %d, %d bytes were read of batches of %d: %v", seen, counter.bytes.Load(), size, err)
			}
		}
		if seen != batches {
			t.Errorf("%d batches", seen)
		}
	})
}

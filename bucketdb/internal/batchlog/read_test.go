package batchlog

import (
	"errors"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/bucketdb/internal/damage"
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

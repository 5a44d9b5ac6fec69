package batchlog

import (
	"context"
	"errors"
	"testing"

	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
)

func TestTheHeadIsFoundFromAnyKnownBatch(t *testing.T) {
	if head, err := newLog(t, 0).Head(t.Context()); head != nil || err != nil {
		t.Errorf("an empty log has the head %v, %v", head, err)
	}
	for n := int64(1); n <= 20; n++ {
		l := newLog(t, n)
		for known := range n + 1 {
			if head, err := l.HeadFrom(t.Context(), known); err != nil || head.Number != n {
				t.Fatalf("%d batches, %d known: %v, %v", n, known, head, err)
			}
		}
	}
}

func TestTheHeadTakesLogarithmicRequests(t *testing.T) {
	l, requests := newLog(t, 1000), 0
	l.script(func(string, objectstore.Path) storetest.Fault { requests++; return storetest.Fault{} })
	if _, err := l.Head(t.Context()); err != nil || requests > 2*10+3 {
		t.Errorf("%d requests, %v", requests, err)
	}
}

// maintenancePage answers every request with the first batch.
type maintenancePage struct{ objectstore.Store }

func (s maintenancePage) Get(ctx context.Context, _ objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	return s.Store.Get(ctx, Path(1), options)
}

func TestTheSearchEndsIfEveryNumberIsFound(t *testing.T) {
	l := newLog(t, 1)
	l.store = maintenancePage{l.store}
	if head, err := l.Head(t.Context()); err == nil || errors.Is(err, damage.Err) {
		t.Errorf("%v, %v", head, err)
	}
}

func TestAGapIsNotTakenForTheEnd(t *testing.T) {
	l := newLog(t, 7)
	l.remove(Path(4))
	if _, err := l.Head(t.Context()); !errors.Is(err, damage.Err) {
		t.Errorf("Head: %v", err)
	}
	if err := l.CheckNoGaps(t.Context(), 1, 7); !errors.Is(err, damage.Err) || damage.ObjectPath(err) != string(Path(4)) {
		t.Errorf("across the gap: %v", err)
	}
	if err := l.CheckNoGaps(t.Context(), 4, 7); err != nil {
		t.Errorf("after the gap: %v", err)
	}
}

package batchlog

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
)

func TestBundlesSaveRequests(t *testing.T) {
	l := newLog(t, 21)
	if err := l.WriteBundles(t.Context(), 0, 0, 21); err != nil {
		t.Fatal(err)
	}
	var gets atomic.Int64
	l.script(func(op string, _ objectstore.Path) storetest.Fault {
		if op == storeop.Get {
			gets.Add(1)
		}
		return storetest.Fault{}
	})
	l.mustRange(1, 21)
	if n := gets.Load(); n != 5 { // 1-16 and 17-20, the last batch of each, and 21
		t.Errorf("%d GETs", n)
	}
}

func TestADamagedBundleIsReportedAndTheLogIsRead(t *testing.T) {
	l, s := newLog(t, 4), Span{1, 4}
	l.write(s.Path(), []byte("hello"))
	if _, err := l.GetBundle(t.Context(), s); !errors.Is(err, damage.Err) {
		t.Errorf("GetBundle: %v", err)
	}
	l.mustRange(1, 4)
	if n := len(l.problems); n != 1 || !errors.Is(<-l.problems, ErrFallback) {
		t.Errorf("%d problems, want one that says that the log is read", n)
	}
}

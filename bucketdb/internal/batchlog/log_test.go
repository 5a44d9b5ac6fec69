package batchlog

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// testLog is a log in memory with bundles of 4 and 16 batches, and what it reported.
type testLog struct {
	*Log
	t        *testing.T
	problems chan error
}

// newLog returns a log of n batches.
func newLog(t *testing.T, n int64) *testLog {
	t.Helper()
	l := &testLog{t: t, problems: make(chan error, 100)}
	l.Log = New(memory.New(nil), bucketformat.Identity{1}, func(err error) { l.problems <- err })
	l.BundleSizes, l.ShortBundleSize = []int64{4, 16}, 0
	var previous digest.Digest
	for i := range n {
		data := (&bucketformat.Batch{Identity: l.identity, Number: i + 1, Previous: previous, Time: time.Unix(1, 0)}).Encode()
		l.write(Path(i+1), data)
		previous = bucketformat.BatchDigest(data)
	}
	return l
}

func (l *testLog) write(path objectstore.Path, data []byte) {
	l.t.Helper()
	if _, err := l.store.Put(l.t.Context(), path, objectstore.Bytes(data), nil); err != nil {
		l.t.Fatal(err)
	}
}

func (l *testLog) remove(path objectstore.Path) {
	l.t.Helper()
	if err := l.store.Delete(l.t.Context(), path); err != nil {
		l.t.Fatal(err)
	}
}

// script lets a function see, and spoil, all later requests.
func (l *testLog) script(fault func(op string, path objectstore.Path) storetest.Fault) {
	l.store = storetest.Faulty(l.store, storetest.FaultyOptions{Script: fault})
}

func TestOnlyTheBatchOfANameIsReadFromIt(t *testing.T) {
	l := newLog(t, 1)
	if _, err := l.Get(t.Context(), 2); !errors.Is(err, objectstore.ErrNotFound) {
		t.Errorf("Get past the end: %v", err)
	}
	if _, err := l.GetRequired(t.Context(), 2); !errors.Is(err, damage.Err) {
		t.Errorf("MustGet past the end: %v", err)
	}
	for name, data := range map[string][]byte{
		"another number":   (&bucketformat.Batch{Identity: l.identity, Number: 1, Time: time.Unix(1, 0)}).Encode(),
		"another database": (&bucketformat.Batch{Identity: bucketformat.Identity{2}, Number: 2, Time: time.Unix(1, 0)}).Encode(),
		"no batch":         []byte("hello"),
	} {
		l.write(Path(2), data)
		if _, err := l.Get(t.Context(), 2); !errors.Is(err, damage.Err) || !strings.Contains(err.Error(), string(Path(2))) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

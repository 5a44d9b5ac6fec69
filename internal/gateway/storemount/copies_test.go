//go:build linux

package storemount

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

func TestAWriteOnceCopyIsReadWhileTheBucketFailsOrHangs(t *testing.T) {
	for _, outage := range []storetest.Fault{{Before: storetest.ErrInjected}, {Delay: time.Hour}} {
		var fault atomic.Pointer[storetest.Fault]
		fault.Store(&storetest.Fault{})
		store := storetest.Faulty(storeOf(t, "d/local"), storetest.FaultyOptions{Script: func(string, objectstore.Path) storetest.Fault { return *fault.Load() }})
		m := openMirror(t, store, &mirror.KeepAll{WithoutWarming: true})
		if err := m.Handle().Fetch("d/local").Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		fault.Store(&outage)
		if got := sh(t, mounted(t, m, &Options{Copies: m.Handle()}), "cat d/local"); got != "d/local" {
			t.Errorf("%+v: %q", outage, got)
		}
	}
}

func TestOnlyAFileThatIsReadOnIsDownloaded(t *testing.T) {
	store, content := storeOf(t), noise.Bytes(1, 12<<20)
	if _, err := store.Put(t.Context(), "large", objectstore.Bytes(content), nil); err != nil {
		t.Fatal(err)
	}
	m, err := mirror.Open(t.Context(), t.TempDir(), store, &mirror.KeepAll{WithoutWarming: true}, &mirror.Options{StreamMisses: true})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	dir := mounted(t, m, &Options{Copies: m.Handle()})
	sh(t, dir, "head -c 4 large; tail -c 4 large")
	if stats := m.Handle().Stats(); stats.Objects != 0 || stats.BusyPaths != 0 {
		t.Errorf("after eight bytes: %+v", stats)
	}
	if got := sh(t, dir, "cat large"); got != string(content) {
		t.Errorf("%d other bytes", len(got))
	}
	if stats := m.Handle().Stats(); stats.Objects != 1 && stats.BusyPaths == 0 {
		t.Errorf("after all: %+v", stats)
	}
}

// heads is a store that counts its HEADs.
type heads struct {
	objectstore.Store
	count atomic.Int64
}

func (h *heads) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options != nil && options.Head {
		h.count.Add(1)
	}
	return h.Store.Get(ctx, path, options)
}

func TestAnOpenIsConfirmedOnceHoweverMuchIsRead(t *testing.T) {
	store := &heads{Store: storeOf(t)}
	if _, err := store.Put(t.Context(), "large", objectstore.Bytes(noise.Bytes(1, 24<<20)), nil); err != nil {
		t.Fatal(err)
	}
	m, err := mirror.Open(t.Context(), t.TempDir(), store, &mirror.KeepAll{WithoutWarming: true}, &mirror.Options{StreamMisses: true, WithoutRemoteScan: true})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	name := filepath.Join(mounted(t, m, &Options{Copies: m.Handle(), Refresh: time.Hour}), "large")
	for _, when := range []string{"before it has a copy", "with a copy"} {
		store.count.Store(0)
		file, err := os.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		opening := store.count.Load()
		if err := m.Handle().Fetch("large").Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		store.count.Store(0)
		for _, offset := range []int64{20 << 20, 10 << 20, 0} {
			if _, err := file.ReadAt(make([]byte, 100), offset); err != nil {
				t.Error(err)
			}
		}
		if err := file.Close(); err != nil || opening != 1 || store.count.Load() != 0 {
			t.Errorf("opened %s: %d HEADs for the open and %d for the reads, %v", when, opening, store.count.Load(), err)
		}
	}
}

//go:build linux

package storemount

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

func TestACopyIsReadWhileTheBucketFailsOrHangs(t *testing.T) {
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

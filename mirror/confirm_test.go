package mirror_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/simfs"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// watched is a mirror with a copy of "k", whose reads of the remote are counted and can fail.
type watched struct {
	*testing.T
	m           *mirror.Mirror
	other       objectstore.Store // another client's way to the remote
	heads, gets atomic.Int64
	failures    atomic.Int64 // how many of the next calls fail
}

func withWatched(t *testing.T, policy mirror.Policy, options mirror.Options, test func(w *watched)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &watched{T: t, other: memory.New(nil)}
		remote := storetest.Faulty(w.other, storetest.FaultyOptions{Script: func(op string, _ objectstore.Path) (f storetest.Fault) {
			switch op {
			case storeop.Head:
				w.heads.Add(1)
			case storeop.Get:
				w.gets.Add(1)
			}
			if w.failures.Add(-1) >= 0 {
				f.Before = objectstore.Transient(storetest.ErrInjected, 0)
			}
			return f
		}})
		options.VFS, options.WithoutRemoteScan = simfs.New(), true
		var err error
		if w.m, err = mirror.Open(t.Context(), dir, remote, policy, &options); err != nil {
			t.Fatal(err)
		}
		defer w.m.Close()
		w.put(w.m, "old")
		test(w)
	})
}

func (w *watched) put(store objectstore.Store, text string) {
	w.Helper()
	if _, err := store.Put(w.Context(), "k", objectstore.Bytes([]byte(text)), nil); err != nil {
		w.Fatal(err)
	}
}

// want reads "k", and checks its text and the requests that the read has made.
func (w *watched) want(text string, heads, gets int64) {
	w.Helper()
	w.heads.Store(0)
	w.gets.Store(0)
	got, _, err := objectstore.ReadAll(w.Context(), w.m, "k")
	synctest.Wait()
	if err != nil || string(got) != text || w.heads.Load() != heads || w.gets.Load() != gets {
		w.Errorf("%q, %v, by %d HEADs and %d GETs; want %q by %d and %d", got, err, w.heads.Load(), w.gets.Load(), text, heads, gets)
	}
}

func TestNoPolicyForGeneralUseReturnsAReplacedOrDeletedObject(t *testing.T) {
	for _, streams := range []bool{false, true} {
		rules, _ := mirror.NewRules(mirror.Keep(""))
		lru, _ := mirror.NewLRU(1 << 20)
		for _, policy := range []mirror.Policy{&mirror.KeepAll{WithoutWarming: true}, rules, lru} {
			withWatched(t, policy, mirror.Options{StreamMisses: streams}, func(w *watched) {
				w.want("old", 1, 0)
				w.put(w.other, "new")
				w.want("new", 1, 1)
				w.want("new", 1, 0)
				if _, err := w.m.Evict(w.Context(), "k"); err != nil {
					w.Fatal(err)
				}
				w.want("new", 0, 1)
				if err := w.other.Delete(w.Context(), "k"); err != nil {
					w.Fatal(err)
				}
				if got, _, err := objectstore.ReadAll(w.Context(), w.m, "k"); !errors.Is(err, objectstore.ErrNotFound) {
					w.Errorf("%T: a deleted object is read as %q, %v", policy, got, err)
				}
			})
		}
	}
}

// keepsImmutable is a policy that knows all its objects to be immutable.
type keepsImmutable struct{ mirror.KeepAll }

func (*keepsImmutable) IsImmutable(objectstore.Path) bool { return true }

func TestAPromisedCopyIsReadWithoutARequest(t *testing.T) {
	all := mirror.KeepAll{WithoutWarming: true}
	local, _ := mirror.NewRules(mirror.Rule{Read: mirror.ReadLocal, Write: mirror.WriteMirror})
	for name, c := range map[string]struct {
		policy  mirror.Policy
		options mirror.Options
	}{
		"WriteOnce":         {&all, mirror.Options{WriteOnce: true}},
		"Immutable":         {&all, mirror.Options{Immutable: func(objectstore.Path) bool { return true }}},
		"an ImmutableNamer": {&keepsImmutable{all}, mirror.Options{Immutable: func(objectstore.Path) bool { return false }}},
		"the RFC's route":   {local, mirror.Options{}},
	} {
		t.Run(name, func(t *testing.T) {
			withWatched(t, c.policy, c.options, func(w *watched) { w.want("old", 0, 0) })
		})
	}
}

func TestAConfirmationOutlastsAFailedCallButNotAnOutage(t *testing.T) {
	withWatched(t, &mirror.KeepAll{WithoutWarming: true}, mirror.Options{}, func(w *watched) {
		w.failures.Store(2)
		w.want("old", 3, 0)
		w.failures.Store(1 << 30)
		began := time.Now() // simulated
		if got, _, err := objectstore.ReadAll(w.Context(), w.m, "k"); !errors.Is(err, storetest.ErrInjected) || time.Since(began) > 15*time.Second {
			w.Errorf("%q, %v after %v", got, err, time.Since(began))
		}
		w.failures.Store(0)
		w.want("old", 1, 0)
	})
}

func TestAReadOfADamagedCopyGetsTheRightBytesByDefault(t *testing.T) {
	bubble(t, func(e *env) {
		data := big(200_000)
		e.put("a/x", data)
		e.damage(".obj", 100_000)
		if got, err := e.read("a/x", nil); err != nil || got != data {
			e.Errorf("%d bytes that are not the object's, %v", len(got), err)
		}
	})
}

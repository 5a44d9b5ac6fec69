package dbstore_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore"
)

// oneKey is a store with the single key d/k.
type oneKey struct {
	testing.TB
	db    *stardust.DB
	store *dbstore.Store
	puts  int
}

func newOneKey(t testing.TB, versions int) *oneKey {
	k := &oneKey{TB: t, db: openDB(t)}
	for range versions {
		k.put()
	}
	k.store = k.newStore()
	return k
}

func (k *oneKey) must(_ any, err error) {
	k.Helper()
	if err != nil {
		k.Fatal(err)
	}
}

func (k *oneKey) newStore() *dbstore.Store {
	return dbstore.New(k.db, "data", nil)
}

func (k *oneKey) put() {
	k.puts++
	k.must(k.db.Tree().Put("data/d/k", strings.NewReader(fmt.Sprint(k.puts)), &stardust.PutOptions{Parents: true}))
}

func (k *oneKey) ids() (ids []string) {
	for versions, err := range k.store.Versions(k.Context(), &objectstore.ListOptions{Prefix: "d/k"}) {
		k.must(nil, err)
		for _, v := range versions {
			ids = append(ids, v.Version)
		}
	}
	return ids
}

func (k *oneKey) delete(store *dbstore.Store, id string) error {
	return store.DeleteVersions(k.Context(), map[objectstore.Path][]string{"d/k": {id}})["d/k"]
}

// step does one thing, to which a store that remembers and a new one must answer alike.
func (k *oneKey) step(random *rand.Rand, store *dbstore.Store) error {
	ids, tree := k.ids(), k.db.Tree()
	switch n := random.IntN(20); {
	case n < 7 || ids == nil:
		k.put()
	case n < 9:
		return k.store.Delete(k.Context(), "d/k")
	case n == 9:
		_, err := k.db.Forget(k.Context(), &stardust.ForgetOptions{KeepLast: 10})
		return err
	case n == 10:
		directory, err := nodes.Resolve(tree, []string{"data", "data/d"}[random.IntN(2)])
		if err != nil {
			return err
		}
		k.must(tree.Move(directory.Entity, 0, "away", 0, false))
		k.must(tree.Move(directory.Entity, directory.Parent, directory.Name, 0, false))
	case n < 13:
		return k.delete(k.newStore(), ids[random.IntN(min(len(ids), 3))])
	default:
		return k.delete(store, ids[random.IntN(min(len(ids), 3))])
	}
	return nil
}

func TestARememberedHistoryFollowsEveryWriter(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	for seed := range uint64(8) {
		warm, cold := newOneKey(t, 8), newOneKey(t, 8)
		first, second := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 1))
		for step := range 50 {
			got, want := warm.step(first, warm.store), cold.step(second, cold.newStore())
			if (got == nil) != (want == nil) || !slices.Equal(warm.ids(), cold.ids()) {
				t.Fatalf("seed %d, step %d: %q and %v, want %q and %v", seed, step, warm.ids(), got, cold.ids(), want)
			}
		}
	}
}

// Allocations stand for the work, since each look at the database makes some.
func TestDeletingAVersionCostsTheSameAmongMany(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	cost := func(versions int) uint64 {
		k := newOneKey(t, versions)
		ids := k.ids()
		slices.Reverse(ids[versions/2:]) // the newest first, and then the oldest
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for _, id := range ids {
			k.must(nil, k.delete(k.store, id))
		}
		runtime.ReadMemStats(&after)
		if k.ids() != nil {
			t.Errorf("%q are left", k.ids())
		}
		return after.Mallocs - before.Mallocs
	}
	few, many := cost(30), cost(300)
	if many > 12*few {
		t.Errorf("30 versions take %d allocations, and 300 take %d", few, many)
	}
}

package bucketdb

import (
	"iter"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// variant says what the members of a simulation do besides pushing and pulling.
type variant struct {
	live  bool // they open their replicas through the bucket
	trims bool // their GCs delete tombstones
}

// simulate runs the schedule of a seed.
func simulate(t *testing.T, seed int, compressor *bucketformat.Compressor, v variant, keep bool) (w *world) {
	synctest.Test(t, func(t *testing.T) {
		w = newWorld(t, seed, compressor, v)
		t.Cleanup(w.killAll)
		w.keep = keep
		w.run()
	})
	return w
}

// schedules returns how many schedules TestSimulation usually runs.
func schedules() uint64 {
	if testing.Short() {
		return 100
	}
	return 1000
}

// TestSimulation runs seeded schedules. One that STARDUST_SEED selects prints its trace when it fails.
func TestSimulation(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	simulateAll(t, need.Seeds(t, schedules(), 10_000), variant{})
}

func TestRareSchedules(t *testing.T) {
	need.SlowUnderWine(t)
	t.Run("a live file closes after a commit that only the bucket took", func(t *testing.T) {
		simulateAll(t, slices.Values([]uint64{3372}), variant{live: true})
	})
	t.Run("a pull stops at a revision that was pushed before the file's content", func(t *testing.T) {
		simulateAll(t, slices.Values([]uint64{11190}), variant{})
	})
	t.Run("a clone of an earlier revision lacks payloads that the log had then", func(t *testing.T) {
		simulateAll(t, slices.Values([]uint64{1400475133}), variant{trims: true})
	})
}

// simulateAll runs the schedules of some seeds, and logs what they have reached.
func simulateAll(t *testing.T, seeds iter.Seq[uint64], v variant) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // or GC takes a third of the time
	compressor, err := bucketformat.NewCompressor()
	if err != nil {
		t.Fatal(err)
	}
	defer compressor.Close()
	totals := make(map[string]int)
	for seed := range seeds {
		totals["schedules"]++
		w := simulate(t, int(seed), compressor, v, os.Getenv(need.SeedVariable) != "")
		if t.Failed() {
			t.Fatalf("seed %d; STARDUST_SEED=%d prints what happened", seed, seed)
		}
		for what, n := range w.totals {
			totals[what] += n
		}
	}
	for _, what := range slices.Sorted(maps.Keys(totals)) {
		t.Logf("%d %s", totals[what], what)
	}
}

// TestASeedRepeats runs schedules twice and compares what happened.
func TestASeedRepeats(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	compressor, err := bucketformat.NewCompressor()
	if err != nil {
		t.Fatal(err)
	}
	defer compressor.Close()
	for seed := 1; seed <= 60; seed++ {
		one := simulate(t, seed, compressor, variant{live: seed%2 == 0}, true)
		two := simulate(t, seed, compressor, variant{live: seed%2 == 0}, true)
		if t.Failed() {
			return
		}
		for i := range min(len(one.trace), len(two.trace)) {
			if one.trace[i] != two.trace[i] {
				t.Fatalf("seed %d, line %d:\n%s\n%s", seed, i, one.trace[i], two.trace[i])
			}
		}
		if one.sum != two.sum {
			t.Fatalf("seed %d: one run was longer", seed)
		}
	}
}

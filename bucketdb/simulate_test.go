package bucketdb

import (
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// simulate runs the schedule of a seed.
func simulate(t *testing.T, seed int, compressor *bucketformat.Compressor, live, keep bool) (w *world) {
	synctest.Test(t, func(t *testing.T) {
		w = newWorld(t, seed, compressor, live)
		t.Cleanup(w.killAll)
		w.keep = keep
		w.run()
	})
	return w
}

// schedules returns how many schedules to run, and the first.
func schedules() (count, first int) {
	count, first = 1000, 1
	if testing.Short() {
		count = 100
	}
	if n, err := strconv.Atoi(os.Getenv("STARDUST_SCHEDULES")); err == nil {
		count = n
	}
	if n, err := strconv.Atoi(os.Getenv("STARDUST_SEED")); err == nil {
		count, first = 1, n
	}
	return count, first
}

// TestSimulation runs seeded schedules: 1,000 of them, 100 in short tests,
// 10,000 with STARDUST_LONG=1, as many as STARDUST_SCHEDULES says,
// or the one that STARDUST_SEED names, whose trace it prints when it fails.
func TestSimulation(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	count, first := schedules()
	if os.Getenv("STARDUST_LONG") != "" {
		count = 10000
	}
	simulateAll(t, first, count, false)
}

func TestRareSchedules(t *testing.T) {
	need.SlowUnderWine(t)
	t.Run("a live file closes after a commit that only the bucket took", func(t *testing.T) { simulateAll(t, 3372, 1, true) })
	t.Run("a pull stops at a revision that was pushed before the file's content", func(t *testing.T) { simulateAll(t, 11190, 1, false) })
}

// simulateAll runs the schedules of some seeds, and logs what they have reached.
func simulateAll(t *testing.T, first, count int, live bool) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // or GC takes a third of the time
	compressor, err := bucketformat.NewCompressor()
	if err != nil {
		t.Fatal(err)
	}
	defer compressor.Close()
	totals := make(map[string]int)
	for seed := first; seed < first+count; seed++ {
		w := simulate(t, seed, compressor, live, count == 1)
		if t.Failed() {
			t.Fatalf("seed %d; STARDUST_SEED=%d prints what happened", seed, seed)
		}
		for what, n := range w.totals {
			totals[what] += n
		}
	}
	t.Logf("%d schedules:", count)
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
		one := simulate(t, seed, compressor, seed%2 == 0, true)
		two := simulate(t, seed, compressor, seed%2 == 0, true)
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

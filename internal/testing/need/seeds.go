package need

import (
	"cmp"
	"iter"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Variables that choose the seeds of simulations.
const (
	// SeedVariable selects one seed, such as 7, or a range, such as 100-199.
	SeedVariable = "STARDUST_SEED"
	// ExploreVariable has a duration, such as 2m, for which each simulation runs new seeds.
	ExploreVariable = "STARDUST_EXPLORE"
)

// Seeds yields the seeds of a simulation, until the test has failed. The first rule that applies chooses them:
//
//   - those that [SeedVariable] selects;
//   - new ones for the time in [ExploreVariable], which it logs;
//   - the first long ones under [LongVariable];
//   - the first usual ones.
//
// It is also the mark by which "make explore" finds a simulation. The loop's body must do the seed's
// work before it returns, or the time bounds nothing: use kit.EachSeed, and not t.Parallel.
func Seeds(t testing.TB, usual, long uint64) iter.Seq[uint64] {
	t.Helper()
	switch {
	case os.Getenv(SeedVariable) != "":
		return selectedSeeds(t)
	case os.Getenv(ExploreVariable) != "":
		return newSeeds(t)
	case os.Getenv(LongVariable) != "":
		return seedRange(t, 0, long)
	default:
		return seedRange(t, 0, usual)
	}
}

// seedRange yields the seeds from first up to, but without, end.
func seedRange(t testing.TB, first, end uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for seed := first; seed < end && !t.Failed(); seed++ {
			if !yield(seed) {
				return
			}
		}
	}
}

func selectedSeeds(t testing.TB) iter.Seq[uint64] {
	t.Helper()
	from, to, _ := strings.Cut(os.Getenv(SeedVariable), "-")
	first, badFirst := strconv.ParseUint(from, 10, 63)
	last, badLast := strconv.ParseUint(cmp.Or(to, from), 10, 63)
	if badFirst != nil || badLast != nil || last < first {
		t.Fatalf("%s takes a seed, or a range such as 100-199", SeedVariable)
	}
	return seedRange(t, first, last+1)
}

func newSeeds(t testing.TB) iter.Seq[uint64] {
	t.Helper()
	budget, err := time.ParseDuration(os.Getenv(ExploreVariable))
	if err != nil || budget <= 0 {
		t.Fatalf("%s takes a duration, such as 2m", ExploreVariable)
	}
	return func(yield func(uint64) bool) {
		const billion = 1_000_000_000 // above all fixed seeds, and twice as much fits any int
		first := billion + rand.Uint64N(billion)
		seed := first
		t.Logf("%s begins at seed %d", t.Name(), first) // in case the process hangs or dies
		defer func() {
			t.Logf("%s ran %d new seeds: %s=%d-%d", t.Name(), seed-first+1, SeedVariable, first, seed)
		}()
		began := time.Now() //nolint:forbidigo // the budget is real time
		for yield(seed) && !t.Failed() && time.Since(began) < budget {
			seed++
		}
	}
}

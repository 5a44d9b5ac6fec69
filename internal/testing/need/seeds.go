package need

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"testing"
)

// SeedVariable selects one seed, such as 7, or a range, such as 100-199.
const SeedVariable = "STARDUST_SEED"

// Seeds returns those that a test is to run: what [SeedVariable] selects, or else as many as usual,
// or as long under [LongVariable].
func Seeds(t testing.TB, usual, long uint64) (seeds []uint64) {
	t.Helper()
	if os.Getenv(LongVariable) != "" {
		usual = long
	}
	from, to, _ := strings.Cut(cmp.Or(os.Getenv(SeedVariable), "0-"+strconv.FormatUint(usual-1, 10)), "-")
	first, badFirst := strconv.ParseUint(from, 10, 63)
	last, badLast := strconv.ParseUint(cmp.Or(to, from), 10, 63)
	if badFirst != nil || badLast != nil || last < first {
		t.Fatalf("%s takes a seed, or a range such as 100-199", SeedVariable)
	}
	for seed := first; seed <= last; seed++ {
		seeds = append(seeds, seed)
	}
	return seeds
}

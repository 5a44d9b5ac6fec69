package simtest_test

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/mirror/internal/simtest"
)

var whole = flag.Bool("trace", false, "print whole traces, of every seed")

// tail is how much of a trace is printed, in lines.
const tail = 80

// The guarantees hold for every seed, whatever the schedule, the faults and
// the crashes.
func TestEverySeedKeepsTheGuarantees(t *testing.T) {
	need.Long(t)
	count := uint64(3000)
	if raced || need.Short(t) {
		count = 400
	}
	start := time.Now()
	var sum simtest.Result
	ran := 0
	for seed := range need.Seeds(t, count, 100_000) {
		r := simtest.Run(t, simtest.Options{Seed: seed})
		ran++
		sum.Operations += r.Operations
		sum.Steps += r.Steps
		sum.Crashes += r.Crashes
		sum.Restarts += r.Restarts
		sum.Faults += r.Faults
		if *whole {
			t.Logf("seed %d:\n%s", seed, strings.Join(r.Trace, "\n"))
		}
		if r.Failure != "" {
			report(t, r)
		}
	}
	t.Logf("%d seeds in %v: %d operations, %d steps, %d faults, %d crashes, %d restarts",
		ran, time.Since(start).Round(time.Second), sum.Operations, sum.Steps, sum.Faults, sum.Crashes, sum.Restarts)
}

// These schedules are too rare for the first few thousand seeds.
func TestRareSchedulesKeepTheGuarantees(t *testing.T) {
	for name, seed := range map[string]uint64{
		"a read finds the object of a running download deleted": 41849,
		"a read's late not-found meets a newer download":        51023,
		"a scan's listing counts when its HEAD fails":           13112,
		"a download gives up on the HEAD for a read's draft":    32398,
		"a twin is downloaded while a hidden copy has its name": 57520,
		"a read whose bytes are taken back is told why":         1477288928,
	} {
		t.Run(name, func(t *testing.T) {
			r := simtest.Run(t, simtest.Options{Seed: seed})
			if r.Failure != "" {
				report(t, r)
			}
		})
	}
}

// report prints a failure, reduced to the fewest operations that reproduce it.
func report(t *testing.T, r simtest.Result) {
	t.Helper()
	t.Errorf("seed %d: %s", r.Seed, r.Failure)
	if again := simtest.Run(t, simtest.Options{Seed: r.Seed}); again.Failure != r.Failure {
		t.Logf("a second run ended with %q; only %d lines of the first are certain", again.Failure, r.Certain)
	}
	for n := 1; n < r.Operations; n++ {
		if short := simtest.Run(t, simtest.Options{Seed: r.Seed, Operations: n}); short.Failure != "" {
			t.Logf("with %d of %d operations: %s", n, r.Operations, short.Failure)
			r = short
			break
		}
	}
	lines := r.Trace
	if !*whole && len(lines) > tail {
		t.Logf("(%d lines before; -trace prints them)", len(lines)-tail)
		lines = lines[len(lines)-tail:]
	}
	t.Logf("trace of seed %d:\n%s", r.Seed, strings.Join(lines, "\n"))
}

// A seed decides everything: two runs have the same trace, line for line.
func TestASeedReproducesItsTrace(t *testing.T) {
	need.NoRace(t)
	if raced {
		t.Skip("the race detector orders goroutines at random")
	}
	count := uint64(300)
	if need.Short(t) {
		count = 50
	}
	compared, lines := 0, 0
	for seed := range count {
		first := simtest.Run(t, simtest.Options{Seed: seed})
		second := simtest.Run(t, simtest.Options{Seed: seed})
		certain := min(first.Certain, second.Certain)
		compared, lines = compared+certain, lines+len(first.Trace)
		if !slices.Equal(first.Trace[:certain], second.Trace[:certain]) {
			t.Fatalf("seed %d: %s", seed, difference(first.Trace, second.Trace))
		}
		// A preemption seldom changes the rest.
		for again, tries := first, 0; !slices.Equal(again.Trace, second.Trace); tries++ {
			if tries == 3 {
				t.Fatalf("seed %d never repeats: %s", seed, difference(first.Trace, second.Trace))
			}
			again, second = second, simtest.Run(t, simtest.Options{Seed: seed})
		}
	}
	t.Logf("%d of %d lines were certain", compared, lines)
	if compared == 0 {
		t.Error("every step was too slow to be compared")
	}
}

// difference describes the first line in which two traces differ.
func difference(a, b []string) string {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Sprintf("line %d of the trace differs:\n%s\n%s", i, a[i], b[i])
		}
	}
	return fmt.Sprintf("the traces have %d and %d lines", len(a), len(b))
}

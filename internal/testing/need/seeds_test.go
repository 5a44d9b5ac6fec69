package need

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// recorder is a test that keeps its last line, and that can seem to have failed.
type recorder struct {
	testing.TB
	line   string
	failed bool
}

func (r *recorder) Logf(format string, args ...any) { r.line = fmt.Sprintf(format, args...) }
func (r *recorder) Failed() bool                    { return r.failed }

func chooseSeeds(t *testing.T, seed, explore, long string) {
	t.Setenv(SeedVariable, seed)
	t.Setenv(ExploreVariable, explore)
	t.Setenv(LongVariable, long)
}

func TestVariablesChooseTheSeeds(t *testing.T) {
	for variables, want := range map[[3]string][]uint64{
		{"", "", ""}:     {0, 1},
		{"", "", "1"}:    {0, 1, 2},
		{"7", "1h", "1"}: {7},
		{"7-9", "", ""}:  {7, 8, 9},
	} {
		chooseSeeds(t, variables[0], variables[1], variables[2])
		if got := slices.Collect(Seeds(t, 2, 3)); !slices.Equal(got, want) {
			t.Errorf("%q: %v", variables, got)
		}
	}
}

func TestNewSeedsFillTheirTimeAndTheLogRepeatsThem(t *testing.T) {
	chooseSeeds(t, "", "5m", "")
	log := &recorder{TB: t}
	var runs [2][]uint64
	synctest.Test(t, func(*testing.T) {
		for i := range runs {
			for seed := range Seeds(log, 2, 3) {
				runs[i] = append(runs[i], seed)
				<-time.After(time.Minute)
			}
		}
	})
	if len(runs[0]) != 5 || slices.Equal(runs[0], runs[1]) {
		t.Errorf("two runs of five minutes had %v", runs)
	}
	_, logged, _ := strings.Cut(log.line, SeedVariable+"=")
	chooseSeeds(t, logged, "", "")
	if again := slices.Collect(Seeds(t, 2, 3)); !slices.Equal(again, runs[1]) {
		t.Errorf("%q selects %v, and the run had %v", log.line, again, runs[1])
	}
}

func TestNoSeedFollowsAFailure(t *testing.T) {
	for _, explore := range []string{"", "1h"} {
		chooseSeeds(t, "", explore, "")
		test := &recorder{TB: t}
		for seed := range Seeds(test, 2, 3) {
			if test.failed {
				t.Fatalf("seed %d follows", seed)
			}
			test.failed = true
		}
	}
}

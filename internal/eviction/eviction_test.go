package eviction_test

import (
	"encoding/csv"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// With -v, this prints the rows of the first two tables of "The traces" in
// docs/design/decisions/mirror.md.
func TestEachTraceStaysWithinItsRequestsAndBytes(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	limits := readBounds(t)
	for _, l := range loads {
		trace := setting{}.trace(l.make)
		direct, got := trace.direct(), limits.check(t, l, setting{}, trace)
		if testing.Verbose() {
			t.Logf("| %s | %d | %d | %d | %.2f |", l.name, direct.requests,
				got.requests, withForesight(trace), float64(got.bytes)/float64(direct.bytes))
		}
		wantAtMost(t, l.name, got, l.most)
	}
}

// This plays the traces that are quick at the real size of an SST. TestEachTraceInEverySetting plays all.
func TestTracesWithAFewLargeSSTs(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	limits, largest := readBounds(t), setting{size: 256 * mib}
	most := map[string]traffic{"a busy tenant comes last": {891, 849 * mib}, "four equal tenants, room for two": {3284, 576 * mib}}
	for _, l := range loads {
		for _, s := range []setting{largest, {size: 64 * mib, startsFull: true, hasNight: true}} {
			trace := s.trace(l.make)
			if !trace.isSlateDB || trace.size() > 3<<30 {
				continue
			}
			got := limits.check(t, l, s, trace)
			bound, isBounded := most[l.name]
			if isBounded && s == largest {
				wantAtMost(t, l.name, got, bound)
			}
		}
	}
}

// With -v, this prints each trace's requests. Under lru, large files take a quarter of an hour, and need STARDUST_LONG.
func TestEachTraceInEverySetting(t *testing.T) {
	need.BeforeRelease(t)
	need.Long(t)
	need.NoRace(t)
	limits := readBounds(t)
	for _, s := range settings() {
		t.Run(s.String(), func(t *testing.T) {
			for _, l := range loads {
				trace := s.trace(l.make)
				if trace.isSlateDB || s.size == 0 || os.Getenv(need.LongVariable) != "" {
					t.Logf("%q,%s,%d", l.name, s, limits.check(t, l, s, trace).requests)
				}
			}
		})
	}
}

func wantAtMost(t *testing.T, what string, got, most traffic) {
	t.Helper()
	if got.requests > most.requests || got.bytes > most.bytes {
		t.Errorf("%s: %+v, want at most %+v", what, got, most)
	}
}

// bounds has the most requests that a trace may need, by the names of its load and its setting.
type bounds map[[2]string]int64

func readBounds(t *testing.T) bounds {
	file, err := os.Open("testdata/bounds.csv")
	kit.Must(t, err)
	defer file.Close()
	rows, err := csv.NewReader(file).ReadAll()
	kit.Must(t, err)
	all := bounds{}
	for _, row := range rows[1:] {
		all[[2]string(row)], err = strconv.ParseInt(row[2], 10, 64)
		kit.Must(t, err)
	}
	return all
}

// check plays the trace of a load in a setting, and compares its requests with their bound.
func (b bounds) check(t *testing.T, l load, s setting, trace *trace) traffic {
	t.Helper()
	got, most := play(t, trace), b[[2]string{l.name, s.String()}]
	if got.requests > most {
		t.Errorf("%s, %s: %d requests, want at most %d", l.name, s, got.requests, most)
	}
	if !trace.isSlateDB && got.bytes > trace.direct().bytes*17/10 {
		t.Errorf("%s, %s: %d bytes were fetched for the %d that were read", l.name, s, got.bytes, trace.direct().bytes)
	}
	return got
}

func TestAHugeDatabaseDoesNotHideTheMissesOfABusyOne(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	trace := setting{}.trace(func(t *trace) {
		quiet, huge, busy := t.databases(1, 1, t.sst), t.databases(1, 12_000, t.sst), t.databases(1, 1, t.sst)
		t.limit, t.pace = t.sst, time.Second
		t.get(quiet...)
		for range 30 {
			t.get(huge[0], busy[0])
		}
	})
	got := play(t, trace)
	if got.requests > 30+20 {
		t.Errorf("%d requests", got.requests)
	}
}

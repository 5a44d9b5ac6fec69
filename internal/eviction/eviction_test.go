package eviction_test

import (
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// With -v, this prints the table of docs/design/decisions/mirror.md.
func TestEachTraceStaysWithinItsRequestsAndBytes(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	for _, l := range loads {
		trace := l.trace(0)
		direct, got := trace.direct(), play(t, trace)
		if testing.Verbose() {
			t.Logf("| %s | %d | %d | %d | %d | %.2f |", l.name, direct.requests, l.released, got.requests, withForesight(trace), float64(got.bytes)/float64(direct.bytes))
		}
		if got.requests > l.most.requests || got.bytes > l.most.bytes {
			t.Errorf("%s: %+v, want at most %+v", l.name, got, l.most)
		}
		if got.requests > l.released*11/10 {
			t.Errorf("%s: %d requests, and release 0.10 makes %d", l.name, got.requests, l.released)
		}
		if !trace.isSlateDB && got.bytes > direct.bytes*17/10 {
			t.Errorf("%s: %d bytes were fetched for the %d that were read", l.name, got.bytes, direct.bytes)
		}
	}
}

func TestAHugeDatabaseDoesNotHideTheMissesOfABusyOne(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	trace := load{make: func(t *trace) {
		quiet, huge, busy := t.databases(1, 1, sst), t.databases(1, 12_000, sst), t.databases(1, 1, sst)
		t.limit, t.pace = sst, time.Second
		t.get(quiet...)
		for range 30 {
			t.get(huge[0], busy[0])
		}
	}}.trace(0)
	got := play(t, trace)
	if got.requests > 30+20 {
		t.Errorf("%d requests", got.requests)
	}
}

package eviction_test

import (
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// Four hot tenants fill the limit, and a job passes over a cold one in each of three nights. The bucket must get the
// job's reads and no others: a download or a miss of a hot tenant would add to them.
func TestOnePassOfLongReadsEvictsNothing(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	for name, job := range map[string]func(t *trace, database int){
		"a scan":                   func(t *trace, d int) { t.inRanges(mib, t.live[d]...) },
		"a scan in shorter reads":  func(t *trace, d int) { t.inRanges(256*kib, t.live[d]...) },
		"a scan in parallel reads": func(t *trace, d int) { t.inParallelRanges(8, 8*mib, t.live[d]...) },
		"a backup of whole SSTs":   func(t *trace, d int) { t.whole(t.live[d]...) },
		"a compaction":             func(t *trace, d int) { t.compact(d) },
		"a scan amid some gets": func(t *trace, d int) {
			t.gets(10, d)
			t.inRanges(mib, t.live[d]...)
			t.gets(10, d)
		},
	} {
		for _, size := range []int64{64 * mib, 256 * mib} {
			var ofJob traffic
			got := play(t, setting{size: size}.trace(func(t *trace) {
				hot, cold := t.databases(4, 1, t.sst), t.databases(1, 1, t.sst)
				t.limit = 4 * t.sst
				t.get(hot...)
				t.add(step{verb: begin})
				for range 3 {
					t.pace = 2 * time.Second
					for range 300 {
						t.get(hot...)
					}
					t.pace = 0
					before := t.direct()
					job(t, cold[0])
					after := t.direct()
					ofJob = traffic{ofJob.requests + after.requests - before.requests, ofJob.bytes + after.bytes - before.bytes}
				}
				t.get(hot...)
			}))
			if got != ofJob {
				t.Errorf("%s of %d MiB: the bucket got %+v, and the job read %+v", name, size/mib, got, ofJob)
			}
		}
	}
}

func TestAnSSTThatIsScannedAgainAndAgainGetsACopy(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	got := play(t, setting{size: 64 * mib}.trace(func(t *trace) {
		quiet, scanned := t.databases(1, 1, t.sst), t.databases(1, 1, t.sst)
		t.limit = t.sst
		for range 10 {
			t.get(quiet...)
			t.inRanges(mib, t.live[scanned[0]]...)
		}
	}))
	wantAtMost(t, "ten scans", got, traffic{2 * 64, 4 * 64 * mib})
}

func TestUnusedCopiesAreFreeRoomForATenantThatDoesNotWhollyFit(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	for _, size := range []int64{64 * mib, 256 * mib} {
		for _, pace := range []time.Duration{200 * time.Millisecond, 2 * time.Second} {
			overTheLimit := func(t *trace) {
				large := t.databases(1, 6, t.sst)
				t.limit, t.pace = 5*t.sst, pace
				t.gets(1200, large[0])
			}
			empty, full := play(t, setting{size: size}.trace(overTheLimit)), play(t, setting{size: size, startsFull: true}.trace(overTheLimit))
			if full.requests > empty.requests+size/mib/2+30 {
				t.Errorf("%d MiB, a get in %v: %d requests on a full disk, and %d on an empty one", size/mib, pace, full.requests, empty.requests)
			}
		}
	}
}

package retain_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/db/retain"
)

const day = 24 * time.Hour

var now = time.Date(2026, 3, 2, 11, 0, 0, 0, time.UTC)

// history builds commits whose ids count from 1.
type history struct{ retain.History }

// commit adds one that was made some time ago, and returns its id.
func (h *history) commit(ago time.Duration, run *retain.Run) int64 {
	id := int64(len(h.Commits) + 1)
	if run != nil && run.ID == "" {
		run.ID = fmt.Sprint("run ", id)
	}
	h.Commits = append(h.Commits, retain.Commit{ID: id, Time: now.Add(-ago), Run: run})
	return id
}

func (h *history) imports(ago time.Duration, host string, into ...string) int64 {
	return h.commit(ago, &retain.Run{Finished: true, Host: host, Destinations: into})
}

func (h *history) puts(ago time.Duration, path string) int64 {
	return h.commit(ago, &retain.Run{Finished: true, Host: "a", Files: []string{path}})
}

func (h *history) decide(t *testing.T, request retain.Request) retain.Decision {
	t.Helper()
	if request.Now.IsZero() {
		request.Now = now
	}
	decision, err := retain.Decide(h.History, request)
	if err != nil {
		t.Fatal(err)
	}
	return decision
}

func (h *history) kept(t *testing.T, request retain.Request) (ids []int64) {
	t.Helper()
	for i, reasons := range h.decide(t, request).Reasons {
		if reasons != nil {
			ids = append(ids, h.Commits[i].ID)
		}
	}
	return ids
}

func (h *history) check(t *testing.T, request retain.Request, want ...int64) {
	t.Helper()
	if got := h.kept(t, request); !slices.Equal(got, want) {
		t.Errorf("%v keeps %v, want %v", request.Rules, got, want)
	}
}

func by(policy retain.Policy) retain.Request {
	return retain.Request{Rules: retain.Rules{Policy: policy}}
}

func TestEachRuleKeepsTheNewestOfItsPeriods(t *testing.T) {
	var h history
	for _, text := range []string{"01-31 12:00", "02-22 12:00", "02-28 12:00", "03-01 23:00", "03-02 09:00", "03-02 10:10", "03-02 10:30"} {
		when, err := time.Parse("2006-01-02 15:04", "2026-"+text)
		if err != nil {
			t.Fatal(err)
		}
		h.commit(now.Sub(when), nil)
	}
	for _, test := range []struct {
		policy retain.Policy
		zone   *time.Location
		want   string
	}{
		{retain.Policy{}, nil, "all all all all all all all"},
		{retain.Policy{Last: 2}, nil, ". . . . . last last"},
		{retain.Policy{Hourly: 2}, nil, ". . . . hourly . hourly"},
		{retain.Policy{Daily: 3}, nil, ". . daily daily . . daily"},
		{retain.Policy{Daily: 3}, time.FixedZone("east", 2*3600), ". daily daily . . . daily"}, // 23:00 is the next day there
		{retain.Policy{Weekly: 2}, nil, ". . . weekly . . weekly"},
		{retain.Policy{Monthly: 5}, nil, "monthly . monthly . . . monthly"},
		{retain.Policy{Yearly: -1}, nil, "oldest . . . . . yearly"},
		{retain.Policy{Daily: -1}, nil, "daily daily daily daily . . daily"},
		{retain.Policy{Within: 36 * time.Hour}, nil, ". . within within within within within"},
		{retain.Policy{Last: 1, Monthly: 2, Within: 40 * time.Minute}, nil, ". . monthly . . within last,monthly,within"},
	} {
		request := by(test.policy)
		request.Zone = test.zone
		var got []string
		for _, reasons := range h.decide(t, request).Reasons {
			if reasons == nil {
				reasons = []string{"."}
			}
			got = append(got, strings.Join(reasons, ","))
		}
		if text := strings.Join(got, " "); text != test.want {
			t.Errorf("%v keeps\n%s, want\n%s", test.policy, text, test.want)
		}
	}
}

func TestWhatIsKeptOfASeriesDependsOnItAlone(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 33))
		var alone, mixed history
		inMixed := make(map[int64]int64)
		for ago := 40 * day; ago > 0; ago -= time.Duration(1+random.IntN(30)) * time.Hour {
			switch random.IntN(5) {
			case 0:
				inMixed[alone.imports(ago, "a", "/home")] = mixed.imports(ago, "a", "/home")
			case 1:
				mixed.imports(ago, "b", "/home")
			case 2:
				mixed.imports(ago, "a", "/etc")
			case 3:
				mixed.puts(ago, "/dump")
			default:
				mixed.commit(ago, nil)
			}
		}
		request := by(retain.Policy{Last: 1 + random.IntN(3), Daily: random.IntN(5), Weekly: random.IntN(9), Within: time.Duration(random.IntN(9)) * day})
		kept := mixed.kept(t, request)
		for _, id := range alone.kept(t, request) {
			if !slices.Contains(kept, inMixed[id]) {
				t.Fatalf("seed %d: among other jobs, %v drops run %d", seed, request.Rules, id)
			}
		}
	}
}

func TestRunsWithoutAHostBelongToEveryHostsSeries(t *testing.T) {
	var h history
	h.imports(5*day, "", "/")
	h.imports(4*day, "", "/")
	h.imports(3*day, "a", "/")
	h.imports(2*day, "b", "/")
	h.imports(1*day, "b", "/")
	h.check(t, by(retain.Policy{Last: 2}), 2, 3, 4, 5)
	series := h.decide(t, by(retain.Policy{Last: 2})).Series
	if len(series) != 2 || series[0].Runs != 3 || len(series[0].Kept) != 2 || series[0].Newest != 3 {
		t.Errorf("%+v", series)
	}
}

func TestPutsAreASeriesFromTheSecond(t *testing.T) {
	var h history
	h.puts(6*day, "/once")
	h.puts(5*day, "/twice")
	h.puts(4*day, "/twice")
	h.puts(3*day, "/again")
	h.puts(2*day, "/again")
	h.commit(day, nil)
	h.check(t, by(retain.Policy{Last: 1}), 3, 5, 6)
}

func TestPutsOfOneHostPushOutNoneOfAnothers(t *testing.T) {
	var h history
	for _, host := range []string{"a", "a", "lone", "b", "b", "b"} {
		h.commit(day, &retain.Run{Finished: true, Host: host, Files: []string{"/dump"}})
	}
	request := by(retain.Policy{Last: 2})
	h.check(t, request, 1, 2, 5, 6)
	request.End = []string{"a:/dump"}
	h.check(t, request, 5, 6)
}

func TestDatedNamesNeitherPileUpNorPushOutASeries(t *testing.T) {
	var h history
	h.puts(day, "/dump")
	h.puts(day, "/dump")
	for i := range 2000 {
		h.puts(day, fmt.Sprint("/dump-", i))
	}
	request := by(retain.Policy{Last: 1})
	h.RanBefore = h.decide(t, request).RanBefore
	if len(h.RanBefore) > 1100 {
		t.Errorf("%d keys are remembered", len(h.RanBefore))
	}
	h.Commits = []retain.Commit{h.Commits[1], h.Commits[2001]}
	h.check(t, request, 2, 2002)
}

func TestAForgottenFirstPutStillCounts(t *testing.T) {
	var h history
	shows := h.commit(3*day, nil)
	h.puts(2*day, "/dump")
	h.commit(day, nil)
	h.commit(time.Hour, nil)
	h.Replaced = map[string]retain.Replaced{"/dump": {Revision: shows, Time: now.Add(-9 * day)}}
	h.check(t, by(retain.Policy{Last: 2}), 1, 2, 3, 4)
}

func TestARunCountsOnceAndOnlyWhenFinished(t *testing.T) {
	var h history
	h.commit(5*day, nil)
	for range 3 {
		h.commit(4*day, &retain.Run{ID: "stepwise", Finished: true})
	}
	h.commit(3*day, &retain.Run{ID: "killed", Destinations: []string{"/"}})
	h.commit(3*day, &retain.Run{ID: "killed", Destinations: []string{"/"}})
	h.check(t, by(retain.Policy{Last: 2}), 1, 4, 6)
}

func TestATagKeepsTheCommitThatMadeItsState(t *testing.T) {
	var h history
	finished := h.imports(3*day, "a", "/")
	h.commit(2*day, &retain.Run{ID: "killed", Destinations: []string{"/"}})
	killed := h.commit(2*day, &retain.Run{ID: "killed", Destinations: []string{"/"}})
	tag := h.commit(day, nil)
	h.Commits[tag-1].Same = true
	h.check(t, by(retain.Policy{Last: 1}), finished, killed, tag)
}

func TestAPolicyForAPathOverridesTheGeneralOne(t *testing.T) {
	var h history
	for ago := 3 * day; ago > 0; ago -= day {
		h.imports(ago, "a", "/a/home")
		h.imports(ago, "b", "/ab")
	}
	general := retain.Rules{Last: 2}
	short, long := general, general
	short.In = map[string]retain.Policy{"/a": {Last: 1}}
	long.In = map[string]retain.Policy{"/": {Last: 1}, "/a": {Last: 3}}
	h.check(t, retain.Request{Rules: short}, 4, 5, 6)
	h.check(t, retain.Request{Rules: long}, 1, 3, 5, 6)
	h.check(t, retain.Request{Rules: general.Only("/a", retain.Policy{Last: 1})}, 2, 4, 5, 6)
	h.check(t, retain.Request{Rules: long.Only("/", retain.Policy{Last: 2})}, 1, 3, 4, 5, 6)
}

// Whatever the order of the times, a read by any time of the window finds a kept revision.
func TestEveryTimeOfTheWindowCanBeRead(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 3))
		var h history
		for range 12 {
			h.commit(time.Duration(random.IntN(100))*day, &retain.Run{Finished: random.IntN(2) == 0})
		}
		request := by(retain.Policy{Within: 30 * day})
		request.Unattended = seed%2 == 0
		kept := h.kept(t, request)
		for at := now.Add(-30 * day); at.Before(now); at = at.Add(day / 2) {
			var found retain.Commit
			for _, c := range h.Commits {
				if !c.Time.After(at) && !c.Time.Before(found.Time) {
					found = c
				}
			}
			if found.ID != 0 && !slices.Contains(kept, found.ID) {
				t.Fatalf("seed %d: revision %d goes, which %v finds", seed, found.ID, at)
			}
		}
	}
}

func TestAJobThatHasStoppedLosesNothingMore(t *testing.T) {
	var h history
	for _, ago := range []time.Duration{140, 120, 110, 100} {
		h.imports(ago*day, "a", "/")
	}
	h.commit(90*day, nil)
	h.commit(80*day, nil)
	request := by(retain.Policy{Within: 25 * day})
	h.check(t, request, 2, 3, 4, 5, 6)
	request.Unattended = true
	h.check(t, request, 2, 3, 4, 6)
}

func TestAWrongClockTakesNoGoodState(t *testing.T) {
	var h history
	for ago := 5 * day; ago > 0; ago -= day {
		h.commit(ago, nil)
	}
	request := by(retain.Policy{Within: 60 * time.Hour})
	request.Now = now.AddDate(1, 0, 0)
	request.Unattended = true
	h.check(t, request, 2, 3, 4, 5)

	h.commit(-400*day, nil)
	h.commit(-401*day, nil)
	h.commit(time.Hour, nil)
	h.commit(time.Minute, nil)
	h.check(t, by(retain.Policy{Last: 2}), 6, 7, 8, 9)
}

func TestARunningProcessLeavesADayUnlessTheWindowIsGiven(t *testing.T) {
	var h history
	for _, ago := range []time.Duration{50 * time.Hour, 30 * time.Hour, 20 * time.Hour, time.Minute} {
		h.commit(ago, nil)
	}
	request := by(retain.Policy{Last: 1})
	h.check(t, request, 4)
	request.Unattended = true
	h.check(t, request, 2, 3, 4)
	if lasts := h.decide(t, request).Lasts; lasts != 4*time.Hour {
		t.Errorf("the decision lasts %v", lasts)
	}
	request.Rules.Within = 10 * time.Second
	h.check(t, request, 4)
}

func TestPinsKeepAndOnlyFirmOnesRefuseADrop(t *testing.T) {
	var h history
	for range 6 {
		h.commit(day, nil)
	}
	request := by(retain.Policy{Last: 1})
	request.Pins = []retain.Pin{{Last: 2, Reason: "read", Brief: true}, {First: 4, Last: 4, Reason: "tag x", Firm: true}}
	h.check(t, request, 1, 2, 4, 6)
	request.Drop = []int64{2}
	h.check(t, request, 1, 4, 6)
	for revision, want := range map[int64]string{4: "the tag x keeps it", 6: "is the latest", 7: "there is no"} {
		request.Drop = []int64{revision}
		_, err := retain.Decide(h.History, request)
		if _, refused := errors.AsType[*retain.RefusedError](err); !refused || !strings.Contains(err.Error(), want) {
			t.Errorf("revision %d: %v", revision, err)
		}
	}
}

func TestASkimmedHistoryKeepsWhatAMissingChangeWould(t *testing.T) {
	request := by(retain.Policy{Within: day})
	request.Unattended, request.Rules.In = true, map[string]retain.Policy{"/b": {Within: 30 * day}}
	var h history
	before := h.commit(20*day, nil)
	h.imports(10*day, "a", "/b")
	h.commit(9*day, nil)
	h.commit(time.Hour, nil)
	h.commit(time.Minute, nil)
	h.commit(time.Second, nil)
	h.Commits[4].Changed = []string{"/b"}
	whole := h.kept(t, request)
	h.Commits, h.Skimmed = slices.Delete(h.Commits, 4, 5), true
	if skimmed := h.kept(t, request); whole[0] != before || skimmed[0] != before {
		t.Errorf("all commits keep %v, and some of them %v", whole, skimmed)
	}
}

package parse

import (
	"math/rand/v2"
	"testing"
	"time"
	_ "time/tzdata" // not every machine has the zones
)

func zone(t testing.TB, name string) *time.Location {
	t.Helper()
	zone, err := Zone(name)
	if err != nil {
		t.Fatal(name, err)
	}
	return zone
}

func TestTimes(t *testing.T) {
	now := time.Date(2026, 12, 31, 8, 0, 0, 0, zone(t, "Europe/Berlin"))
	for want, texts := range map[string][]string{
		"2026-12-26T05:14:02.999999999Z": {
			"2026-12-26 06:14:02", "2026-12-26T06:14:02", "2026-12-26t05:14:02z", "2026-12-26 05:14:02Z", "2026-12-26 05:14:02 +0000",
			"2026-12-26 05:14:02+00:00", "2026-12-26 05:14:02 UTC", "2026-12-26 06:14:02 +0100 CET", "2026-12-26 06:14:02 CET",
			"2026-12-25T23:44:02-05:30", "2026-12-26 07:14:02+02", "2026-12-26T07:14:02 02:00", "2026/12/26 6:14:02", "26.12.2026, 06:14:02",
			"Sat Dec 26 06:14:02 CET 2026", "Sat Dec 26 06:14:02 AM CET 2026", "Sat, 26 Dec 2026 05:14:02 GMT", "Sat Dec 26 05:14:02 2026 +0000",
			"12/26/2026, 6:14:02\u202fAM", "December 26, 2026 at 6:14:02 am", "@1798262042",
		},
		"2026-12-26T05:14:02.120999999Z": {"2026-12-26 06:14:02.120", "2026-12-26T06:14:02,120+01:00"},
		"2026-12-26T11:14:59.999999999Z": {"2026-12-26 12:14", "2026-12-26T12:14", "2026-12-26 12:14 PM"},
		"2026-12-26T22:59:59.999999999Z": {"2026-12-26", "2026/12/26", "26/12/2026", "12/26/2026", "26 Dec 2026", "Dec 26, 2026", " 2026-12-26\r"},
		"2026-12-30T22:59:59.999999999Z": {"yesterday", "Yesterday", "2026-12-30", "yesterday 23:59"},
		"2026-12-31T22:59:59.999999999Z": {"today", "2026-12", "23:59"},
		"2026-12-31T07:00:00Z":           {"now", "0s"},
		"2026-12-31T06:55:00Z":           {"5min", "5 minutes ago", "4m60s"},
		"2026-12-29T07:00:00Z":           {"2d", "48h", "48H", "2 days ago"},
		"2026-11-30T07:00:00Z":           {"1mo", "1 month ago"},
		"2025-06-30T06:00:00Z":           {"1y6m"},
		"2026-10-25T00:30:59.999999999Z": {"2026-10-25 02:30+02:00", "2026-10-25 02:30 CEST"},
	} {
		for _, text := range texts {
			if got, err := Time(text, now); got.UTC().Format(time.RFC3339Nano) != want || err != nil {
				t.Errorf("%q is %v, %v; want %s", text, got.UTC(), err, want)
			}
		}
	}
	for _, text := range []string{
		"", "2026", "soon", "-2d", "2026-02-30", "2026-12-26 25:00", "2026-12-26 13:00 PM", "2026-12-26 06:14 EST", "26/12/26",
		"2026-03-29 02:30", "2026-12-26 06:14 07", "2026-12-26 06:14:02 2025", "@1798262042000", "9999999999d",
	} {
		if got, err := Time(text, now); err == nil {
			t.Errorf("%q was read as %v", text, got)
		}
	}
	for text, readings := range map[string][2]string{
		"01/02/2026": {"2026-01-02", "2026-02-01"}, "1-2-2026 10:00": {"January 2", "February 1"},
		"2026-10-25 02:30": {"+02:00", "+01:00"}, "6M": {"6min", "6mo"}, "6m": {"6min", "6mo"}, "6m ago": {"6min", "6mo"},
	} {
		_, err := Time(text, now)
		wantAmbiguous(t, text, err, readings[0], readings[1])
	}
}

func TestAPrintedTimeLiesBeforeTheNext(t *testing.T) {
	random := rand.New(rand.NewPCG(4, 4))
	zones := []*time.Location{time.UTC, zone(t, "Europe/Berlin"), zone(t, "Australia/Lord_Howe"), zone(t, "CET-1CEST,M3.5.0,M10.5.0/3")}
	setBack := time.Date(2026, 10, 25, 0, 0, 0, 0, time.UTC)
	for range 2000 {
		at := setBack.Add(time.Duration(random.Int64N(int64(pick(random, 2*time.Hour, year))))).In(pick(random, zones...))
		next := at.Add(1 + time.Duration(random.Int64N(1<<random.IntN(34))))
		text := FormatTime(at, next)
		if got, err := Time(text, at); err != nil || got.Before(at) || !got.Before(next) {
			t.Fatalf("%v before %v is printed as %q, which is %v, %v", at, next, text, got, err)
		}
	}
	if got := FormatTime(setBack.Add(time.Millisecond), time.Time{}); got != "2026-10-25 00:00:00" {
		t.Errorf("without a next time: %q", got)
	}
}

func FuzzTime(f *testing.F) {
	for _, seed := range []string{"2026-12-26 06:14:02.5 +0100", "Sat Dec 26 06:14:02 CET 2026", "1y6m ago", "01/13/2026", "@1"} {
		f.Add(seed)
	}
	now := time.Date(2026, 12, 31, 8, 0, 0, 0, zone(f, "Europe/Berlin"))
	f.Fuzz(func(t *testing.T, text string) {
		at, err := Time(text, now)
		if err != nil || at.Year() < 1970 || at.Year() > 9999 {
			return
		}
		if again, err := Time(FormatTime(at, at.Add(1)), now); err != nil || !again.Equal(at) {
			t.Errorf("%q is %v, which is read as %v, %v", text, at, again, err)
		}
	})
}

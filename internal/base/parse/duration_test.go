package parse

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

func TestDurations(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "5m": 5 * time.Minute, "-1s": -time.Second, "-1d": -day, "500ms": 500 * time.Millisecond, "48H": 2 * day, "7d": week,
		"1,5h": 90 * time.Minute, "1H30M": 90 * time.Minute, "2d30m": 2*day + 30*time.Minute, "6mo": 180 * day, "1y6m": 545 * day,
		"6m2d": 182 * day, "2 days": 2 * day, "1 week, 2 days and 3 hours": 9*day + 3*time.Hour, " 15 min\r": 15 * time.Minute,
	} {
		if got, err := Duration(text); got != want || err != nil {
			t.Errorf("%q is %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-", "30", "d", "1x", "1h30", "1:30", "300y", "200y200y", "1d-1h"} {
		if got, err := Duration(text); err == nil {
			t.Errorf("%q was read as %v", text, got)
		}
	}
	_, err := Duration("6M")
	wantAmbiguous(t, "6M", err, "6min", "6mo")
	_, err = Duration("1,500s")
	wantAmbiguous(t, "1,500s", err, "1.5", "1500")
}

func TestARetentionNeverTakesMonthsForMinutes(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"6min": 6 * time.Minute, "6mo": 186 * day, "1y6m": 551 * day, "2y5m7d3h": 892*day + 3*time.Hour,
		"1h30m": 90 * time.Minute, "6m0s": 6 * time.Minute, "8w": 56 * day, "2y": 730 * day,
	} {
		if got, err := Retention(text); got != want || err != nil {
			t.Errorf("%q is %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"6m", "6M", "6 m", "6m3h", "1d6m", "+6m"} {
		_, err := Retention(text)
		wantAmbiguous(t, text, err, "minutes (write 6min)", "months (write 6mo)")
	}
	if got, err := Retention("-1d"); err == nil {
		t.Errorf("-1d was read as %v", got)
	}
}

func TestEverySpellingOfADurationIsTheSame(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 3))
	for range 1000 {
		d := time.Duration(random.Int64N(1e8)) * time.Second
		space := pick(random, "", " ")
		words := fmt.Sprint(int(d/day), space+pick(random, "d", "D", "days")+space, int(d%day/time.Hour), space+pick(random, "h", "H", "hours")+space,
			int(d%time.Hour/time.Minute), space+pick(random, "m", "M", "min")+space, int(d%time.Minute/time.Second), space+pick(random, "s", "sec"))
		for _, text := range []string{d.String(), words} {
			got, err := Duration(text)
			kept, notKept := Retention(text)
			if got != d || kept != d || err != nil || notKept != nil {
				t.Fatalf("%q is %v, %v and %v, %v; want %v", text, got, err, kept, notKept, d)
			}
		}
	}
}

func FuzzDuration(f *testing.F) {
	for _, seed := range []string{"1h30m", "1y6m", "2 days", "-1,5h"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		kept, err := Retention(text)
		if err != nil {
			return
		}
		// Fractions of a nanosecond may be rounded otherwise.
		if d, err := Duration(text); err != nil || d < 0 || kept < d-time.Microsecond-d/1e12 {
			t.Errorf("%q keeps %v, but is %v, %v", text, kept, d, err)
		}
	})
}

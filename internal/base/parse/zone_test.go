package parse

import (
	"testing"
	"time"
)

func TestAPOSIXRuleIsAZone(t *testing.T) {
	rule, named := zone(t, "CET-1CEST,M3.5.0,M10.5.0/3"), zone(t, ":Europe/Berlin")
	for at := time.Date(2026, 1, 1, 0, 30, 0, 0, time.UTC); at.Year() < 2028; at = at.Add(time.Hour) {
		if got, want := at.In(rule).String(), at.In(named).String(); got != want {
			t.Fatalf("%s, want %s", got, want)
		}
		if date := at.Truncate(day); !dayAfter(date, rule).Equal(dayAfter(date, named)) {
			t.Fatalf("%v ends at %v", date, dayAfter(date, rule))
		}
	}
	for text, want := range map[string]int{"": 0, "UTC0": 0, "JST-9": 9 * 3600, "<+0530>-5:30": 19800} {
		if _, offset := time.Unix(1e9, 0).In(zone(t, text)).Zone(); offset != want {
			t.Errorf("%q is %d seconds east, want %d", text, offset, want)
		}
	}
	for _, text := range []string{"Europe/Berlinn", "CET-1CEST,M3", "/no/such/zone"} {
		if _, err := Zone(text); err == nil {
			t.Errorf("%q was taken", text)
		}
	}
}

package parse

import (
	"slices"
	"testing"
	"time"
)

func TestAValueIsANumberOrADateOnlyIfThatIsClear(t *testing.T) {
	berlin := time.FixedZone("CET", 3600)
	for kind, cases := range map[Kind]map[string]string{
		KindNumber: {
			"2026": "2026", "9,5": "9.5", "-0,25": "-0.25", ".5": "0.5", "0,125": "0.125", "1.250,50": "1250.5", "1,234.5": "1234.5", "1,234,567": "1234567",
			"1.234.567": "1234567", "1\u00a0250,50": "1250.5", "250 000": "250000", "1'250.50": "1250.5", "12,34,567": "1234567", "3,14159": "3.14159",
			"123.456.789,5": "123456789.5",
		},
		KindDate: {
			"2026-12-31": "2026-12-31", "31.12.2026": "2026-12-31", "1.5.2026": "2026-05-01", "12/14/2026": "2026-12-14", "14/12/2026": "2026-12-14",
			"04/04/2026": "2026-04-04", "2026/5/1": "2026-05-01", "1 May 2026": "2026-05-01", "May 1, 2026": "2026-05-01", "01-May-2026": "2026-05-01",
		},
		KindTime: {
			"31.12.2026 14:30": "2026-12-31T13:30:00.000Z", "12/14/2026 2:30:05 PM": "2026-12-14T13:30:05.000Z", "2026-12-31 14:30": "2026-12-31 14:30",
			"2026-12-31T14:30:00+09:00": "2026-12-31T14:30:00+09:00", "Thu Dec 31 14:30:00 UTC 2026": "2026-12-31T14:30:00.000Z",
		},
	} {
		for typed, want := range cases {
			if got, gotKind, err := Value(typed, berlin); got != want || gotKind != kind || err != nil {
				t.Errorf("%q: %q of kind %d, %v; want %q", typed, got, gotKind, err, want)
			}
		}
	}
	for _, text := range []string{
		"", "01067", "007", "+4930123456", "612 345 678", "030 123 456", "192.168.100.200", "10.10.100", "1.2.3", "1.2.10", "2024.1.15", "1234-5-6", "3.",
		"1_000", "2019,2020", "1,2,3", "9 EUR", "5%", "today", "14:30", "14:30 +0100", "30d", "2026-05", "May", "1 May 2026 at home",
	} {
		if got, kind, err := Value(text, berlin); got != text || kind != KindText || err != nil {
			t.Errorf("%q: %q of kind %d, %v; want the text", text, got, kind, err)
		}
	}
	for _, text := range []string{"03/04/2026", "3-4-2026", "03/04/2026 14:30", "1,250", "-1.250", "15.06.90", "12/14/26", "31.04.2026", "2/30/2026"} {
		if got, _, err := Value(text, berlin); err == nil {
			t.Errorf("%q: %q; want a refusal", text, got)
		}
	}
}

// A stored value is read as it was typed, and reading it again changes nothing.
func FuzzValue(f *testing.F) {
	for _, seed := range []string{"1.250,50", "-,5", "01067", "15.06.2090", "03/04/2026 1:30 pm", "2026-02-31", "Dec 1 2026 14:30:00.1234 +01"} {
		f.Add(seed)
	}
	zone := time.FixedZone("JST", 9*3600)
	f.Fuzz(func(t *testing.T, typed string) {
		stored, kind, err := Value(typed, zone)
		switch {
		case err != nil:
		case kind == KindText && stored != typed:
			t.Errorf("the text became %q", stored)
		case kind == KindNumber && !slices.Equal(NumbersIn(typed), []string{stored}):
			t.Errorf("%q is stored for the numbers %q", stored, NumbersIn(typed))
		case kind == KindDate, kind == KindTime:
			again, _, err := Value(stored, zone)
			times := TimesIn(stored, zone)
			if again != stored || err != nil || len(times) != 1 || !slices.EqualFunc(times, TimesIn(typed, zone), time.Time.Equal) {
				t.Errorf("%q is stored, and read as %q, %v, %v", stored, again, times, err)
			}
		}
	})
}

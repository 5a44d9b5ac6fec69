package parse

import (
	"testing"
	"time"
)

// A day means its last moment, also where clocks change at midnight.
func TestADayMeansItsEnd(t *testing.T) {
	for _, test := range []struct{ zone, day, next string }{
		{"UTC", "2022-09-10", "2022-09-11T00:00:00Z"},
		{"America/Santiago", "2022-09-10", "2022-09-11T01:00:00-03:00"}, // its midnight is skipped
		{"America/Santiago", "2022-09-11", "2022-09-12T00:00:00-03:00"},
		{"America/Santiago", "2022-04-02", "2022-04-03T00:00:00-04:00"}, // its last hour comes twice
		{"Asia/Beirut", "2022-03-27", "2022-03-28T00:00:00+03:00"},      // it begins at 01:00
		{"Asia/Amman", "2021-10-28", "2021-10-29T00:00:00+03:00"},       // its midnight comes twice
		{"Pacific/Apia", "2011-12-29", "2011-12-31T00:00:00+14:00"},     // the next day is skipped
		{"Europe/Berlin", "2040-12-31", "2041-01-01T00:00:00+01:00"},
	} {
		zone, err := time.LoadLocation(test.zone)
		if err != nil {
			t.Fatal(err)
		}
		end, err := Time(test.day, time.Now().In(zone))
		if next := end.Add(1).Format(time.RFC3339Nano); err != nil || next != test.next {
			t.Errorf("%s in %s ends before %s, want %s", test.day, test.zone, next, test.next)
		}
	}
}

package parse

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// yearLast matches a date in which day and month may have either order.
var yearLast = regexp.MustCompile(`^(\d\d?)[-/](\d\d?)[-/](\d{4})$`)

// readDate returns the midnight, in UTC, that begins a date. The text is in lower case.
func readDate(text string, now time.Time) (time.Time, error) {
	today := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, time.UTC)
	switch text {
	case "", "today":
		return today, nil
	case "yesterday":
		return today.AddDate(0, 0, -1), nil
	}
	if m := yearLast.FindStringSubmatch(text); m != nil {
		return eitherOrder(m[1], m[2], m[3])
	}
	text = tidy(strings.ReplaceAll(text, ",", " "))
	for _, layout := range []string{
		"2006-1-2", "2006/1/2", "2006.1.2", "2.1.2006", "2-Jan-2006", "2 Jan 2006", "2 January 2006", "Jan 2 2006", "January 2 2006",
	} {
		for _, weekday := range []string{"", "Mon ", "Monday "} {
			if date, err := time.Parse(weekday+layout, text); err == nil {
				return date, nil
			}
		}
	}
	return time.Time{}, ErrTime
}

// eitherOrder reads a date whose day and month only their values tell apart.
func eitherOrder(first, second, year string) (time.Time, error) {
	one, notOne := time.Parse("1 2 2006", first+" "+second+" "+year)
	other, notOther := time.Parse("2 1 2006", first+" "+second+" "+year)
	switch {
	case notOne != nil && notOther != nil:
		return time.Time{}, ErrTime
	case notOne != nil:
		return other, nil
	case notOther != nil || one.Equal(other):
		return one, nil
	}
	const reading = "January 2 (write 2006-01-02)"
	return time.Time{}, &AmbiguousError{one.Format(reading), other.Format(reading)}
}

// DayStart returns when a date, given as its midnight in UTC, begins in a zone.
func DayStart(date time.Time, zone *time.Location) time.Time { return dayAfter(date.Add(-day), zone) }

// dayAfter returns when the day after a date, given in UTC, begins in a zone. time.Date cannot
// tell: where clocks change at midnight, there may be no midnight, or two.
func dayAfter(date time.Time, zone *time.Location) time.Time {
	for from := date.In(zone); ; { // which is earlier than that in every zone
		_, offset := from.Zone()
		_, change := from.ZoneBounds()
		midnight := date.Add(24*time.Hour - time.Duration(offset)*time.Second).In(zone)
		switch {
		case midnight.Before(from): // the clocks jumped over it
			return from
		case midnight.Before(change), !change.After(from): // they do not change until then
			return midnight
		}
		from = change
	}
}

// instants returns when the clocks of a zone show a date and time, given in UTC: never where
// they skip it, and twice where they are set back.
func instants(wall time.Time, zone *time.Location) []time.Time {
	var found []time.Time
	for _, near := range []time.Duration{-day, day} {
		_, offset := wall.Add(near).In(zone).Zone()
		at := wall.Add(-time.Duration(offset) * time.Second).In(zone)
		if _, actual := at.Zone(); actual == offset && (found == nil || !found[0].Equal(at)) {
			found = append(found, at)
		}
	}
	return found
}

// inZone returns when the clocks of a zone show a date and time, given in UTC. The zone's
// abbreviation at that time may be given, in any case.
func inZone(wall time.Time, zone *time.Location, abbreviation string) (time.Time, error) {
	found := instants(wall, zone)
	if abbreviation != "" {
		for _, at := range found {
			if name, _ := at.Zone(); strings.EqualFold(name, abbreviation) {
				return at, nil
			}
		}
		return time.Time{}, errors.New("names a time zone that is not the local one; write its offset, such as +01:00")
	}
	switch len(found) {
	case 0:
		return time.Time{}, errors.New("was skipped when the clocks went forward; add an offset, such as +01:00")
	case 1:
		return found[0], nil
	}
	const offset = "-07:00"
	return time.Time{}, &AmbiguousError{
		"the time before the clocks went back (add " + found[0].Format(offset) + ")", "the one after (add " + found[1].Format(offset) + ")",
	}
}

// atoi returns the value of a few digits, and zero for none.
func atoi(digits string) int {
	n, _ := strconv.Atoi(digits) // a pattern matched them
	return n
}

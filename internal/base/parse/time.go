package parse

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// TimeExamples shows what [Time] takes.
const TimeExamples = `2026-12-26, "2026-12-26 14:30:05", 2026-12-26T14:30:05Z, yesterday or "2 days ago"`

// ErrTime says that a text has none of the forms of a time.
var ErrTime = errors.New("is not a time such as " + TimeExamples)

// clock matches a text in lower case around a time of day.
var clock = regexp.MustCompile(`^(?:(?P<date>.*?)(?:,? at |[ t_]))??` +
	`(?P<hour>\d\d?):(?P<minute>\d\d)(?::(?P<second>\d\d)(?:[.,](?P<fraction>\d{1,9}))?)?(?: ?(?P<half>[ap])m)?` +
	`(?: ?(?P<zone>[a-z]{1,5}))?` +
	`(?: (?P<year>\d{4}))?` + // where date(1) and git print it
	// In a URL, a plus sign that was not escaped arrives as a space.
	`(?:(?: ?(?P<sign>[-+])| )(?P<east>\d\d):?(?P<eastMinutes>\d\d)?(?: \(?[a-z]{1,5}\)?)?)?$`)

// Time reads a point in time, and returns the last instant of what is named: of a month, a
// day, a minute, a second or a second's last digit. It takes
//
//   - dates such as 2026-12-26, 2026/12/26, 26.12.2026, "26 Dec 2026", today and yesterday,
//     and months such as 2026-12;
//   - a time of day after those or alone, with or without an offset, and what date(1) prints;
//   - now, @ with the seconds since 1970, and a [Duration] back from now, such as 36h or "2 days ago".
//     As for [Retention], 6m is ambiguous.
//
// Without an offset, the zone is that of now.
func Time(text string, now time.Time) (time.Time, error) {
	_, last, err := TimeSpan(text, now)
	return last, err
}

// TimeSpan is like [Time], but also returns the first instant of what is named.
func TimeSpan(text string, now time.Time) (first, last time.Time, err error) {
	if len(text) > longestValue {
		return first, last, errTooLong
	}
	text = tidy(text)
	lower, zone := strings.ToLower(text), now.Location()
	switch lower {
	case "":
		return first, last, ErrTime
	case "now":
		return now, now, nil
	}
	if digits, ok := strings.CutPrefix(lower, "@"); ok {
		seconds, err := strconv.ParseUint(digits, 10, 36) // milliseconds would be more
		if err != nil {
			return first, last, ErrTime
		}
		first = time.Unix(int64(seconds), 0).In(zone)
		return first, first.Add(time.Second - 1), nil
	}
	part := matchClock(lower)
	if part != nil {
		last, err = readClock(part, now)
		return last.Add(1 - clockPrecision(part)), last, err
	}
	if month, err := time.Parse("2006-01", lower); err == nil {
		return DayStart(month, zone), DayStart(month.AddDate(0, 1, 0), zone).Add(-1), nil
	}
	date, err := readDate(lower, now)
	if err == nil {
		return DayStart(date, zone), dayAfter(date, zone).Add(-1), nil
	}
	if errors.Is(err, ErrTime) {
		last, err = readAgo(text, now)
	}
	return last, last, err
}

// matchClock returns a function that gives the groups of the pattern clock in a text, or nil if that does not match.
func matchClock(text string) (part func(string) string) {
	if !strings.Contains(text, ":") { // which is much faster than the pattern
		return nil
	}
	m := clock.FindStringSubmatch(text)
	if m == nil {
		return nil
	}
	return func(name string) string { return m[clock.SubexpIndex(name)] }
}

// clockPrecision returns the unit of the last digit of what the pattern clock matched; part returns its groups.
func clockPrecision(part func(string) string) time.Duration {
	if part("second") == "" {
		return time.Minute
	}
	unit := time.Second
	for range part("fraction") {
		unit /= 10
	}
	return unit
}

func readAgo(text string, now time.Time) (time.Time, error) {
	if i := len(text) - len(" ago"); i > 0 && strings.EqualFold(text[i:], " ago") {
		text = text[:i]
	}
	terms, err := readTerms(strings.TrimPrefix(text, "+"), false)
	if errors.Is(err, errDuration) {
		err = ErrTime
	}
	if err != nil {
		return time.Time{}, err
	}
	return ago(terms, now)
}

// readClock reads what the pattern clock matched; part returns its groups.
func readClock(part func(string) string, now time.Time) (time.Time, error) {
	date, err := readDate(strings.TrimSpace(strings.TrimSuffix(part("date"), ",")+" "+part("year")), now)
	if err != nil {
		return time.Time{}, err
	}
	hour, minute, second := atoi(part("hour")), atoi(part("minute")), atoi(part("second"))
	if hour > 23 || minute > 59 || second > 59 || part("half") != "" && (hour < 1 || hour > 12) {
		return time.Time{}, ErrTime
	}
	switch part("half") {
	case "a":
		hour %= 12
	case "p":
		hour = hour%12 + 12
	}
	if part("second") == "" {
		second = 59
	}
	nanos := atoi((part("fraction") + "999999999")[:9])
	wall := time.Date(date.Year(), date.Month(), date.Day(), hour, minute, second, nanos, time.UTC)

	utc := part("zone") == "z" || part("zone") == "utc" || part("zone") == "gmt"
	if part("east") == "" {
		if utc {
			return wall.In(now.Location()), nil
		}
		return inZone(wall, now.Location(), part("zone"))
	}
	hours, minutes := atoi(part("east")), atoi(part("eastMinutes"))
	lostSign := part("sign") == ""
	if hours > 23 || minutes > 59 || part("zone") != "" && !utc || lostSign && (hours > 14 || part("second") == "" || part("eastMinutes") == "") {
		return time.Time{}, ErrTime
	}
	east := time.Duration(hours*60+minutes) * time.Minute
	if part("sign") == "-" {
		east = -east
	}
	return wall.Add(-east).In(now.Location()), nil
}

// FormatTime writes t, in its zone, so that [Time] reads it in that zone as an instant from t
// up to, but without, next. That takes seconds, unless next is in the same second. If next
// is not after t, it is ignored.
func FormatTime(t, next time.Time) string {
	layout := time.DateTime
	for unit, digits := time.Second, ".000"; next.After(t) && next.Truncate(unit).Equal(t.Truncate(unit)); unit, digits = unit/1000, digits+"000" {
		layout = time.DateTime + digits
	}
	_, offset := t.Zone()
	if wall := t.UTC().Add(time.Duration(offset) * time.Second); len(instants(wall, t.Location())) != 1 {
		layout += "-07:00"
	}
	return t.Format(layout)
}

package parse

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"
)

// This file decides what a typed value of an attribute is. A value that is stored as a number or a date loses its
// spelling, so whatever may as well be a name, such as a postcode or a version, stays text. Queries still read such a
// text as a number or a time, through [NumbersIn] and [TimesIn].

// Kind says what a typed value was read as.
type Kind int

// The kinds of values. JSON has no type for a date or a time, so both are stored as text in the order of ISO 8601.
const (
	KindText Kind = iota
	KindNumber
	KindDate
	KindTime
)

// Value reads the value of an attribute as a person has typed it, and returns what to store: a number as JSON writes
// it, a date such as 2026-12-31, a time in UTC, or else the text itself. A time that is typed as ISO 8601 stays as it
// is. zone is that of a time without an offset. Words such as "today" are text.
//
// It fails for a number or a date that can be read in two ways, such as 1.250 or 03/04/2026, and for a day that its
// month lacks. The error continues a sentence that begins with the text.
func Value(text string, zone *time.Location) (stored string, kind Kind, err error) {
	if len(text) > longestValue {
		return text, KindText, nil
	}
	if unsigned, _ := cutSign(text); IsAmount(text) && thousands.MatchString(unsigned) {
		return "", KindText, thousandsError(unsigned)
	}
	if literal, err := Number(text); err == nil && IsAmount(text) {
		return literal, KindNumber, nil
	}
	if _, isISO := isoTime(text, zone); isISO && len(text) > len(time.DateOnly) {
		return text, KindTime, nil
	}
	at, kind, err := calendarTime(text, zone)
	switch {
	case errors.As(err, new(*AmbiguousError)):
		return "", KindText, err
	case err != nil && len(numericDateReadings(text, zone)) > 0:
		return "", KindText, errors.New("could be a date, whose year needs four digits, as in 2026-12-31")
	case err != nil && missingDay.MatchString(text):
		return "", KindText, errors.New("is a day that its month does not have")
	case err != nil, at.Year() < firstTypedYear, at.Year() > lastTypedYear, calendarVersion.MatchString(text):
		return text, KindText, nil
	case kind == KindDate:
		return at.Format(time.DateOnly), kind, nil
	case at.Nanosecond()%int(time.Millisecond) != 0:
		return at.UTC().Format(time.RFC3339Nano), kind, nil
	}
	return at.UTC().Format(StoredTime), kind, nil
}

// StoredTime is the layout in which attributes hold a time in UTC.
const StoredTime = "2006-01-02T15:04:05.000Z"

// Outside these years, a text such as 1234-5-6 is more likely a code than a date.
const firstTypedYear, lastTypedYear = 1800, 2199

var (
	// identifier matches what [Number] reads, but what is more likely a name. Its lines are: a postcode or a phone number
	// by its first characters, an ordinal, a code with an underscore, a list of two years, a phone number or an IP address
	// by its groups, and a version.
	identifier = regexp.MustCompile(`^(\+|-?0\d|-?0[^.,]|-?0[.,]\d+\D)` +
		`|\.$` +
		`|_` +
		`|^\d{4,},\d{4,}$` +
		`|^(\d{3}|\d+[ .]\d+)([ .]\d+){2,}$` +
		`|\.\d\d\.`)
	calendarVersion = regexp.MustCompile(`^\d{4}\.\d+\.\d+$`)
	missingDay      = regexp.MustCompile(`^((29|3[01])[-/.](0?[2469]|11)|(0?[2469]|11)[-/](29|3[01]))[-/.](19|20)\d\d$`)
	// numericDate matches a date whose day, month and year may have several orders, and what follows that date.
	numericDate = regexp.MustCompile(`^(\d\d?)([-/.])(\d\d?)([-/.])(\d{4}|\d\d)($|[ ,T].*)`)
	// looseISODate matches a month, or a day that the month may lack.
	looseISODate = regexp.MustCompile(`^(\d{4})-(0[1-9]|1[0-2])(?:-(29|3[01]))?$`)
)

// IsAmount reports whether a text is written as a quantity, such as 2026, -.5 or 1.250,50, and not as a name, such as
// 01067, +4930123456 or 192.168.100.200.
func IsAmount(text string) bool {
	return len(NumbersIn(text)) > 0 && !identifier.MatchString(tidy(text))
}

// NumbersIn returns the numbers that a stored text can stand for, as JSON writes them: usually one or none, and two
// for a text such as 1,250. Each such text begins with a digit, a sign or a point.
func NumbersIn(text string) []string {
	if text == "" || !strings.Contains("+-.0123456789", text[:1]) {
		return nil
	}
	literal, err := Number(text)
	if err == nil {
		return []string{literal}
	}
	both, isAmbiguous := errors.AsType[*AmbiguousError](err)
	switch {
	case !isAmbiguous:
		return nil
	case text[0] == '-':
		return []string{"-" + both.One, "-" + both.Other}
	}
	return []string{both.One, both.Other}
}

// TimesIn returns the times at which a stored date, month or time can begin: usually one or none, and several for a
// text such as 03/04/2026 or 15.06.90. zone is that of a text without an offset. A text that depends on the present,
// such as "today" or 14:30, has none.
func TimesIn(text string, zone *time.Location) []time.Time {
	if len(text) < len("1/1/26") || len(text) > longestValue || !strings.ContainsAny(text, "0123456789") {
		return nil
	}
	if at, isISO := isoTime(text, zone); isISO {
		return []time.Time{at}
	}
	if !strings.ContainsAny(text, "-/. \u00a0") { // a quick way out for the many texts that are ids
		return nil
	}
	if at, _, err := calendarTime(text, zone); err == nil {
		return []time.Time{at}
	}
	if m := looseISODate.FindStringSubmatch(text); m != nil {
		lastDay := time.Date(atoi(m[1]), time.Month(atoi(m[2])+1), 0, 0, 0, 0, 0, time.UTC)
		if m[3] == "" {
			return []time.Time{DayStart(lastDay.AddDate(0, 0, 1-lastDay.Day()), zone)}
		}
		return []time.Time{DayStart(lastDay, zone)}
	}
	return numericDateReadings(text, zone)
}

// isoTime reads a date or a time in the forms of ISO 8601 that programs store.
func isoTime(text string, zone *time.Location) (_ time.Time, isISO bool) {
	const dateBytes = len(time.DateOnly)
	if len(text) < dateBytes || text[4] != '-' {
		return time.Time{}, false
	}
	if len(text) == dateBytes {
		date, err := time.Parse(time.DateOnly, text)
		return DayStart(date, zone), err == nil
	}
	if text[dateBytes] == ' ' {
		text = strings.Replace(text, " ", "T", 1)
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04:05Z0700", "2006-01-02T15:04", "2006-01-02T15:04Z07:00"} {
		if at, err := time.ParseInLocation(layout, text, zone); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}

// calendarTime returns the first instant of a date that names its year, with or without a time of day.
func calendarTime(text string, zone *time.Location) (time.Time, Kind, error) {
	if !hasYear(text) || beginsWithOtherWord(text) {
		return time.Time{}, KindText, ErrTime
	}
	lower, inZone := strings.ToLower(tidy(text)), time.Time{}.In(zone)
	part := matchClock(lower)
	if part == nil {
		date, err := readDate(lower, inZone)
		return DayStart(date, zone), KindDate, err
	}
	if !hasYear(part("date") + " " + part("year")) { // the four digits are an offset's
		return time.Time{}, KindText, ErrTime
	}
	last, err := readClock(part, inZone)
	return last.Add(1 - clockPrecision(part)), KindTime, err
}

// beginsWithOtherWord reports whether a text begins with a letter, but not like a month or a weekday. That spares a query
// the slow reading of titles. The text has at least three bytes.
func beginsWithOtherWord(text string) bool {
	const names = " jan feb mar apr may jun jul aug sep oct nov dec mon tue wed thu fri sat sun"
	start := strings.ToLower(text[:3])
	return 'a' <= start[0] && start[0] <= 'z' && !strings.Contains(names, " "+start)
}

// hasYear reports whether a text has a run of exactly four digits.
func hasYear(text string) bool {
	for digits := range strings.FieldsFuncSeq(text, func(c rune) bool { return !isDigit(c) }) {
		if len(digits) == 4 {
			return true
		}
	}
	return false
}

// numericDateReadings returns the times that a text such as 03/04/2026 or 15.06.90 can stand for.
func numericDateReadings(text string, zone *time.Location) (readings []time.Time) {
	m := numericDate.FindStringSubmatch(text)
	if m == nil || m[2] != m[4] {
		return nil
	}
	first, separator, second, last, rest := m[1], m[2], m[3], m[5], m[6]
	if len(last) == 2 && separator != "/" && len(first+second) < 4 { // a version, such as 1.2.10
		return nil
	}
	orders := [][3]string{{last, second, first}}
	if separator != "." {
		orders = append(orders, [3]string{last, first, second})
	}
	if separator != "." && len(last) == 2 {
		orders = append(orders, [3]string{first, second, last})
	}
	for _, order := range orders {
		for _, century := range []string{"", "19", "20"} { // only one length gives a year
			at, _, err := calendarTime(century+strings.Join(order[:], "-")+rest, zone)
			if err == nil && !slices.ContainsFunc(readings, at.Equal) {
				readings = append(readings, at)
			}
		}
	}
	return readings
}

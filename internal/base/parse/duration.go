package parse

import (
	"errors"
	"math"
	"math/big"
	"strings"
	"time"
	"unicode"
)

const (
	day   = 24 * time.Hour
	week  = 7 * day
	month = 30 * day
	year  = 365 * day
	// longestMonth is a month of a retention, which must not keep less than was meant.
	longestMonth = 31 * day
)

var errDuration = errors.New("is not a duration such as 90s, 15min, 36h, 30d, 8w, 6mo or 1y6mo")

// term is one number of a duration, with its unit.
type term struct {
	digits string
	value  *big.Rat
	name   string
	unit   time.Duration // zero for an m that may be minutes or months
}

// Duration reads a length of time such as 500ms, 1h30m, 7d, 1y6mo or "2 days", which may be
// negative. It takes all that [time.ParseDuration] takes, with the same meaning. A day has
// 24 hours, a month 30 days and a year 365. An m means minutes, except beside years or before
// days, as in 1y6m.
func Duration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	text, negative := cutSign(tidy(text))
	terms, err := readTerms(text, true)
	if err != nil {
		return 0, err
	}
	d, err := sum(terms, month)
	if negative {
		d = -d
	}
	return d, err
}

// Retention reads for how long something is kept. It is [Duration] without a sign, except that
// a month has 31 days, and that an m which no other unit explains is ambiguous: backup
// programs write it for months.
func Retention(text string) (time.Duration, error) {
	terms, err := readTerms(strings.TrimPrefix(tidy(text), "+"), false)
	if err != nil {
		return 0, err
	}
	return sum(terms, longestMonth)
}

// readTerms splits a duration. With minutes, a small m that nothing explains means those.
func readTerms(text string, minutes bool) ([]term, error) {
	switch {
	case len(text) > longestValue:
		return nil, errTooLong
	case text == "0":
		return nil, nil
	}
	var terms []term
	for text != "" || terms == nil {
		var t term
		var err error
		if t, text, err = cutTerm(text); err != nil {
			return nil, err
		}
		terms = append(terms, t)
	}
	for i := range terms {
		t := &terms[i]
		if t.unit == 0 {
			t.unit = unitOfM(terms, i)
		}
		if t.unit == 0 && minutes && t.name == "m" {
			t.unit = time.Minute
		}
		if t.unit == 0 {
			return nil, &AmbiguousError{"minutes (write " + t.digits + "min)", "months (write " + t.digits + "mo)"}
		}
	}
	return terms, nil
}

func cutTerm(text string) (t term, rest string, err error) {
	t.digits, text = cutNumeral(text)
	rest = strings.TrimLeftFunc(text, unicode.IsLetter)
	t.name = text[:len(text)-len(rest)]
	t.unit = durationUnit(strings.ToLower(t.name))
	if t.digits == "" || t.unit == 0 && !strings.EqualFold(t.name, "m") {
		return t, "", errDuration
	}
	t.value, err = number(t.digits)
	for _, joint := range []string{", ", " ", "and "} {
		rest = strings.TrimPrefix(rest, joint)
	}
	return t, rest, err
}

func durationUnit(name string) time.Duration {
	switch name {
	case "ns":
		return time.Nanosecond
	case "us", "µs", "μs":
		return time.Microsecond
	case "ms", "msec", "millisecond", "milliseconds":
		return time.Millisecond
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return day
	case "w", "wk", "wks", "week", "weeks":
		return week
	case "mo", "mon", "mos", "month", "months":
		return month
	case "y", "yr", "yrs", "year", "years":
		return year
	}
	return 0
}

// unitOfM returns what the neighbors of term i say that its m means, or zero.
func unitOfM(terms []term, i int) time.Duration {
	var before, after time.Duration
	if i > 0 {
		before = terms[i-1].unit
	}
	if i+1 < len(terms) {
		after = terms[i+1].unit
	}
	switch {
	case before == time.Hour, 0 < after && after <= time.Second:
		return time.Minute
	case before == year, after >= day:
		return month
	}
	return 0
}

func sum(terms []term, monthLength time.Duration) (total time.Duration, _ error) {
	for _, t := range terms {
		if t.unit == month {
			t.unit = monthLength
		}
		n, err := scale(t.value, int64(t.unit))
		if err != nil || time.Duration(n) > math.MaxInt64-total {
			return 0, errTooLarge
		}
		total += time.Duration(n)
	}
	return total, nil
}

// ago returns the time that lies a duration before now. Whole days, weeks, months and years
// are those of the calendar, so the time of day stays.
func ago(terms []term, now time.Time) (time.Time, error) {
	if _, err := sum(terms, month); err != nil {
		return time.Time{}, err
	}
	var months, days int
	var rest []term
	for _, t := range terms {
		n := int(t.value.Num().Int64())
		switch {
		case !t.value.IsInt() || t.unit < day:
			rest = append(rest, t)
		case t.unit == year:
			months += 12 * n
		case t.unit == month:
			months += n
		default:
			days += n * int(t.unit/day)
		}
	}
	then := now.AddDate(0, -months, 0)
	if then.Day() != now.Day() { // the month is too short, and time went on into the next
		then = then.AddDate(0, 0, -then.Day())
	}
	d, err := sum(rest, month)
	return then.AddDate(0, 0, -days).Add(-d), err
}

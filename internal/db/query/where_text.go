package query

import (
	"slices"
	"strconv"
	"time"

	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// Programs, S3's tags and people store numbers and dates as text, in many spellings: "2026", "9,5", "15.06.2090". A
// typed condition compares such a text by what it stands for. The indexes order texts by their bytes, so this file also
// says in which ranges of keys those spellings lie.

// readsTexts reports whether the test compares stored texts as times, as numbers or in any spelling.
func (t *test) readsTexts() bool { return t.times != nil || t.numbers != nil || t.spellings != nil }

// read returns how many times, numbers or words a stored text can stand for, and how many of those the test accepts.
func (t *test) read(text string) (readings, accepted int) {
	switch {
	case t.spellings == nil:
	case t.spellings.has(text):
		return 1, 1
	case t.spellings.isOrder:
		return 1, 0
	}
	if t.times != nil {
		for _, at := range parse.TimesIn(text, t.times.zone) {
			readings++
			if !at.Before(t.times.from) && at.Before(t.times.to) {
				accepted++
			}
		}
	}
	if readings == 0 && t.numbers != nil {
		for _, literal := range parse.NumbersIn(text) {
			readings++
			if t.numbers.accepted.Contains(valuekey.OfNumber(literal)) {
				accepted++
			}
		}
	}
	return readings, accepted
}

// acceptsReadings reports whether the test accepts a text that has at least one reading.
func (t *test) acceptsReadings(readings, accepted int) bool {
	switch t.unclear {
	case skipsUnclear:
		return readings == 1 && accepted == 1
	case seeksUnclear:
		return accepted > 0 && accepted < readings
	case takesUnclear:
	}
	return accepted > 0
}

// unclearRule says what a test does with a stored text that has several readings, such as 03/04/2026 or 1,250.
type unclearRule int

const (
	skipsUnclear unclearRule = iota
	takesUnclear             // one accepted reading is enough
	seeksUnclear             // the test accepts only the texts whose readings disagree
)

// suspectUnclearTexts makes the query fail if its result would depend on how a stored text is read.
func (p *typedParser) suspectUnclearTexts(c typedComparison, t test) {
	seeker := test{times: t.times, numbers: t.numbers, unclear: seeksUnclear}
	found := evidence(passing(c.name, seeker))
	found.isNamed = true
	p.suspect(invalid("a stored text can be read in two ways, so it cannot be compared with %s. Store it as in 2026-12-31 or 1234.5, "+
		"or put double quotes around the value to compare texts", quoteComparison(c)), found)
}

// keysOfReadTexts returns ranges that have the key of every text that the test accepts by reading it.
func (t *test) keysOfReadTexts() (keys []valuekey.Range) {
	if t.numbers != nil {
		keys = slices.Clone(t.numbers.texts)
	}
	if t.spellings != nil {
		keys = append(keys, t.spellings.texts...)
	}
	if t.times == nil {
		return keys
	}
	// Most stored times begin with their year, and so lie in one block for each century. A day such as "20." and all other
	// spellings lie around those blocks.
	after := ""
	for century := 19; century <= 29; century++ {
		keys = append(keys, textsBetween(after, strconv.Itoa(century)+"0"))
		after = strconv.Itoa(century) + ":"
	}
	keys = append(keys, valuekey.Range{From: valuekey.OfText(after), To: valuekey.Texts().To})
	if t.unclear == seeksUnclear {
		return keys
	}
	from, to := t.times.from.UTC().AddDate(0, 0, -2), t.times.to.UTC().AddDate(0, 0, 2) // no zone is two days away from UTC
	first, last := "0", "9:"
	if from.Year() >= 0 {
		first = from.Format("2006-01")
	}
	if to.Year() <= 9999 {
		last = to.Format("2006-01:")
	}
	keys = append(keys, textsBetween(first, last))
	for _, year := range []string{from.Format("2006"), to.Format("2006")} { // 2026-1-5, 2026-5-1 and 2026/05/01 sort elsewhere in their year
		keys = append(keys, textsBetween(year+"-1-", year+"-1."), textsBetween(year+"-2", year+"0"))
	}
	return keys
}

func textsBetween(from, to string) valuekey.Range {
	return valuekey.Range{From: valuekey.OfText(from), To: valuekey.OfText(to)}
}

// timeRange is the instants from one time up to, but not including, another. A stored date counts as the beginning of
// its day.
type timeRange struct {
	from, to time.Time
	zone     *time.Location // of the stored dates and times that name none
}

func allTimes(zone *time.Location) *timeRange {
	return &timeRange{time.Time{}.AddDate(-2, 0, 0), time.Time{}.AddDate(10_000, 0, 0), zone}
}

// numberRange is the numbers that a test accepts when they are stored as text.
type numberRange struct {
	accepted valuekey.Set // the keys of the numbers
	texts    valuekey.Set // has the key of every text that stands for one of those numbers
}

// numbersAmong returns the range for some keys of numbers, in any spelling.
func numbersAmong(accepted valuekey.Set) *numberRange {
	return &numberRange{accepted: accepted, texts: valuekey.Set{textsBetween("+", "/"), textsBetween("0", ":")}}
}

package query

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// Typed text has no types, and a person cannot see which type a program has stored. So an unquoted value meets each
// stored value in that value's own type: a number as a number, a date as a time, and other text as text.

// doubt is a typed value that is ordinary text, but unclear as a number or a time, such as 1,000 or 03/04/2026. Its
// test passes every stored number or time, and the query fails if a match has one. So the query neither guesses,
// nor refuses a search for text.
type doubt struct {
	stored condition // holds for the values that the typed one cannot be compared with
	err    error
}

// convert returns the filter of one comparison.
func (p *typedParser) convert(c typedComparison) (filter, error) {
	c.name, _ = withoutQuotes(c.name)
	if isOperator(c.name) {
		return filter{}, invalid("%s is no attribute; there are options for the name, the size and the last change", tree.Quote(c.name))
	}
	if err := cmp.Or(checkAttributeName(c.name), p.countValues(2)); err != nil {
		return filter{}, err
	}
	json, errJSON := dust.Parse([]byte(c.value), dust.JSON)
	text, isQuoted := withoutQuotes(c.value)
	var t test
	var err error
	switch {
	case !isQuoted && strings.HasPrefix(c.value, `"`):
		err = invalid("the value in double quotes: %v", errJSON)
	case isQuoted:
		t.scalars = c.keys(valuekey.OfText(text))
	case errJSON == nil && c.isEquality():
		t, err = equalsAny(json, dust.NewString(text))
		err = cmp.Or(err, p.countValues(countValues(json)))
		if json.Kind() == dust.Null { // a person's word for a missing attribute, as in the patch that removes one
			t.acceptsMissing = true
		} else {
			err = cmp.Or(err, refuseNull(json))
		}
	case errJSON == nil && valuekey.Numbers().Contains(tree.ValueKey(json)):
		t.scalars = c.keys(tree.ValueKey(json))
	default:
		t = p.testOfWords(c)
	}
	if isQuoted && errJSON != nil && c.isEquality() { // quotes other than JSON's may belong to the text
		t.acceptKeys(c.keys(valuekey.OfText(c.value))...)
	}
	if p.acceptsBothSpellings && c.isEquality() && t.scalars.Contains(valuekey.OfText(text)) {
		t.acceptKeys(slices.Concat(onlyText(norm.NFC.String(text)), onlyText(norm.NFD.String(text)))...)
	}
	year, errYear := time.ParseInLocation("2006", c.value, p.now.Location())
	if errYear == nil {
		t.times = c.times(year, year.AddDate(1, 0, 0))
	}
	if t.times != nil {
		p.times = append(p.times, t.times)
	}
	t.isNegated = c.sign == "!="
	return passing(c.name, t), err
}

func (c *typedComparison) isEquality() bool { return c.sign == "=" || c.sign == "!=" }

// keys returns the keys that compare with a key as the sign says. For "!=" they are those of "=".
func (c *typedComparison) keys(key string) valuekey.Set {
	if c.isEquality() {
		return valuekey.Set{valuekey.Only(key)}
	}
	return keysBeyond(key, c.sign[0] == '>', len(c.sign) == 2)
}

// times is like keys, for the span of time from start up to, but not including, end.
func (c *typedComparison) times(start, end time.Time) *timeRange {
	r := allTimes(start.Location())
	switch c.sign {
	case "<":
		r.to = start
	case "<=":
		r.to = end
	case ">":
		r.from = end
	case ">=":
		r.from = start
	default:
		r.from, r.to = start, end
	}
	return r
}

// testOfWords returns the test for an unquoted value that JSON does not explain.
func (p *typedParser) testOfWords(c typedComparison) test {
	t := test{scalars: c.keys(valuekey.OfText(c.value))}
	isNumber, unclearNumber := c.addNumber(&t)
	isTime, unclearTime := c.addTime(&t, p.now)
	if isNumber || isTime {
		return t
	}
	if unclearNumber != nil {
		p.addDoubt(c, &t, test{scalars: valuekey.Set{valuekey.Numbers()}}, "numbers", unclearNumber)
	}
	if unclearTime != nil {
		p.addDoubt(c, &t, test{times: allTimes(p.now.Location())}, "dates", unclearTime)
	}
	if !c.isEquality() && firstWord(c.value) != c.value && !isVagueTime(firstWord(c.value)) {
		p.hasWordsAsBound = true
	}
	return t
}

// addNumber makes t accept numbers if the value is one, such as 9,5 or 03. unclear is not nil if the value is none,
// but was probably meant as one.
func (c *typedComparison) addNumber(t *test) (isNumber bool, unclear error) {
	bare := strings.TrimLeftFunc(c.value, func(r rune) bool { return unicode.Is(unicode.Sc, r) || strings.ContainsRune("+-., ", r) })
	if leadingDigits(bare) == 0 || beginsAsStoredTime(c.value) {
		return false, nil
	}
	literal, err := parse.Number(c.value)
	if err == nil {
		t.acceptKeys(c.keys(valuekey.OfNumber(literal))...)
		return true, nil
	}
	// The room 10a and the version 1.2.3 are text that may well be stored among numbers.
	suffix := c.value[leadingDigits(c.value):]
	isText := len(suffix) == 1 && unicode.IsLetter(rune(suffix[0])) || strings.Count(suffix, ".") > 1
	if isAmbiguous(err) || !c.isEquality() && !isText {
		return false, err
	}
	return false, nil
}

// addTime is like addNumber, for a time.
func (c *typedComparison) addTime(t *test, now time.Time) (isTime bool, unclear error) {
	lower, digits := strings.ToLower(c.value), leadingDigits(c.value)
	suggestsTime := func(word string) bool { return isTimeWord(word) || resemblesTimeWord(word) }
	if leadingDigits(strings.TrimLeft(lower, "@+-")) == 0 && !slices.ContainsFunc(strings.Fields(lower), suggestsTime) {
		return false, nil
	}
	first, last, err := parse.TimeSpan(c.value, now)
	if strings.HasPrefix(c.value, "+") { // parse takes +3d for the past, but a person means the future here
		err = parse.ErrTime
	}
	if err != nil {
		if isAmbiguous(err) || !c.isEquality() && !beginsAsStoredTime(c.value) || lower == "tomorrow" {
			return false, err
		}
		return false, nil
	}
	t.times = c.times(first, last.Add(1))
	if !c.isEquality() {
		// Other text has an order beside the value only if both are written like 14:30, 12d or 2026/05/01.
		ordered := valuekey.Set{valuekey.Numbers()}
		beginsWithDay := digits <= 2 && strings.IndexAny(c.value, "-./ ") == digits
		if digits > 0 && !beginsWithDay {
			ordered = append(ordered, textsWithADigitFirst())
		}
		t.scalars = t.scalars.Intersect(ordered...)
	}
	return true, nil
}

// addDoubt makes t pass the values that stored accepts, and makes the query fail at such a value.
func (p *typedParser) addDoubt(c typedComparison, t *test, stored test, kind string, cause error) {
	if c.sign != "!=" { // which passes what t does not accept
		t.acceptKeys(stored.scalars...)
		t.times = cmp.Or(t.times, stored.times)
	}
	p.doubts = append(p.doubts, doubt{condition{c.name, []test{stored}}, unclearError(c, kind, cause)})
}

// unclearError says why a typed value cannot be compared with the stored values of a kind, such as "dates".
func unclearError(c typedComparison, kind string, cause error) error {
	return invalid("%s has %s, and %s %v; put it in double quotes if you mean the text", tree.Quote(c.name), kind, tree.Quote(c.value), cause)
}

func isAmbiguous(err error) bool { return errors.As(err, new(*parse.AmbiguousError)) }

func leadingDigits(text string) int { return len(text) - len(strings.TrimLeft(text, "0123456789")) }

// beginsAsStoredTime reports whether a text begins like 2026-05, so that its bytes compare sensibly with a date's.
func beginsAsStoredTime(text string) bool {
	return leadingDigits(text) == 4 && strings.HasPrefix(text[4:], "-")
}

// isVagueTime reports whether a word begins a time that [parse.TimeSpan] does not take, such as "next week".
func isVagueTime(word string) bool {
	return slices.Contains([]string{"tomorrow", "next", "last", "this", "in"}, strings.ToLower(word))
}

// isTimeWord reports whether a word in lower case suggests that a value is meant as a time.
func isTimeWord(word string) bool {
	word = word[:strings.IndexAny(word+",", "+-,")] // as in now-7d
	for _, layout := range []string{"Jan", "January", "Mon", "Monday"} {
		if _, err := time.Parse(layout, word); err == nil {
			return true
		}
	}
	return isVagueTime(word) || slices.Contains([]string{"now", "today", "yesterday", "ago"}, word)
}

// resemblesTimeWord reports whether a word in lower case may be a misspelled time, such as "todya".
func resemblesTimeWord(word string) bool {
	return resembles(word, "now", "today", "yesterday", "tomorrow")
}

// timeRange is the instants from one time up to, but not including, another.
type timeRange struct {
	from, to time.Time
	zone     *time.Location // of the stored dates and times that name none
}

func allTimes(zone *time.Location) *timeRange {
	return &timeRange{time.Time{}.AddDate(-2, 0, 0), time.Time{}.AddDate(10_000, 0, 0), zone}
}

// contains reports whether a stored text is a date or a time of ISO 8601, and whether that lies in the range. A date
// counts as the beginning of its day.
func (r *timeRange) contains(text string) (isTime, isWithin bool) {
	const dateBytes = len(time.DateOnly)
	if len(text) < dateBytes || !beginsAsStoredTime(text) {
		return false, false
	}
	if len(text) == dateBytes {
		date, err := time.Parse(time.DateOnly, text)
		return err == nil, r.has(parse.DayStart(date, r.zone))
	}
	if text[dateBytes] == ' ' {
		text = strings.Replace(text, " ", "T", 1)
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04:05Z0700", "2006-01-02T15:04", "2006-01-02T15:04Z07:00"} {
		at, err := time.ParseInLocation(layout, text, r.zone)
		if err == nil {
			return true, r.has(at)
		}
	}
	return false, false
}

func (r *timeRange) has(at time.Time) bool { return !at.Before(r.from) && at.Before(r.to) }

// keys returns a range that has the key of every text that r contains. No zone is two days away from UTC.
func (r *timeRange) keys() valuekey.Range {
	keys := textsWithADigitFirst()
	from, to := r.from.UTC().AddDate(0, 0, -2), r.to.UTC().AddDate(0, 0, 3)
	if from.Year() >= 0 {
		keys.From = valuekey.OfText(from.Format(time.DateOnly))
	}
	if to.Year() <= 9999 {
		keys.To = valuekey.OfText(to.Format(time.DateOnly))
	}
	return keys
}

func textsWithADigitFirst() valuekey.Range {
	return valuekey.Range{From: valuekey.OfText("0"), To: valuekey.OfText("9\xff")}
}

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
// stored value in that value's own type: a number as a number, a date as a time, and other text as text. See where_text.go
// for the numbers and dates that are stored as text.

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
	var err, unclearNumber error
	if p.isForSearchBox {
		unclearNumber = checkThousands(c.value)
	}
	doubtsBefore := len(p.doubts)
	switch {
	case !isQuoted && strings.HasPrefix(c.value, `"`):
		err = invalid("the value in double quotes: %v", errJSON)
	case isQuoted:
		t.scalars = c.keys(valuekey.OfText(text))
	case unclearNumber != nil:
		t.scalars = c.keys(valuekey.OfText(text))
		p.doubtNumber(c, &t, unclearNumber)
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
	if p.isForSearchBox && c.isEquality() && t.scalars.Contains(valuekey.OfText(text)) {
		t.acceptKeys(slices.Concat(onlyText(norm.NFC.String(text)), onlyText(norm.NFD.String(text)))...)
	}
	if !isQuoted && unclearNumber == nil {
		t.numbers = cmp.Or(c.numbersAsText(), t.numbers)
	}
	year, errYear := time.ParseInLocation("2006", c.value, p.now.Location())
	if errYear == nil {
		t.times = c.times(year, year.AddDate(1, 0, 0))
	}
	if t.readsTexts() && len(p.doubts) == doubtsBefore {
		t.unclear = takesUnclear
		p.suspectUnclearTexts(c, t)
	}
	comparesWords := c.isEquality() || !t.readsTexts() && len(p.doubts) == doubtsBefore
	if p.isForSearchBox && !isQuoted && comparesWords {
		t.spellings = c.spellings()
	}
	t.isNegated = c.sign == "!="
	return passing(c.name, t), err
}

// numbersAsText returns the numbers that meet the comparison when they are stored as text, or nil. Texts are equal only in
// the same spelling, since "1.10" and "1.1" are different versions.
func (c *typedComparison) numbersAsText() *numberRange {
	literal, err := parse.Number(c.value)
	asJSON, _ := dust.Parse([]byte(c.value), dust.JSON) // null if it is none
	switch {
	case c.isEquality():
		return nil
	case err == nil:
		return numbersAmong(c.keys(valuekey.OfNumber(literal)))
	case valuekey.Numbers().Contains(tree.ValueKey(asJSON)): // with an exponent
		return numbersAmong(c.keys(tree.ValueKey(asJSON)))
	}
	return nil
}

func quoteComparison(c typedComparison) string { return tree.Quote(c.name + c.sign + c.value) }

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
		p.doubtNumber(c, &t, unclearNumber)
	}
	if unclearTime != nil {
		stored := test{times: allTimes(p.now.Location())}
		if len(parse.TimesIn(c.value, p.now.Location())) > 0 && !c.isEquality() {
			stored.unclear = takesUnclear
		}
		p.addDoubt(c, &t, stored, "dates", unclearTime)
	}
	if !c.isEquality() && firstWord(c.value) != c.value && !isVagueTime(firstWord(c.value)) {
		p.hasWordsAsBound = true
	}
	return t
}

// doubtNumber is addDoubt for a value that is unclear as a number.
func (p *typedParser) doubtNumber(c typedComparison, t *test, cause error) {
	stored := test{scalars: valuekey.Set{valuekey.Numbers()}}
	if isAmbiguous(cause) && !c.isEquality() { // the order of bytes would be wrong for either reading
		stored.numbers, stored.unclear = numbersAmong(stored.scalars), takesUnclear
	}
	p.addDoubt(c, t, stored, "numbers", cause)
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
		if !c.isEquality() && parse.IsAmount(c.value) { // no word is greater than 9,5, although "10a" is greater than 03
			t.scalars = nil
		}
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
		// Other text has no order beside a date. It has one if both are written like 14:30 or 12d.
		ordered := valuekey.Set{valuekey.Numbers()}
		if digits > 0 && !strings.ContainsAny(c.value, "-./ ") {
			ordered = append(ordered, textsBetween("0", ":"))
		}
		t.scalars = t.scalars.Intersect(ordered...)
	}
	return true, nil
}

// addDoubt makes t pass the values that stored accepts, and makes the query fail at such a value.
func (p *typedParser) addDoubt(c typedComparison, t *test, stored test, kind string, cause error) {
	if c.isEquality() {
		t.typed = c.value
	}
	if c.sign != "!=" { // which passes what t does not accept
		t.acceptKeys(stored.scalars...)
		t.times, t.numbers, t.unclear = cmp.Or(t.times, stored.times), cmp.Or(t.numbers, stored.numbers), max(t.unclear, stored.unclear)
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

package query

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/stardustdb/stardust/internal/base/dust"
)

// A typed condition is what a person writes instead of a filter: NAME SIGN VALUE, such as year>=2020. Several are
// joined by "and", by "or", or by a space, which means "and". Names and values may have spaces, and may be quoted.
//
// A value ends only where another comparison follows. So "title=War and Peace" is one comparison.

const signLetters = "=<>"

// typedComparison is one NAME SIGN VALUE.
type typedComparison struct {
	name, sign string
	value      string // with its quotes
	followsOr  bool
}

// typedParser converts typed conditions to filters.
type typedParser struct {
	now    time.Time // in the zone of the person
	values int       // counts toward MaxValues
	doubts []doubt
	times  []*timeRange // of all tests that compare times
	// hasWordsAsBound is true if a value is compared with several unquoted words that are neither a time nor a number.
	hasWordsAsBound bool
}

func (p *typedParser) countValues(more int) error {
	p.values += more
	if p.values > MaxValues {
		return invalid("a query takes at most %d values; split it", MaxValues)
	}
	return nil
}

// parseDocument converts a filter document.
func (p *typedParser) parseDocument(document dust.Value) (filter, error) {
	if err := p.countValues(countValues(document) - 1); err != nil {
		return filter{}, err
	}
	return parseFilter(document)
}

// parse converts a typed condition, or a filter document in JSON or DUST.
func (p *typedParser) parse(typed string) (filter, error) {
	typed = strings.TrimSpace(strings.TrimPrefix(typed, "\ufeff"))
	if strings.HasPrefix(typed, "{") {
		document, err := dust.Parse([]byte(typed), dust.DUST)
		if err != nil {
			return filter{}, invalid("%v", err)
		}
		return p.parseDocument(document)
	}
	doubtsBefore := len(p.doubts)
	whole, err := cutName(typed, "")
	if err != nil {
		return filter{}, err
	}
	parts, err := whole.split()
	var joined filter
	if err == nil {
		joined, err = p.join(parts)
	}
	if len(parts) == 1 && err == nil || whole.sign != "=" || strings.HasPrefix(whole.value, `"`) {
		return joined, err
	}
	if err != nil {
		p.doubts = p.doubts[:doubtsBefore]
	}
	// An unquoted value may look like further comparisons, as in "formula=x + y = z".
	literal, errLiteral := p.convert(whole)
	switch {
	case err == nil:
		return filter{choices: [][]filter{{literal, joined}}}, errLiteral
	case slices.ContainsFunc(strings.Fields(whole.value), isConnective):
		return filter{}, err
	}
	return literal, errLiteral
}

// join converts comparisons to one filter. "and" binds more tightly than "or".
func (p *typedParser) join(parts []typedComparison) (filter, error) {
	var branches []filter
	for i, part := range parts {
		f, err := p.convert(part)
		if err != nil {
			return filter{}, err
		}
		if i == 0 || part.followsOr {
			branches = append(branches, filter{})
		}
		branches[len(branches)-1].add(f)
	}
	return anyOf(branches), nil
}

// cutName reads a name and a sign. It takes the rest of the text for the value. A missing name means previousName, as
// in "year>2019 and <2022".
func cutName(text, previousName string) (c typedComparison, _ error) {
	_, quotedBytes := unquote(text)
	at := strings.IndexAny(text[quotedBytes:], signLetters)
	if at >= 0 {
		c.name = strings.TrimSuffix(strings.TrimSpace(text[:quotedBytes+at]), "!")
		c.value = strings.TrimLeft(text[quotedBytes+at:], signLetters)
		c.sign = strings.TrimSpace(text[len(c.name) : len(text)-len(c.value)])
		c.name, c.value = cmp.Or(strings.TrimSpace(c.name), previousName), strings.TrimSpace(c.value)
	}
	if c.name == "" {
		return c, invalid("write a name, then =, !=, <, <=, > or >=, then a value, as in year>=2020")
	}
	if !slices.Contains([]string{"=", "!=", "<", "<=", ">", ">="}, c.sign) {
		return c, invalid("%.8s is no comparison; there are only =, !=, <, <=, > and >=. Put double quotes around a value that begins with one", c.sign)
	}
	return c, nil
}

// split returns c with its own value, and the comparisons that follow that value.
func (c typedComparison) split() (parts []typedComparison, err error) {
	for len(parts) <= MaxValues && err == nil {
		value, connective, rest := cutValue(c.value)
		c.value = value
		parts = append(parts, c)
		if rest == "" {
			break
		}
		c, err = cutName(rest, c.name)
		c.followsOr = isOr(connective)
	}
	return parts, err
}

// cutValue divides a text where a further comparison begins. rest is empty if none does.
func cutValue(text string) (value, connective, rest string) {
	_, from := unquote(text)
	for {
		toSign := strings.IndexAny(text[from:], signLetters)
		if toSign < 0 {
			return text, "", ""
		}
		beforeSign := strings.TrimSuffix(text[from:from+toSign], "!")
		at, connective := nextComparison(beforeSign)
		if at >= 0 {
			value = strings.TrimRight(strings.TrimSpace(text[:from+at]), ",;")
			return value, connective, strings.TrimSpace(text[from+at+len(connective):])
		}
		from += toSign + 1
	}
}

// nextComparison takes the text between the beginning of a value and a sign. It returns the offset of the last
// connective, or else of the last word, which is then a name. It returns -1 if the sign belongs to the value.
func nextComparison(text string) (at int, connective string) {
	at = -1
	for offset := strings.IndexFunc(text, unicode.IsSpace); offset >= 0; {
		rest := strings.TrimLeftFunc(text[offset:], unicode.IsSpace)
		start, word := len(text)-len(rest), firstWord(rest)
		switch {
		case word == "":
			return at, connective
		case isConnective(word):
			at, connective = start, word
		case connective == "" && strings.Contains(word, "://"): // a URL with a query
			at = -1
		case connective == "":
			at = start
		}
		offset = start + len(word)
	}
	return at, connective
}

// maxQuotedName bounds how far firstWord looks for a closing quote, in bytes.
const maxQuotedName = 256

// firstWord returns a text up to the first space that is not within quotes.
func firstWord(text string) string {
	_, quotedBytes := unquote(text[:min(len(text), maxQuotedName)])
	end := strings.IndexFunc(text[quotedBytes:], unicode.IsSpace)
	if end < 0 {
		return text
	}
	return text[:quotedBytes+end]
}

func isOr(word string) bool { return strings.EqualFold(word, "or") || word == "||" }

func isConnective(word string) bool {
	return isOr(word) || strings.EqualFold(word, "and") || word == "&&" || word == "&"
}

// unquote returns the quoted text that s begins with, and its length in bytes with the quotes. The length is zero if
// there is none. Double quotes have the escapes of JSON. A phone or a word processor types the curly quotes.
func unquote(s string) (text string, length int) {
	for _, quotes := range [][2]string{{"'", "'"}, {"“", "”"}, {"‘", "’"}, {"„", "“"}} {
		rest, opens := strings.CutPrefix(s, quotes[0])
		if !opens {
			continue
		}
		text, _, closes := strings.Cut(rest, quotes[1])
		if closes {
			return text, len(quotes[0]) + len(text) + len(quotes[1])
		}
	}
	for i := 1; i < len(s) && s[0] == '"'; i++ {
		switch s[i] {
		case '\\':
			i++
		case '"':
			value, err := dust.Parse([]byte(s[:i+1]), dust.JSON)
			if err != nil {
				return "", 0
			}
			text, _ = value.Text()
			return text, i + 1
		}
	}
	return "", 0
}

// withoutQuotes returns a name or a value without its quotes, and whether it is quoted as a whole.
func withoutQuotes(s string) (string, bool) {
	text, length := unquote(s)
	if length == 0 || length < len(s) {
		return s, false
	}
	return text, true
}

// Reading is one meaning of the text in a search box: values for [Options.Where] and [FrontEndOptions.NamePart].
type Reading struct {
	Where    []string
	NamePart string
}

// conditionInOneWord matches a comparison that has spaces only within quotes.
const conditionInOneWord = `(?:` + quotedWord + `|[^\s=<>"]*[^\s=<>"!])!?[=<>]+(?:` + quotedWord + `|[^\s=<>]\S*)`

const quotedWord = `"(?:[^"\\]|\\.)*"|'[^']*'|“[^”]*”`

// ReadSearchBox returns the first of these readings of a text for which finds reports true:
//
//  1. Each word such as owner=ada is a condition, and the other words are a part of the name.
//  2. The whole text is a typed condition, such as "owner = Ada Lovelace".
//  3. The whole text is a part of the name, such as "Django==4.2".
//
// It skips a reading that is no valid query, and does not call finds if only one remains. If none finds anything, it
// returns the first one, and the first error of finds.
func ReadSearchBox(text string, now time.Time, finds func(Reading) (bool, error)) (_ Reading, firstErr error) {
	readings := readingsOf(strings.TrimSpace(text), now)
	if len(readings) == 1 {
		return readings[0], nil
	}
	for _, r := range readings {
		found, err := finds(r)
		if found && err == nil {
			return r, nil
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return readings[0], firstErr
}

func readingsOf(text string, now time.Time) (readings []Reading) {
	oneWord := regexp.MustCompile(conditionInOneWord)
	mixed := Reading{oneWord.FindAllString(text, MaxValues), strings.TrimSpace(oneWord.ReplaceAllString(text, ""))}
	hasName := slices.ContainsFunc(strings.Fields(mixed.NamePart), func(word string) bool { return !isConnective(word) })
	_, err := New(dust.Value{}, Options{Where: mixed.Where}, now)
	if mixed.Where != nil && hasName && err == nil {
		readings = append(readings, mixed)
	}
	p := typedParser{now: now}
	whole, err := p.parse(text)
	// "year>=2020 report" must not compare years with the text "2020 report".
	if err == nil && whole.checkNames() == nil && (readings == nil || !p.hasWordsAsBound) {
		readings = append(readings, Reading{Where: []string{text}})
	}
	name, _ := withoutQuotes(text)
	readings = append(readings, Reading{NamePart: text})
	if name != text && name != "" {
		readings = append(readings, Reading{NamePart: name})
	}
	return readings
}

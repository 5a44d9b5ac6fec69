package query

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// A typed condition is what a person writes instead of a filter: NAME SIGN VALUE, such as year>=2020. Several are
// joined by "and", by "or", or by a space, which means "and". Names and values may have spaces, and may be quoted.
//
// A value ends only where another comparison follows. So "title=War and Peace" is one comparison. The end
// of a line always ends an unquoted value, and a line that begins with # is a comment.

const (
	signLetters = "=<>"
	// punctuation may stand after a comparison that another one follows, and is then no part of the value.
	punctuation = ",;"
	lineEnds    = "\r\n"
)

// typedComparison is one NAME SIGN VALUE.
type typedComparison struct {
	name, sign string
	value      string // with its quotes
	followsOr  bool
	// adjoinsNext is true if only a space stands between the value and a further comparison.
	adjoinsNext bool
	// The spaces around the sign tell whether a value is empty, as in "client= batch=7".
	hasSpaceBeforeSign bool
	afterSign          string // all the text after the sign
}

// typedParser converts typed conditions to filters.
type typedParser struct {
	now        time.Time // in the zone of the person
	values     int       // counts toward MaxValues
	doubts     []doubt
	suspicions []suspicion
	keywords   []keywordUse // of all comparisons with true, false or null
	// isForSearchBox is true if the text is surely a person's. Its unquoted values then stand for any spelling, and 1.250
	// is ambiguous, although it is valid JSON.
	isForSearchBox bool
	// hasWordsAsBound is true if a value is compared with several unquoted words that are neither a time nor a number.
	hasWordsAsBound bool
	// seeksUncompared is [FrontEndOptions.Uncompared]. uncompared then has a filter for each range.
	seeksUncompared bool
	uncompared      []filter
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
	f, err := parseFilter(document)
	return f, cmp.Or(refuseNull(document), err)
}

// parse converts a typed condition, or a filter document in JSON or DUST.
func (p *typedParser) parse(typed string) (filter, error) {
	typed = withoutComments(strings.TrimPrefix(typed, "\ufeff"))
	if strings.HasPrefix(typed, "{") {
		document, err := dust.Parse([]byte(typed), dust.DUST)
		if err != nil {
			return filter{}, invalid("%v", err)
		}
		return p.parseDocument(document)
	}
	doubtsBefore, suspicionsBefore := len(p.doubts), len(p.suspicions)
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
		p.doubts, p.suspicions = p.doubts[:doubtsBefore], p.suspicions[:suspicionsBefore]
	}
	// An unquoted value may look like further comparisons, as in "formula=x + y = z".
	literal, errLiteral := p.convert(whole)
	switch {
	case err == nil:
		for i := suspicionsBefore; i < len(p.suspicions); i++ {
			p.suspicions[i].clues = append(p.suspicions[i].clues, alibi(literal))
		}
		return filter{choices: [][]filter{{literal, joined}}}, errLiteral
	case slices.ContainsFunc(strings.Fields(whole.value), isConnective):
		return filter{}, err
	}
	return literal, errLiteral
}

// join converts comparisons to one filter. "and" binds more tightly than "or".
func (p *typedParser) join(parts []typedComparison) (filter, error) {
	var branches []filter
	hasOr := slices.ContainsFunc(parts, func(c typedComparison) bool { return c.followsOr })
	for i, part := range parts {
		if p.isForSearchBox && isBooleanWord(part.value) {
			part.value = strings.ToLower(part.value)
		}
		f, err := p.convert(part)
		if err != nil {
			return filter{}, err
		}
		p.noteSuspicions(part, f.conditions[0].tests[0], hasOr)
		if i == 0 || part.followsOr {
			branches = append(branches, filter{})
		}
		branches[len(branches)-1].add(p.orUncompared(part, f))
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
		c.hasSpaceBeforeSign = strings.TrimRightFunc(text[:quotedBytes+at], unicode.IsSpace) != text[:quotedBytes+at]
		c.afterSign = c.value
		c.name, c.value = cmp.Or(strings.TrimSpace(c.name), previousName), strings.TrimSpace(c.value)
	}
	if previousName != "" && (at < 0 || strings.ContainsAny(c.name, lineEnds)) {
		line, _, _ := cutLine(text)
		return c, invalid("the line %s has no sign; write a value with several lines in double quotes, with \\n between the lines", tree.Quote(line))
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
		text := c.value
		if c.isEquality() { // only its value can be empty
			text = c.afterSign
		}
		value, connective, rest := cutValue(text)
		c.value, c.adjoinsNext = value, rest != "" && connective == ""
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
	start := len(text) - len(strings.TrimLeftFunc(text, func(r rune) bool { return unicode.IsSpace(r) && !strings.ContainsRune(lineEnds, r) }))
	from := start + enclosedLength(text[start:])
	if from == start || start > 0 && strings.HasPrefix(strings.TrimLeft(text[from:], " \t!"), "=") { // the next name may begin at once
		from = 0
	}
	for {
		to := strings.IndexAny(text[from:], signLetters+lineEnds)
		if to < 0 {
			return strings.TrimSpace(text), "", ""
		}
		if to += from; strings.Contains(lineEnds, text[to:to+1]) {
			return cutAtLineEnd(text[:to], withoutComments(text[to:]))
		}
		at, connective := nextComparison(strings.TrimSuffix(text[from:to], "!"))
		if at >= 0 {
			value = strings.TrimRight(strings.TrimSpace(text[:from+at]), punctuation)
			return value, connective, withoutComments(text[from+at+len(connective):])
		}
		from = to + 1
	}
}

// cutAtLineEnd is [cutValue] for a value that ends with its line. A connective may end that line, or begin the next.
func cutAtLineEnd(line, next string) (value, connective, rest string) {
	value, rest = strings.TrimSpace(line), next
	if rest == "" {
		return value, "", ""
	}
	last := value[strings.LastIndexAny(value, " \t")+1:]
	if first := firstWord(rest); isConnective(first) {
		connective, rest = first, withoutComments(rest[len(first):])
	} else if isConnective(last) && last != value {
		connective, value = last, strings.TrimSpace(strings.TrimSuffix(value, last))
	}
	return strings.TrimRight(value, punctuation), cmp.Or(connective, "and"), rest
}

func cutLine(text string) (line, rest string, hasEnd bool) {
	end := strings.IndexAny(text, lineEnds)
	if end < 0 {
		return text, "", false
	}
	return text[:end], text[end:], true
}

// withoutComments returns a text without the white space and the comment lines that it begins with. A text of a
// single line is no comment, since a name may begin with #.
func withoutComments(text string) string {
	for {
		trimmed := strings.TrimSpace(text)
		if !strings.HasPrefix(trimmed, "#") {
			return trimmed
		}
		_, rest, hasEnd := cutLine(trimmed)
		beginsLine := strings.ContainsAny(text[:len(text)-len(strings.TrimLeftFunc(text, unicode.IsSpace))], lineEnds)
		if !hasEnd && !beginsLine {
			return trimmed
		}
		text = rest
	}
}

// enclosedLength returns the length in bytes of the quoted text, or the array or object in JSON, that a text begins with.
// It is zero if there is none.
func enclosedLength(text string) int {
	if strings.IndexAny(text, "[{") != 0 {
		_, length := unquote(text)
		return length
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	if decoder.Decode(new(json.RawMessage)) != nil {
		return 0
	}
	return int(decoder.InputOffset())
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

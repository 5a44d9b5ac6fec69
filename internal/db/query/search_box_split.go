package query

import (
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// The problem: a search box has plain words beside typed conditions, whose names and values may have spaces. The text
// alone does not say where a condition ends. "owner!=Ada Lovelace" has no plain word, and "labels!=keep holiday" has one.
// The wrong reading of either finds the very files that were to be left out.
//
// Invariants:
//
//   - A condition takes a neighboring word only for a reason: a file has that attribute or that value, or the words
//     are a time, a number or a list of stored values, or neither the value nor the words make sense on their own.
//     Whether the whole reading finds anything plays no part.
//   - The text within a comparison is not changed. The parser of typed conditions alone says what that text means.
//
// Steps:
//
//  1. Cut the text into fields at the spaces outside quotes. A field with a sign is a comparison. A comma or a
//     semicolon at a field's end only divides fields.
//  2. Let each comparison take the words before and after it that belong to its name and its value.
//  3. An "and", "or", "not" or parenthesis beside a comparison joins conditions. All other fields are plain words.
//  4. Make a condition of each comparison or group in parentheses, so that a further one narrows "(a=1 or b=2)".

const (
	// fieldPattern matches a text up to a space outside quotes. An apostrophe is a quote only at the beginning of a field
	// or of a value.
	fieldPattern = `'[^']*'` + fieldPiece + `*|` + fieldPiece + `+`
	fieldPiece   = `(?:[=<>]'[^']*'|"(?:[^"\\]|\\.)*"|“[^”]*”|„[^“]*“|‘[^’]*’|\S)`
	// maxSplitBytes bounds a text that is cut into fields. Each field may take a query, and each open quote a search for
	// its end.
	maxSplitBytes = 4096
	// maxNeighbors bounds the words on either side of a comparison that are tried as a part of its name or value.
	maxNeighbors = 16
)

// boxField is a word or a comparison: the bytes from start up to end of a search box's text.
type boxField struct {
	start, end   int
	isComparison bool
}

// boxText is the text of a search box, in fields.
type boxText struct {
	text   string
	fields []boxField
}

// findFields returns the start and the end of each text between spaces outside quotes. A long text is one field.
func findFields(text string) [][]int {
	if len(text) > maxSplitBytes {
		return [][]int{{0, len(text)}}
	}
	return regexp.MustCompile(fieldPattern).FindAllStringIndex(text, -1)
}

// cutIntoFields returns the fields of a text. Spaces around a sign end no field.
func cutIntoFields(text string) *boxText {
	b := &boxText{text: text}
	for _, at := range findFields(text) {
		word, last := text[at[0]:at[1]], len(b.fields)-1
		_, quotedBytes := unquote(word)
		b.fields = append(b.fields, boxField{at[0], at[1], strings.ContainsAny(word[quotedBytes:], signLetters)})
		if last < 0 {
			continue
		}
		previous := b.span(last, last)
		lacksName := strings.IndexAny(strings.TrimPrefix(word, "!"), signLetters) == 0 && !isConnective(previous)
		lacksValue := strings.TrimRight(previous, signLetters) != previous
		if lacksName || lacksValue {
			b.merge(last, last+1)
		}
	}
	if slices.ContainsFunc(b.fields, func(f boxField) bool { return f.isComparison }) {
		b.dropPunctuation()
	}
	return b
}

// dropPunctuation takes the commas and semicolons off the end of each field, unless they are a whole value. A comparison
// that takes the next field gets them back, as in "name=Smith, John".
func (b *boxText) dropPunctuation() {
	for i, f := range b.fields {
		if f.isComparison {
			b.fields[i].end = f.start + len(withoutPunctuation(b.span(i, i)))
		} else {
			b.fields[i].end = f.start + len(strings.TrimRight(b.span(i, i), punctuation))
		}
	}
	b.fields = slices.DeleteFunc(b.fields, func(f boxField) bool { return f.start == f.end })
}

// withoutPunctuation returns a comparison without the commas and semicolons after its value.
func withoutPunctuation(comparison string) string {
	c, err := cutName(comparison, "")
	if err == nil && strings.Trim(c.value, punctuation) == "" {
		return comparison
	}
	return strings.TrimRight(comparison, punctuation)
}

// span returns the text from one field up to and including another.
func (b *boxText) span(first, last int) string {
	return b.text[b.fields[first].start:b.fields[last].end]
}

// merge makes one comparison of the fields from first up to and including last.
func (b *boxText) merge(first, last int) {
	b.fields = slices.Replace(b.fields, first, last+1, boxField{b.fields[first].start, b.fields[last].end, true})
}

// wordsBeside returns how many fields that are no comparisons follow field i, or precede it if step is -1.
func (b *boxText) wordsBeside(i, step int) (count int) {
	for i += step; count < maxNeighbors && i >= 0 && i < len(b.fields) && !b.fields[i].isComparison; i += step {
		count++
	}
	return count
}

// comparisonIn reads the fields from first up to and including last as one comparison, without the parentheses that
// open or close a group there. The name is empty if the fields are no comparison.
func (b *boxText) comparisonIn(first, last int) typedComparison {
	c, err := cutName(strings.TrimLeft(b.span(first, last), "("), "")
	if err != nil {
		return typedComparison{}
	}
	if closesGroup(c.value) {
		c.value = strings.TrimSuffix(c.value, ")")
	}
	return c
}

// widenComparisons lets each comparison take the words of its name and its value. isMet reports whether a file meets a
// condition, and findsWords whether plain words find anything.
func (b *boxText) widenComparisons(now time.Time, isMet, findsWords func(string) bool) {
	for i := 0; i < len(b.fields); i++ {
		if !b.fields[i].isComparison || b.comparisonIn(i, i).name == "" {
			continue
		}
		first, last := i-b.wordsBeside(i, -1), i+b.wordsBeside(i, 1)
		end := last
		for first < i && !isMet(conditionOfExistence(b.comparisonIn(first, i).name)) {
			first++
		}
		for last > i && !b.comparisonIn(first, last).hasOneValue(now, isMet) {
			last--
		}
		for end > i && isJoiner(b.span(end, end)) {
			end--
		}
		// "labels!=to do" must go on working when the last file with that label is done.
		if last == i && end > i && b.comparisonIn(first, i).excludesUnknownWord(now, isMet) && !findsWords(b.span(i+1, end)) {
			last = end
		}
		b.merge(first, last)
		i = first
	}
}

// excludesUnknownWord reports whether c compares by "!=" with a word that no file has, and that is no keyword or time.
func (c typedComparison) excludesUnknownWord(now time.Time, isMet func(condition string) bool) bool {
	initial, _ := utf8.DecodeRuneInString(c.value)
	_, errJSON := dust.Parse([]byte(c.value), dust.JSON)
	_, _, errTime := parse.TimeSpan(c.value, now)
	return c.sign == "!=" && unicode.IsLetter(initial) && errJSON != nil && errTime != nil && !c.isStoredText(isMet)
}

// hasOneValue reports whether the several words of c's value belong together.
func (c typedComparison) hasOneValue(now time.Time, isMet func(condition string) bool) bool {
	_, _, errTime := parse.TimeSpan(c.value, now)
	_, errNumber := parse.Number(c.value)
	if errTime == nil || errNumber == nil || isAmbiguous(errTime) || isAmbiguous(errNumber) {
		return true
	}
	// "next week" and "May 2026" are meant as times, so the parser should say that it cannot read them.
	words := strings.Fields(strings.ToLower(c.value))
	if len(words) == 2 && (isVagueTime(words[0]) || isTimeWord(words[0]) && leadingDigits(words[1]) > 0) {
		return true
	}
	// So is "1000 €" meant as an amount.
	last, _ := utf8.DecodeLastRuneInString(c.value)
	if unicode.Is(unicode.Sc, last) && leadingDigits(c.value) > 0 && len(words) == 2 && words[1] == string(last) {
		return true
	}
	return c.isStoredText(isMet) || c.listsStoredValues(isMet)
}

// isStoredText reports whether a file has c's value as a text, in a spelling that the search would accept.
func (c typedComparison) isStoredText(isMet func(condition string) bool) bool {
	return isMet(c.conditionOfExactText()) || !strings.ContainsAny(c.value, signLetters) && isMet(c.name+"="+c.value)
}

// listsStoredValues reports whether c is like "labels!=keep, tax". The parser should refuse that list. As a plain word,
// "tax" would find the very files that were to be left out.
func (c typedComparison) listsStoredValues(isMet func(condition string) bool) bool {
	values, _ := c.listedValues()
	isAbsent := func(value string) bool { return !isMet(c.name + "=" + value) }
	return len(values) > 1 && !slices.ContainsFunc(values, isAbsent)
}

// conditionOfExactText returns the typed condition that c's attribute has c's value as a text.
func (c typedComparison) conditionOfExactText() string {
	name, _ := withoutQuotes(c.name)
	return string(dust.AppendJSON(nil, dust.NewString(name))) + "=" + string(dust.AppendJSON(nil, dust.NewString(c.value)))
}

// conditionOfExistence returns the condition that a node has an attribute.
func conditionOfExistence(name string) string {
	return conditionOnMember(name, dust.NewObject(dust.Member{Name: "$exists", Value: dust.NewBool(true)}))
}

func conditionOnMember(name string, value dust.Value) string {
	return string(dust.AppendJSON(nil, dust.NewObject(dust.Member{Name: name, Value: value})))
}

func isNot(word string) bool { return strings.EqualFold(word, "not") }

func isAnd(word string) bool { return isConnective(word) && !isOr(word) }

// isJoiner reports whether a word can stand between conditions.
func isJoiner(word string) bool {
	bare := strings.Trim(word, "()")
	return bare == "" || isConnective(bare) || isNot(bare)
}

// split returns the typed conditions of the text, and its plain words with their quotes.
func (b *boxText) split() (where, words []string, _ error) {
	var terms, gap []string // comparisons and joiners; the fields since the last comparison
	closeGap := func(isBeforeComparison bool) error {
		plain, joiners, err := splitGap(gap, terms != nil, isBeforeComparison)
		words, terms, gap = append(words, plain...), append(terms, joiners...), nil
		return err
	}
	for i, f := range b.fields {
		if !f.isComparison {
			gap = append(gap, b.span(i, i))
			continue
		}
		if err := closeGap(true); err != nil {
			return nil, nil, err
		}
		terms = append(terms, b.span(i, i))
	}
	err := closeGap(false)
	return conditionsOf(terms), words, err
}

// splitGap divides the fields between two comparisons, or at either end of a text, into plain words and joiners. It
// drops each "and", since a space means the same.
func splitGap(gap []string, isAfterComparison, isBeforeComparison bool) (words, joiners []string, _ error) {
	from, to := 0, len(gap)
	for isBeforeComparison && to > 0 && isJoiner(gap[to-1]) {
		to--
	}
	for isAfterComparison && from < to && isJoiner(gap[from]) {
		from++
	}
	words = gap[from:to]
	for i, word := range slices.Concat(gap[:from], gap[to:]) {
		isUnfinished := !isBeforeComparison && (isOr(word) || isNot(word))
		switch {
		case len(words) > 0 && (isOr(word) || isNot(word) && i < from):
			return nil, nil, invalid("%s applies only to conditions, as in owner=ada or owner!=bob; put it in double quotes if it is a word to search for", tree.Quote(word))
		case !isAnd(word) && !isUnfinished:
			joiners = append(joiners, word)
		}
	}
	return words, joiners, nil
}

// conditionsOf returns comparisons and joiners as values for [Options.Where], which must all hold. Each comparison is
// one value, and so is each group in parentheses. Terms that need each other in any other way are one value together.
func conditionsOf(terms []string) (where []string) {
	for rest := terms; len(rest) > 0; {
		isGroup := strings.HasPrefix(rest[0], "(")
		end := slices.IndexFunc(rest, closesGroup)
		lacksName := strings.IndexAny(strings.TrimPrefix(rest[0], "!"), signLetters) == 0
		switch {
		case isGroup && end >= 0:
			group := joinTerms(rest[:end+1])
			where, rest = append(where, strings.TrimSpace(group[1:len(group)-1])), rest[end+1:]
		case isGroup || lacksName || isJoiner(rest[0]):
			return []string{joinTerms(terms)}
		default:
			where, rest = append(where, rest[0]), rest[1:]
		}
	}
	return where
}

// closesGroup reports whether a term ends with a parenthesis that is no part of its value.
func closesGroup(term string) bool {
	term = strings.TrimLeft(term, "(")
	isUnmatched := strings.Count(term, ")") > strings.Count(term, "(")
	return strings.HasSuffix(term, `")`) || strings.HasSuffix(term, ")") && isUnmatched
}

// joinTerms returns comparisons and joiners as one text.
func joinTerms(terms []string) string {
	var joined []string
	for i, term := range terms {
		followsCondition := i > 0 && (!isJoiner(terms[i-1]) || strings.HasSuffix(terms[i-1], ")"))
		if followsCondition && !isOr(term) && !strings.HasPrefix(term, ")") {
			joined = append(joined, "and") // or a name with spaces would begin at its last word
		}
		joined = append(joined, term)
	}
	return strings.Join(joined, " ")
}

package query

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// People type syntax that typed conditions lack, such as "not labels=tax" or "paid!=True". The grammar reads all such
// text, since any text can be a name or a value: here the attribute "not labels", and the text "True". Only the stored
// attributes can tell whether that reading was meant. So the parser notes a suspicion, and a search tries the suspicion
// before it finds anything; see trial.go.

// suspicion says that a typed comparison may have been misread. The query fails with err if all clues confirm that.
type suspicion struct {
	clues []clue // the clue that is likeliest to end the suspicion comes first
	err   error
}

// clue is a question about the stored attributes: does some node meet a filter?
type clue struct {
	filter filter
	// isAlibi is true if such a node shows that the text was read as meant. The clue then confirms the suspicion only if
	// there is none. Otherwise such a node shows that another reading makes sense, and confirms the suspicion.
	isAlibi bool
}

func alibi(f filter) clue    { return clue{filter: f, isAlibi: true} }
func evidence(f filter) clue { return clue{filter: f} }

// passing returns the filter for the nodes whose attribute passes a test.
func passing(name string, t test) filter { return filter{conditions: []condition{{name, []test{t}}}} }

// having returns the filter for the nodes that have an attribute.
func having(name string) filter { return passing(name, test{acceptsAny: true}) }

// equalTo returns the filter for the nodes whose attribute is a typed value, as text or as JSON.
func equalTo(name, value string) filter {
	text, _ := withoutQuotes(value)
	t := test{scalars: onlyText(text)}
	literal, err := dust.Parse([]byte(value), dust.JSON)
	if err == nil && valuekey.Scalars().Contains(tree.ValueKey(literal)) {
		t.acceptKeys(valuekey.Only(tree.ValueKey(literal)))
	}
	return passing(name, t)
}

// maxSuspicions bounds the suspicions of one query, each of which costs a few short searches.
const maxSuspicions = 32

func (p *typedParser) suspect(err error, clues ...clue) {
	if len(p.suspicions) < maxSuspicions {
		p.suspicions = append(p.suspicions, suspicion{clues, err})
	}
}

// noteSuspicions notes how a comparison may have been misread. asRead is the comparison's test. Quoted text is never
// suspected. isFollowed says that another comparison follows.
func (p *typedParser) noteSuspicions(c typedComparison, asRead test, isFollowed bool) {
	name, isQuoted := withoutQuotes(c.name)
	if !isQuoted {
		p.suspectName(c)
	}
	c.name = name
	_, isQuoted = withoutQuotes(c.value)
	asRead.isNegated = false
	switch {
	case isQuoted:
	case isFollowed && slices.Contains([]string{"not", "(", "!"}, lastWord(c.value)): // owner=ada not labels=tax
		p.suspect(valueError(c, adviceOnSyntax), alibi(passing(name, test{scalars: onlyText(c.value)})), evidence(filter{}))
	case c.isEquality():
		p.suspectLiteral(c, asRead)
		p.suspectSeveralValues(c, asRead)
		p.suspectFurtherComparison(c, asRead)
		p.suspectTime(c, asRead)
	default:
		p.suspectTime(c, asRead)
	}
}

const (
	adviceOnSyntax = `conditions have no parentheses and no "not": use !=, and mind that "and" binds more tightly than "or"`
	adviceOnOrder  = "write the attribute first in each comparison, as in total>1 and total<50"
	adviceOnSigns  = "there are only =, !=, <, <=, > and >="
)

// suspectName suspects a name that has syntax in it, or that is really a value.
func (p *typedParser) suspectName(c typedComparison) {
	suspect := func(advice string, otherReading filter) {
		err := invalid("no file has the attribute %s; %s. Put double quotes around the name if you mean it", tree.Quote(c.name), advice)
		p.suspect(err, alibi(having(c.name)), evidence(otherReading))
	}
	words := strings.Fields(strings.ToLower(c.name))
	hasNot := len(words) > 1 && (words[0] == "not" || lastWord(c.name) == "not")
	hasBracket := strings.IndexAny(c.name, "([") == 0 || strings.Count(c.name, "(") != strings.Count(c.name, ")")
	bareName := strings.Trim(c.name, "!-~^*: ")
	_, isQuoted := withoutQuotes(c.value)
	isValue := leadingDigits(bareName) > 0 || isTimeWord(strings.ToLower(c.name))
	isChain := !c.isEquality() && !isQuoted && strings.ContainsAny(c.value, "<>")
	switch {
	case hasNot || hasBracket:
		suspect(adviceOnSyntax, filter{})
	case isChain: // 1<total<50
		suspect(adviceOnOrder, filter{})
	case !c.isEquality() && isValue && isPlainName(c.value): // 50>total
		suspect(adviceOnOrder, having(c.value))
	case bareName != c.name && isPlainName(bareName): // title~=gar
		suspect(adviceOnSigns, having(bareName))
	}
}

// isPlainName reports whether a text can name an attribute that every account may read. A clue must not ask for another
// attribute that the query does not name, since a refusal would tell of it.
func isPlainName(text string) bool {
	return checkAttributeName(text) == nil && !strings.Contains(text, "/")
}

// suspectLiteral suspects a value that stands for true, false or null in other languages.
func (p *typedParser) suspectLiteral(c typedComparison, asRead test) {
	booleans := evidence(passing(c.name, test{scalars: valuekey.Union(valuekey.Only(valuekey.False), valuekey.Only(valuekey.True))}))
	const advice = "it has booleans, which are written true and false"
	lower := strings.ToLower(c.value)
	switch {
	case c.value == "true" || c.value == "false":
	case lower == "0" || lower == "1":
		asRead.acceptKeys(valuekey.Numbers())
		p.suspect(valueError(c, advice), booleans, alibi(passing(c.name, asRead)))
	case resembles(lower, "true", "false") || lower == "yes" || lower == "no":
		p.suspect(valueError(c, advice), booleans, alibi(passing(c.name, asRead)))
	case c.value == "None" || c.value == "NULL" || c.value == "Null":
		p.suspect(valueError(c, "a missing value is written null"), alibi(passing(c.name, asRead)), evidence(filter{}))
	}
}

// suspectFurtherComparison suspects a value in which another comparison follows without a space, as in
// "owner=ada&year=2024".
func (p *typedParser) suspectFurtherComparison(c typedComparison, asRead test) {
	const separators = ",;&|"
	sign := strings.IndexAny(c.value, signLetters)
	separator := strings.LastIndexAny(c.value[:max(sign, 0)], separators)
	if separator < 0 {
		return
	}
	value, name := strings.TrimRight(c.value[:separator], separators), strings.TrimSuffix(c.value[separator+1:sign], "!")
	if isPlainName(name) {
		err := valueError(c, `join conditions by "and" or "or", with spaces around the word`)
		p.suspect(err, alibi(passing(c.name, asRead)), evidence(equalTo(c.name, value)), evidence(having(name)))
	}
}

// maxSuspectedValues is the largest number of values that one value is suspected to be.
const maxSuspectedValues = 8

// suspectSeveralValues suspects a value that is several, as in "owner=ada or bob" and "labels=paid,tax". A title such as
// "War and Peace" is only suspected if one file has both "War" and "Peace" in a list.
func (p *typedParser) suspectSeveralValues(c typedComparison, asRead test) {
	if len(asRead.arrays)+len(asRead.objects) > 0 {
		return
	}
	values, hasOr := splitValues(c.value)
	if len(values) < 2 || len(values) > maxSuspectedValues {
		return
	}
	var clues []clue
	var all filter
	for _, value := range values {
		clues = append(clues, evidence(equalTo(c.name, value)))
		all.add(equalTo(c.name, value))
	}
	if !hasOr {
		clues = []clue{evidence(all)}
	}
	const advice = "repeat the name for each value, as in owner=ada or owner=bob"
	p.suspect(valueError(c, advice), append([]clue{alibi(passing(c.name, asRead))}, clues...)...)
}

// splitValues returns the distinct values that commas and connectives divide, without the brackets around them all.
func splitValues(text string) (values []string, hasOr bool) {
	for part := range strings.SplitSeq(strings.Trim(text, "()[]"), ",") {
		var words []string
		for _, word := range append(strings.Fields(part), "and") {
			hasOr = hasOr || isOr(word)
			switch {
			case !isConnective(word):
				words = append(words, word)
			case words != nil:
				values, words = append(values, strings.Join(words, " ")), nil
			}
		}
	}
	slices.Sort(values)
	return slices.Compact(values), hasOr
}

// minSuspectedBound is the length of the shortest word that is suspected to be a time. A shorter one, as in title<m,
// divides the alphabet.
const minSuspectedBound = 3

// suspectTime suspects words that were not understood as a time, and are compared with an attribute that has dates.
func (p *typedParser) suspectTime(c typedComparison, asRead test) {
	initial, _ := utf8.DecodeRuneInString(c.value)
	if asRead.times != nil || len(c.value) < minSuspectedBound || !unicode.IsLetter(initial) {
		return
	}
	dates := evidence(passing(c.name, test{times: allTimes(p.now.Location())}))
	noTimes := &timeRange{zone: p.now.Location()}
	otherTexts := alibi(passing(c.name, test{scalars: valuekey.Set{valuekey.Texts()}, times: noTimes}))
	err := unclearError(c, "dates", parse.ErrTime)
	first := strings.ToLower(firstWord(c.value))
	switch {
	case !c.isEquality(): // due<heute
		p.suspect(err, dates, otherTexts)
	case resemblesTimeWord(first): // due=todya
		p.suspect(err, alibi(passing(c.name, asRead)), dates)
	case isTimeWord(first): // due=this month
		p.suspect(err, alibi(passing(c.name, asRead)), dates, otherTexts)
	}
}

func valueError(c typedComparison, advice string) error {
	return invalid("no file has %s as its %s; %s. Put double quotes around the value if you mean the text", tree.Quote(c.value), tree.Quote(c.name), advice)
}

func onlyText(text string) valuekey.Set { return valuekey.Set{valuekey.Only(valuekey.OfText(text))} }

// lastWord returns the last word of a text in lower case. The text must not end with a space.
func lastWord(text string) string {
	return strings.ToLower(text[strings.LastIndexAny(text, " \t")+1:])
}

// resembles reports whether a typed word is one of some words, or differs from one by a slip: two letters are swapped,
// or up to a quarter of the letters are wrong in one place.
func resembles(typed string, words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool {
		a, b := typed, word
		for a != "" && b != "" && a[0] == b[0] {
			a, b = a[1:], b[1:]
		}
		for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
			a, b = a[:len(a)-1], b[:len(b)-1]
		}
		isSwap := len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
		return isSwap || max(len(a), len(b)) <= len(word)/4
	})
}

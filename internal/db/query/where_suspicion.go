package query

import (
	"errors"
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
//
// A program may mean such text as it stands, and must go on working when the last file with that text is gone. So:
//
//   - That no file has a name or a value never confirms a suspicion. The other reading must fit the stored attributes.
//   - An alternative of an "or" that merely matches nothing is not suspected.
//   - A doubtful case is refused only with "!=", where a misreading finds the very files that were to be left out.

// suspicion says that a typed comparison may have been misread. The query fails with err if all clues confirm that.
type suspicion struct {
	clues []clue // the clue that is likeliest to end the suspicion comes first
	err   error
	// excuse ends the suspicion if the query has that use too. Whoever writes "paid!=true and paid!=yes" means the text.
	excuse keywordUse
}

// keywordUse says that a query compares an attribute with null, or else with true or false.
type keywordUse struct {
	name   string
	isNull bool
}

// clue is a question about the stored attributes: does some node meet a filter?
type clue struct {
	filter filter
	// isAlibi is true if such a node shows that the text was read as meant. The clue then confirms the suspicion only if
	// there is none. Otherwise such a node shows that another reading makes sense, and confirms the suspicion.
	isAlibi bool
	// isNamed adds the path of the node to the error. Only evidence may be named, since an alibi may lie outside the search.
	isNamed bool
}

func alibi(f filter) clue    { return clue{filter: f, isAlibi: true} }
func evidence(f filter) clue { return clue{filter: f} }

// passing returns the filter for the nodes whose attribute passes a test.
func passing(name string, t test) filter { return filter{conditions: []condition{{name, []test{t}}}} }

// having returns the filter for the nodes that have an attribute.
func having(name string) filter { return passing(name, test{acceptsAny: true}) }

// equalTo returns the filter for the nodes whose attribute is a typed value, as text or as JSON.
func (p *typedParser) equalTo(name, value string) filter {
	text, isQuoted := withoutQuotes(value)
	t := test{scalars: onlyText(text)}
	if p.isForSearchBox && !isQuoted {
		t.spellings = (&typedComparison{sign: "=", value: text}).spellings()
	}
	literal, err := dust.Parse([]byte(value), dust.JSON)
	if err == nil && valuekey.Scalars().Contains(tree.ValueKey(literal)) {
		t.acceptKeys(valuekey.Only(tree.ValueKey(literal)))
	}
	return passing(name, t)
}

// maxSuspicions bounds the suspicions of one query, each of which costs a few short searches.
const maxSuspicions = 32

func (p *typedParser) suspect(err error, clues ...clue) {
	p.suspectUnless(keywordUse{}, err, clues...)
}

func (p *typedParser) suspectUnless(excuse keywordUse, err error, clues ...clue) {
	if len(p.suspicions) < maxSuspicions {
		p.suspicions = append(p.suspicions, suspicion{clues, err, excuse})
	}
}

// unexcusedSuspicions returns the suspicions that remain once all conditions of a query are parsed.
func (p *typedParser) unexcusedSuspicions() []suspicion {
	return slices.DeleteFunc(p.suspicions, func(s suspicion) bool { return slices.Contains(p.keywords, s.excuse) })
}

// noteSuspicions notes how a comparison may have been misread. asRead is the comparison's test. Quoted text is never
// suspected. isAlternative says that the comparison is in a branch of an "or".
func (p *typedParser) noteSuspicions(c typedComparison, asRead test, isAlternative bool) {
	// A comparison with an attribute or a value that no file has matches nothing, unless the sign is "!=".
	isHarmless := isAlternative && c.sign != "!="
	name, isQuoted := withoutQuotes(c.name)
	if !isQuoted && (!isHarmless || hasUnmatchedBracket(name)) { // a group would change the other branches too
		p.suspectName(c)
	}
	c.name = name
	_, isQuoted = withoutQuotes(c.value)
	asRead.isNegated = false
	switch {
	case isQuoted:
	case c.value == "true" || c.value == "false" || c.value == "null":
		p.keywords = append(p.keywords, keywordUse{name, c.value == "null"})
	case isHarmless && c.sign[0] != '<': // every date is less than a word
	case c.adjoinsNext && slices.Contains([]string{"not", "(", "!"}, lastWord(c.value)):
		p.suspectLastWord(c)
	case c.isEquality():
		p.suspectLiteral(c, asRead)
		p.suspectSeveralValues(c, asRead)
		p.suspectFurtherComparison(c, asRead)
		p.suspectTime(c, asRead)
	default:
		p.suspectTime(c, asRead)
		p.suspectNumber(c, asRead)
	}
}

const (
	adviceOnSyntax = `conditions have no parentheses and no "not": use !=, and mind that "and" binds more tightly than "or"`
	adviceOnOrder  = "write the attribute first in each comparison, as in total>1 and total<50"
	adviceOnSigns  = "there are only =, !=, <, <=, > and >="
)

// suspectName suspects a name that has syntax in it, or that is really a value. Some file must have the attribute that
// the other reading tests: "not after" is a good name where no file has "after".
func (p *typedParser) suspectName(c typedComparison) {
	suspect := func(advice, otherName string) {
		if otherName == "" || !isPlainName(otherName) {
			return
		}
		err := invalid("no file has the attribute %s; %s. Put double quotes around the name if you mean it", tree.Quote(c.name), advice)
		p.suspect(err, alibi(having(c.name)), evidence(having(otherName)))
	}
	bareName := strings.Trim(c.name, "!-~^*: ")
	_, isQuoted := withoutQuotes(c.value)
	isValue := leadingDigits(bareName) > 0 || isTimeWord(strings.ToLower(c.name))
	secondSign := strings.IndexAny(c.value, "<>")
	switch {
	case withoutSyntax(c.name) != c.name:
		suspect(adviceOnSyntax, withoutSyntax(c.name))
	case !c.isEquality() && !isQuoted && secondSign >= 0: // 1<total<50
		suspect(adviceOnOrder, strings.TrimSpace(c.value[:secondSign]))
	case !c.isEquality() && isValue: // 50>total
		suspect(adviceOnOrder, c.value)
	case bareName != c.name: // title~=gar
		suspect(adviceOnSigns, bareName)
	}
}

func hasUnmatchedBracket(name string) bool {
	return strings.Count(name, "(") != strings.Count(name, ")") || strings.Count(name, "[") != strings.Count(name, "]")
}

// withoutSyntax returns a name without the brackets of a group, and without a "not" at either end.
func withoutSyntax(name string) string {
	if hasUnmatchedBracket(name) || strings.IndexAny(name, "([") == 0 {
		name = strings.TrimRight(name, ")] ")
		name = strings.TrimSpace(name[strings.LastIndexAny(name, "()[]")+1:])
	}
	words := strings.Fields(name)
	switch {
	case len(words) < 2:
	case isNot(words[0]):
		name = strings.TrimSpace(name[len("not"):])
	case isNot(words[len(words)-1]):
		name = strings.TrimSpace(name[:len(name)-len("not")])
	}
	name, _ = withoutQuotes(name)
	return name
}

// isPlainName reports whether a text can name an attribute that every account may read. A clue must not ask for another
// attribute that the query does not name, since a refusal would tell of it.
func isPlainName(text string) bool {
	return checkAttributeName(text) == nil && !strings.Contains(text, "/")
}

// suspectLastWord suspects a value whose last word belongs to the next comparison, as in "owner=ada not labels=tax".
func (p *typedParser) suspectLastWord(c typedComparison) {
	otherReading := having(c.name)
	if c.sign == "=" { // without such a file, both readings find nothing
		otherReading = p.equalTo(c.name, strings.TrimSpace(c.value[:len(c.value)-len(lastWord(c.value))]))
	}
	p.suspect(valueError(c, adviceOnSyntax), alibi(passing(c.name, test{scalars: onlyText(c.value)})), evidence(otherReading))
}

// suspectLiteral suspects a value that stands for true, false or null in other languages.
func (p *typedParser) suspectLiteral(c typedComparison, asRead test) {
	booleans := valuekey.Union(valuekey.Only(valuekey.False), valuekey.Only(valuekey.True))
	lower := strings.ToLower(c.value)
	switch {
	case c.value == "None" || c.value == "NULL" || c.value == "Null":
		// Among other words, such as High and Low, None is a word too.
		noWords := test{scalars: booleans, times: allTimes(p.now.Location())}
		noWords.acceptKeys(valuekey.Numbers())
		err := valueError(c, "a missing value is written null")
		p.suspectUnless(keywordUse{c.name, true}, err, alibi(p.havingWords(c.name)), evidence(passing(c.name, noWords)))
		return
	case lower == "0" || lower == "1":
		asRead.acceptKeys(valuekey.Numbers())
	case resembles(lower, "true", "false") || lower == "yes" || lower == "no":
		asRead.acceptKeys(onlyText(oppositeOf(c.value))...)
	default:
		return
	}
	err := valueError(c, "it has booleans, which are written true and false")
	p.suspectUnless(keywordUse{c.name, false}, err, evidence(passing(c.name, test{scalars: booleans})), alibi(passing(c.name, asRead)))
}

// oppositeOf returns "no" for "yes", "True" for "False", and so on. It returns any other word as it is.
func oppositeOf(word string) string {
	pairs := []string{"yes", "no", "Yes", "No", "YES", "NO", "True", "False", "TRUE", "FALSE"}
	i := slices.Index(pairs, word)
	if i < 0 {
		return word
	}
	return pairs[i^1]
}

// havingWords returns the filter for the nodes whose attribute is a text other than a date or a time.
func (p *typedParser) havingWords(name string) filter {
	noTimes := &timeRange{zone: p.now.Location()}
	return passing(name, test{scalars: valuekey.Set{valuekey.Texts()}, times: noTimes})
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
	if !isPlainName(name) {
		return
	}
	clues := []clue{alibi(passing(c.name, asRead)), evidence(having(name))}
	if name != c.name { // labels!=keep,labels!=tax is clear even if no file is kept
		clues = append(clues, evidence(p.equalTo(c.name, value)))
	}
	p.suspect(valueError(c, `join conditions by "and" or "or", with spaces around the word`), clues...)
}

const (
	// maxSuspectedValues bounds the values of a list that are looked for.
	maxSuspectedValues = 8
	listSeparators     = ",;|"
)

// suspectSeveralValues suspects a value that is a list of stored values, as in "owner=ada or bob" and "labels!=keep,tax".
func (p *typedParser) suspectSeveralValues(c typedComparison, asRead test) {
	values, separator := c.listedValues()
	if values == nil || asRead.times != nil || len(asRead.wholes)+len(asRead.objects) > 0 {
		return
	}
	err := valueError(c, "repeat the name for each value, as in owner=ada or owner=bob")
	if c.sign == "!=" {
		err = valueError(c, "repeat the name for each value, as in owner!=ada and owner!=bob")
	}
	asWritten := alibi(passing(c.name, asRead))
	// Where other values have the separator, "Smith,John" is one name.
	ofItsKind := alibi(containing(c.name, separator))
	clues := []clue{asWritten}
	var stored []filter
	for _, value := range values {
		stored = append(stored, p.equalTo(c.name, value))
		clues = append(clues, evidence(p.equalTo(c.name, value)))
	}
	if c.sign == "=" {
		clues = append(clues, ofItsKind)
	}
	p.suspect(err, clues...)
	// Prose has spaces, as in "Paris, Texas". Without any, one stored value is enough, since its files would be found.
	if c.sign == "!=" && len(values) > 1 && firstWord(c.value) == c.value {
		p.suspect(err, asWritten, evidence(anyOf(stored)), ofItsKind)
	}
}

// containing returns the filter for the nodes whose attribute is a text with a part.
func containing(name, part string) filter {
	operator := dust.NewObject(dust.Member{Name: "$icontains", Value: dust.NewString(part)})
	f, _ := parseFilter(dust.NewObject(dust.Member{Name: name, Value: operator})) // convert has checked the name
	return f
}

// listedValues returns the first values of the list that c's value may be, and a separator of that list. It returns nil
// for a number such as 9,5. It also does so for "labels=black and white", which is too often one value.
func (c typedComparison) listedValues() (values []string, separator string) {
	values, separator = splitValues(c.value)
	_, errNumber := parse.Number(c.value)
	isCutOff := strings.TrimRight(c.value, listSeparators) != c.value || closesGroup(c.value) // as in "labels!=keep,"
	isList := len(values) > 1 && (separator != "" || c.sign == "!=") || isCutOff && c.sign == "!="
	if !isList || !c.isEquality() || errNumber == nil {
		return nil, ""
	}
	return values[:min(len(values), maxSuspectedValues)], separator
}

// splitValues returns the distinct values that separators and connectives divide, without the brackets around them all.
// separator is one of those that the text has. It is empty if only "and" divides the values.
func splitValues(text string) (values []string, separator string) {
	isSeparator := func(r rune) bool { return strings.ContainsRune(listSeparators, r) }
	for part := range strings.FieldsFuncSeq(strings.Trim(text, "()[]"), isSeparator) {
		var words []string
		for _, word := range append(strings.Fields(part), "and") {
			if isOr(word) {
				separator = " or "
			}
			switch {
			case !isConnective(word):
				words = append(words, word)
			case words != nil:
				values, words = append(values, strings.Join(words, " ")), nil
			}
		}
	}
	at := strings.IndexFunc(text, isSeparator)
	if at >= 0 {
		separator = text[at : at+1]
	}
	slices.Sort(values)
	return slices.Compact(values), separator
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
	otherTexts := alibi(p.havingWords(c.name))
	err := unclearError(c, "dates", parse.ErrTime)
	first := strings.ToLower(firstWord(c.value))
	switch {
	case !c.isEquality() && p.isForSearchBox: // one stray text among dates must not make a person's due<heute compare letters
		p.suspect(err, dates)
	case !c.isEquality(): // due<heute
		p.suspect(err, dates, otherTexts)
	case resemblesTimeWord(first): // due=todya
		p.suspect(err, alibi(passing(c.name, asRead)), dates)
	case isTimeWord(first): // due=this month
		p.suspect(err, alibi(passing(c.name, asRead)), dates, otherTexts)
	}
}

// suspectNumber suspects a bound in the search box that begins like a number and is none, as in amount>1k.
func (p *typedParser) suspectNumber(c typedComparison, asRead test) {
	isDoubted := asRead.scalars.Contains(valuekey.OfNumber("0")) // a doubt passes all numbers, and has its own message
	if !p.isForSearchBox || leadingDigits(c.value) == 0 || asRead.numbers != nil || isDoubted || beginsAsStoredTime(c.value) {
		return
	}
	if _, _, err := parse.TimeSpan(c.value, p.now); err != nil && !isAmbiguous(err) {
		p.suspect(unclearError(c, "numbers", errors.New("is not a number")), evidence(passing(c.name, test{scalars: valuekey.Set{valuekey.Numbers()}})))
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

package query

import (
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/dust"
)

// ReadSearchBoxAsWords reads a text as typed conditions and plain words. finds reports whether a reading finds anything.
// isStored reports whether a file meets a condition in any directory that the person may search, so that a value of
// several words is one value in each of them.
//
// The conditions hold unless they are invalid, name an attribute that no file has, or find nothing. A text such as
// "Django==4.2" or "e=mc2" is then taken for words or for a name, if that finds something.
func ReadSearchBoxAsWords(text string, now time.Time, finds func(Reading) (bool, error), isStored func(condition string) bool) (Reading, error) {
	text = strings.TrimSpace(text)
	// An error of these small queries, such as a refusal, comes again if the chosen reading depends on it.
	isMet := func(condition string) bool {
		found, err := finds(Reading{Where: []string{condition}})
		return found && err == nil
	}
	findsWords := func(words string) bool {
		found, err := finds(Reading{Words: WordsOf(words)})
		return found || err != nil
	}
	reading, err := splitSearchBox(text, now, isStored, findsWords)
	if err == nil && reading.Where == nil && !isPatternWithSpaces(text) {
		return reading, nil
	}
	var q *Query
	if err == nil {
		q, err = New(dust.Value{}, Options{Where: reading.Where}, now)
	}
	found := false
	if err == nil {
		reading.Missing = slices.DeleteFunc(q.AttributeNames(), func(name string) bool { return isMet(conditionOfExistence(name)) })
		reading.Unmet = reading.unmetComparisons(isMet)
		found, err = finds(reading)
	}
	isDoubtful := err != nil || len(reading.Missing) > 0
	if found && !isDoubtful {
		return reading, nil
	}
	literal := Reading{NamePart: text} // which is much cheaper to search for than words
	if isDoubtful {
		literal = Reading{Words: WordsOf(text)}
	}
	found, errLiteral := finds(literal)
	if found && errLiteral == nil {
		return literal, nil
	}
	return reading, err
}

// splitSearchBox returns the conditions and the words of a text. The functions are those of widenComparisons.
func splitSearchBox(text string, now time.Time, isMet, findsWords func(string) bool) (Reading, error) {
	isLongCondition := len(text) > maxSplitBytes && strings.ContainsAny(text, signLetters)
	if strings.HasPrefix(text, "{") || isLongCondition {
		return Reading{Where: []string{text}}, nil
	}
	whole, err := cutName(text, "")
	hasSyntaxInValue := err == nil && (strings.ContainsAny(whole.value, signLetters) || withoutPunctuation(text) != text)
	if hasSyntaxInValue && isMet(whole.conditionOfExactText()) { // as in "formula=x + y = z"
		quoted := dust.AppendJSON(nil, dust.NewString(whole.value))
		return Reading{Where: []string{whole.name + whole.sign + string(quoted)}}, nil
	}
	box := cutIntoFields(text)
	box.widenComparisons(now, isMet, findsWords)
	where, words, err := box.split()
	return Reading{Where: where, Words: plainWords(words)}, err
}

// WordsOf returns all of a text as values for [FrontEndOptions.Words]. A text in quotes is one word.
func WordsOf(text string) []string {
	var fields []string
	for _, at := range findFields(text) {
		fields = append(fields, text[at[0]:at[1]])
	}
	return plainWords(fields)
}

// plainWords removes the quotes around words, and the words that are then empty.
func plainWords(fields []string) (words []string) {
	for _, field := range fields {
		word, _ := withoutQuotes(field)
		if word != "" {
			words = append(words, word)
		}
	}
	return words
}

// isPatternWithSpaces reports whether a text may be one pattern for a whole name, such as "Invoice 24*.pdf".
func isPatternWithSpaces(text string) bool {
	return strings.ContainsAny(text, "*?") && strings.Contains(text, " ")
}

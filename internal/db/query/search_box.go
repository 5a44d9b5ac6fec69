package query

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/dust"
)

// Reading is one meaning of the text in a search box: values for [Options.Where], [FrontEndOptions.NamePart] and
// [FrontEndOptions.Words]. Only [ReadSearchBoxAsWords] sets Words, Missing and Unmet.
type Reading struct {
	Where    []string
	NamePart string
	Words    []string
	Missing  []string     // the attributes that Where names, and that no file has
	Unmet    []Comparison // the comparisons of other attributes that no file meets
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

// hasSpaceBesideSign reports whether a text may have a comparison that [conditionInOneWord] does not match.
func hasSpaceBesideSign(text string) bool {
	return regexp.MustCompile(`\s!?[=<>]|[=<>]\s`).MatchString(text)
}

func readingsOf(text string, now time.Time) (readings []Reading) {
	oneWord := regexp.MustCompile(conditionInOneWord)
	mixed := Reading{Where: oneWord.FindAllString(text, MaxValues), NamePart: strings.TrimSpace(oneWord.ReplaceAllString(text, ""))}
	for i := range len(mixed.Where) - 1 {
		mixed.Where[i] = withoutPunctuation(mixed.Where[i])
	}
	where, words, errJoiners := cutIntoFields(text).split()
	hasJoinersInName := errJoiners == nil && mixed.Where != nil && len(words) < len(WordsOf(mixed.NamePart))
	if hasJoinersInName && !hasSpaceBesideSign(text) { // as in "invoice owner=ada and year=2024"
		mixed = Reading{Where: where, NamePart: strings.Join(words, " ")}
	}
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

package query

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/stardustdb/stardust/internal/base/spelling"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// To a person, keep, Keep and kéep are one word, so an unquoted value in the search box stands for all its spellings. The
// index orders texts by their bytes, and the spellings lie far apart. But they can begin in only a few ways. A search
// reads the terms in those ranges, and so finds the stored spellings without a look at any file.

// spellings is the texts that meet a comparison when case and accents are ignored.
type spellings struct {
	plain valuekey.Set // the keys of the accepted texts, once those are without case and accents
	texts valuekey.Set // has the key of every accepted text
	// isOrder is true for a comparison by < or >. The order of a text's own bytes then does not count.
	isOrder bool
}

// maxSpellingRanges bounds the ranges for one value, since each takes a statement of SQLite's.
const maxSpellingRanges = 48

// spellings returns the texts that meet the comparison in any spelling, or nil if its value has only one.
func (c *typedComparison) spellings() *spellings {
	plain := spelling.WithoutAccents(c.value)
	switch {
	case !strings.ContainsFunc(plain, unicode.IsLetter):
		return nil
	case c.isEquality():
		return &spellings{plain: onlyText(plain), texts: beginningsOf(plain)}
	}
	return &spellings{plain: c.keys(valuekey.OfText(plain)), texts: valuekey.Set{valuekey.Texts()}, isOrder: true}
}

func (s *spellings) has(text string) bool {
	return s.texts.Contains(valuekey.OfText(text)) && s.plain.Contains(valuekey.OfText(spelling.WithoutAccents(text)))
}

// beginningsOf returns ranges that have the spellings of a text without case and accents. A spelling begins with some
// of the text's ASCII characters in either case. An accent, or a letter that has one, may then follow, and those are
// beyond ASCII.
func beginningsOf(plain string) valuekey.Set {
	var ranges []valuekey.Range
	starts, followsLetter := []string{""}, false
	for _, r := range plain {
		if r >= utf8.RuneSelf || len(ranges)+3*len(starts) > maxSpellingRanges {
			break
		}
		isLetter := unicode.IsLetter(r)
		var longer []string
		for _, start := range starts {
			if isLetter || followsLetter {
				ranges = append(ranges, textsBetween(start+"\x80", start+"\xff"))
			}
			longer = append(longer, start+string(r), start+string(unicode.ToUpper(r)))
		}
		starts, followsLetter = slices.Compact(longer), isLetter
	}
	for _, start := range starts {
		ranges = append(ranges, textsBetween(start, start+"\xff"))
	}
	return valuekey.Union(ranges...)
}

// Package spelling matches names against patterns, and finds parts of texts, whichever way their letters are spelled.
//
// Unicode has two ways to write a letter such as é: as one code point or, as macOS often does, as two. Excludes,
// queries and the search box all match both.
package spelling

import (
	"strings"

	"github.com/bmatcuk/doublestar/v4"
	"golang.org/x/text/unicode/norm"
)

// Text is a name, a path or a pattern: as it was written, and in the one form that all its spellings share.
type Text struct{ Written, Normal string }

// Of returns the forms of a text, which must be UTF-8. If ignoresCase is set, the normal form is in lower case.
func Of(text string, ignoresCase bool) Text {
	normal := norm.NFC.String(text)
	if ignoresCase {
		normal = norm.NFC.String(strings.ToLower(normal))
	}
	return Text{text, normal}
}

// Base returns the last name of a path.
func (t Text) Base() Text {
	return Text{t.Written[strings.LastIndexByte(t.Written, '/')+1:], t.Normal[strings.LastIndexByte(t.Normal, '/')+1:]}
}

// Matches reports whether t matches a valid pattern of package doublestar, as both are written or in normal form.
func (t Text) Matches(pattern Text) bool {
	hasOtherForm := t.Normal != t.Written || pattern.Normal != pattern.Written
	return doublestar.MatchUnvalidated(pattern.Written, t.Written) || hasOtherForm && doublestar.MatchUnvalidated(pattern.Normal, t.Normal)
}

// LeadsTo reports whether a path beneath the directory t may match a pattern, as in [Text.Matches].
func (t Text) LeadsTo(pattern Text) bool {
	return leadsTo(t.Written, pattern.Written) || leadsTo(t.Normal, pattern.Normal)
}

func leadsTo(directory, pattern string) bool {
	for name := range strings.SplitSeq(directory, "/") {
		first, rest, hasRest := strings.Cut(pattern, "/")
		if strings.ContainsAny(first, `{[\`) || strings.Contains(first, "**") { // each of these may take in a slash
			return true
		}
		if !hasRest || !doublestar.MatchUnvalidated(first, name) {
			return false
		}
		pattern = rest
	}
	return true
}

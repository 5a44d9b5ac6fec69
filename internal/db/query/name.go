package query

import (
	"strings"
	"unicode/utf8"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/spelling"
)

// pattern matches stored names or paths. The zero value matches everything.
type pattern struct {
	text        spelling.Text
	ignoresCase bool
}

// newPattern prepares a valid pattern of package doublestar.
func newPattern(text string, ignoresCase bool) pattern {
	p := pattern{ignoresCase: ignoresCase}
	p.text = p.spell(text)
	return p
}

// spell returns the forms in which a name or a pattern is compared. Bytes that are not UTF-8 stay distinct.
func (p *pattern) spell(text string) spelling.Text {
	t := spelling.Of(localname.Letters(text), p.ignoresCase)
	if p.ignoresCase {
		t.Written = strings.ToLower(t.Written)
	}
	return t
}

// matches reports whether a stored name or path matches. A name that is not UTF-8 matches as it is on disk, or as it
// is listed.
func (p *pattern) matches(stored string) bool {
	if p.text.Written == "" || p.spell(stored).Matches(p.text) {
		return true
	}
	local := localname.Unescape(stored)
	return local != stored && p.spell(local).Matches(p.text)
}

// leadsTo reports whether a path beneath a stored directory may match.
func (p *pattern) leadsTo(stored string) bool {
	return p.text.Written == "" || p.spell(stored).LeadsTo(p.text) || p.spell(localname.Unescape(stored)).LeadsTo(p.text)
}

// patternOfPart returns a pattern for the names that contain a text. If the text has a * or a ?, the pattern also
// matches the names that fit the text as a whole.
func patternOfPart(part string) string {
	if part == "" {
		return ""
	}
	contains, fits := "*"+escape(part, `\*?[]{},`)+"*", escape(part, `{},`)
	hasEscapesTwice := fits != part && strings.Contains(part, `\`)
	if !strings.ContainsAny(part, "*?") || hasEscapesTwice || !doublestar.ValidatePattern(fits) {
		return contains
	}
	return "{" + contains + "," + fits + "}"
}

// escape puts a backslash before each byte of text that is in special.
func escape(text, special string) string {
	var escaped []byte
	for _, c := range []byte(text) {
		if strings.IndexByte(special, c) >= 0 {
			escaped = append(escaped, '\\')
		}
		escaped = append(escaped, c)
	}
	return string(escaped)
}

// maxLikeBytes bounds the part of a pattern that likeOf converts.
const maxLikeBytes = 100

// likeOf returns a pattern of SQL's LIKE for the last name of all that a pattern can match, in any case and spelling.
// It keeps only the plain ASCII letters, since LIKE compares no others in both cases.
func likeOf(pattern string) string {
	pattern = spelling.Of(localname.Letters(pattern), true).Normal
	special := strings.IndexAny(pattern, `[{\`)
	if special >= 0 { // a class, a choice or an escape
		last := strings.LastIndexAny(pattern, `]}\`)
		pattern = pattern[:special] + "*" + pattern[max(last, special)+1:]
	}
	var like []byte
	for _, c := range []byte(pattern[strings.LastIndexByte(pattern, '/')+1:]) {
		switch {
		case len(like) == maxLikeBytes:
			return string(like) + "%"
		case strings.IndexByte("k;`", c) >= 0: // each has a second code point, such as the Kelvin sign
			like = append(like, '_')
		case c >= utf8.RuneSelf || c < ' ' || c == '*' || c == '?' || c == 'i': // İ may be two code points
			like = append(like, '%')
		default:
			like = append(like, c)
		}
	}
	return string(like)
}

// nameLike returns the most telling pattern of SQL's LIKE that the name of every match fits, or "" if there is none.
func (o *Options) nameLike() (best string) {
	path := o.Path
	special := strings.LastIndexAny(path, `]}\`)
	if special >= 0 { // a choice may have a slash, so the last name may begin anywhere before
		path = "*" + path[special+1:]
	}
	letters := func(like string) int { return len(like) - strings.Count(like, "%") }
	for _, pattern := range []string{o.Name, o.IName, "*" + o.FrontEnd.NamePart + "*", path} {
		like := likeOf(pattern)
		if letters(like) > letters(best) {
			best = like
		}
	}
	return best
}

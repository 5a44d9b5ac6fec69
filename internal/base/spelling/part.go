package spelling

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Part is plain text that is searched for within other texts, in any case and spelling. The zero value is a part of
// every text. A Part is immutable, so goroutines may share it.
type Part struct {
	folded         string
	ignoresAccents bool
}

// NewPart prepares a text for searching. No character has a special meaning. An accent counts, so "e" is no part of "é".
func NewPart(text string) Part { return Part{folded: fold(text)} }

// NewLoosePart is like [NewPart], but the part ignores accents as [WithoutAccents] does, unless it has nothing else.
func NewLoosePart(text string) Part {
	plain := WithoutAccents(text)
	if plain == "" {
		return NewPart(text)
	}
	return Part{plain, true}
}

// IsIn reports whether a text contains the part.
func (p Part) IsIn(text string) bool {
	var buffer [usualTextBytes]byte
	if len(text) > len(buffer) {
		return strings.Contains(p.fold(text), p.folded)
	}
	for i := range len(text) { // short ASCII, as most titles are, is folded without an allocation
		c := text[i]
		if c >= utf8.RuneSelf {
			return strings.Contains(p.fold(text), p.folded)
		}
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		buffer[i] = c
	}
	return bytes.Contains(buffer[:len(text)], []byte(p.folded))
}

func (p Part) fold(text string) string {
	if p.ignoresAccents {
		return WithoutAccents(text)
	}
	return fold(text)
}

// Like returns a pattern of SQL's LIKE that every text with a part from [NewPart] fits. Other texts may fit too: the
// pattern keeps only ASCII, since LIKE compares no other letters in both cases.
func (p Part) Like() string {
	like := []byte{'%'}
	for _, c := range []byte(p.folded[:min(len(p.folded), maxLikeBytes)]) {
		if c >= utf8.RuneSelf || c < ' ' || strings.IndexByte(asciiWithOtherSpellings, c) >= 0 {
			c = '%'
		}
		like = append(like, c)
	}
	return string(like) + "%"
}

// asciiWithOtherSpellings has the characters to which one outside ASCII is folded, such as k for the Kelvin sign.
const asciiWithOtherSpellings = "iks;`"

// maxLikeBytes bounds how much of a part its pattern has.
const maxLikeBytes = 100

// usualTextBytes is a length that few names and titles exceed.
const usualTextBytes = 256

// fold returns the form that all cases and spellings of a text share.
func fold(text string) string {
	// The way through upper case joins the small letters that share a capital, such as σ and ς.
	lower := strings.Map(func(r rune) rune { return unicode.ToLower(unicode.ToUpper(r)) }, norm.NFC.String(text))
	return norm.NFC.String(lower)
}

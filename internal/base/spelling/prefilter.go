package spelling

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// The problem: SQL's LIKE cannot ignore accents, and decoding and folding each long text takes ten times as long as LIKE.
//
// Invariant: the skeleton of a text is its base letters without any marks. Neither normalizing nor [WithoutAccents]
// changes a skeleton. So a text can contain a word only if the text's skeleton contains the word's.
//
// A Prefilter searches for the word's skeleton in one pass, by the Shift-And algorithm: bit i of the state is set if the
// letters just read are the first i+1 letters of that skeleton.

// Prefilter quickly rules out most JSON documents that lack a [NewLoosePart]. It is not safe for concurrent use.
type Prefilter struct {
	skeleton []rune
	known    [1 << 16]letterClass // by code point, filled on first use
}

// letterClass says what a character means to a Prefilter.
type letterClass struct {
	positions       uint16 // a bit for each place in the word's skeleton that has the character's base letter
	isMark, isKnown bool
}

// maxSkeleton is the number of bits in letterClass.positions.
const maxSkeleton = 16

// NewPrefilter returns the prefilter for a word. It takes 256 KiB.
func NewPrefilter(word string) *Prefilter {
	skeleton := []rune(strings.Map(skeletonOf, word))
	for i, r := range skeleton {
		if i == maxSkeleton || r < ' ' || r == '"' || r == '\\' { // JSON escapes these
			return &Prefilter{skeleton: skeleton[:i]}
		}
	}
	return &Prefilter{skeleton: skeleton}
}

// MayBeIn returns false only if no text or number in compact JSON contains the word.
func (p *Prefilter) MayBeIn(json []byte) bool {
	if len(p.skeleton) == 0 || bytes.Contains(json, []byte(`\u`)) {
		return true
	}
	var state uint16
	whole := uint16(1) << (len(p.skeleton) - 1)
	for _, r := range string(json) {
		class := p.known[uint16(r)]
		if !class.isKnown || int(r) >= len(p.known) {
			class = p.classify(r)
		}
		if !class.isMark {
			state = (state<<1 | 1) & class.positions
		}
		if state&whole != 0 {
			return true
		}
	}
	return false
}

func (p *Prefilter) classify(r rune) letterClass {
	base := skeletonOf(r)
	class := letterClass{isMark: base < 0, isKnown: true}
	for i, letter := range p.skeleton {
		if letter == base {
			class.positions |= 1 << i
		}
	}
	if int(r) < len(p.known) {
		p.known[r] = class
	}
	return class
}

// skeletonOf returns the base letter of a character, or -1 if it only adds to the letter before it.
func skeletonOf(r rune) rune {
	parts := norm.NFD.String(string(r))
	first, _ := utf8.DecodeRuneInString(parts)
	if unicode.IsMark(first) || !norm.NFC.PropertiesString(parts).BoundaryBefore() { // as the vowels of Hangul do
		return -1
	}
	return baseLetter(first)
}

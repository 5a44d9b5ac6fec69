package spelling

import (
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// WithoutAccents returns a text in lower case and without accents, so "Łódź" becomes "lodz" in either spelling. Text in
// ASCII only changes its case. Marks that make another letter stay, such as those of й, が and कु.
func WithoutAccents(text string) string {
	// A text repeats the few letters of its alphabet, and each takes several look-ups in Unicode's tables.
	var known [128]struct{ letter, base rune }
	plain := make([]byte, 0, len(text))
	for _, r := range norm.NFC.String(text) {
		switch {
		case 'A' <= r && r <= 'Z':
			plain = append(plain, byte(r)+'a'-'A')
		case r < utf8.RuneSelf:
			plain = append(plain, byte(r))
		case !isAccent(r):
			k := &known[int(r)%len(known)]
			if k.letter != r {
				k.letter, k.base = r, baseLetter(r)
			}
			plain = utf8.AppendRune(plain, k.base)
		}
	}
	return string(plain)
}

// isAccent reports whether r is a mark that people leave out when they type: an accent of Latin, Greek or Cyrillic, or
// a vowel point of Hebrew or Arabic.
func isAccent(r rune) bool {
	return 0x300 <= r && r <= 0x36f || 0x591 <= r && r <= 0x670 && unicode.Is(unicode.Mn, r)
}

// baseLetter returns a letter in lower case and without its accents.
func baseLetter(r rune) rune {
	r = unicode.ToLower(unicode.ToUpper(r))
	switch r { // Unicode does not decompose a letter with a stroke
	case 'đ':
		return 'd'
	case 'ħ':
		return 'h'
	case 'ł':
		return 'l'
	case 'ø', 'ǿ':
		return 'o'
	case 'й':
		return r
	}
	parts := norm.NFD.PropertiesString(string(r)).Decomposition()
	base, size := utf8.DecodeRune(parts)
	mark, _ := utf8.DecodeRune(parts[size:])
	if isAccent(mark) && unicode.IsLetter(base) {
		return base
	}
	return r
}

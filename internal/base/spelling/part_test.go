package spelling

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func TestALikePatternKeepsNoCharacterThatHasAnotherSpelling(t *testing.T) {
	for r := rune(utf8.RuneSelf); r <= unicode.MaxRune; r++ {
		like := NewPart(string(r)).Like()
		if strings.Trim(like, "%") != "" {
			t.Errorf("%U does not fit its own pattern %q", r, like)
		}
	}
}

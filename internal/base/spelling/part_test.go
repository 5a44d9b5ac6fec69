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

func TestEveryDirectoryAboveAMatchLeadsToIt(t *testing.T) {
	paths := []string{"a/b/c", "a/bb/c/d", "x/b/c", "Caf\u00e9/b/c", "Cafe\u0301/b/c", "a*/b", "/a/b/c"}
	patterns := []string{"a/b/*", "*/b/c", "a/**", "**/c", "a/{b/c,x}", "{a/b,x/b}/c", "a/b?/*/d", "Caf\u00e9/*/c", `a\*/b`, "[ax]/b/c", "/a/*/c"}
	for _, pattern := range patterns {
		for _, path := range paths {
			for i, c := range path {
				if c == '/' && i > 0 && Of(path, false).Matches(Of(pattern, false)) && !Of(path[:i], false).LeadsTo(Of(pattern, false)) {
					t.Errorf("%s does not lead to %s, which matches %s", path[:i], path, pattern)
				}
			}
		}
	}
	for _, directory := range []string{"x", "a/bb", "a/b/c"} {
		if Of(directory, false).LeadsTo(Of("a/b/*", false)) {
			t.Errorf("%s leads to a/b/*", directory)
		}
	}
}

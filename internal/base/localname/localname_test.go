package localname

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestOnlyWhatIsNotUTF8OrSpellsItsEscapeChanges(t *testing.T) {
	for local, want := range map[string]string{
		"café/%E9": "café/%E9", "\ufffd": "\ufffd", escapePrefix: escapePrefix, escapePrefix + "2F": escapePrefix + "2F", escapePrefix + "e9": escapePrefix + "e9",
		escapePrefix + "C3" + escapePrefix + "A9": escapePrefix + "C3" + escapePrefix + "A9",
		"a/caf\xe9/é":       "a/caf" + escapePrefix + "E9/é",
		escapePrefix + "E9": escapePrefix + "EF" + escapePrefix + "B7" + escapePrefix + "90E9",
	} {
		if got := Escape(local); got != want || Unescape(got) != local {
			t.Errorf("%q is stored as %q, want %q, and comes back as %q", local, got, want, Unescape(got))
		}
	}
}

func FuzzNamesComeBack(f *testing.F) {
	for _, seed := range []string{"", "a/\xff", escapePrefix + "FF", escapePrefix + "\xff", escapePrefix + "2E" + escapePrefix + "2E", Escape(Escape("\xef\xb7"))} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, path string) {
		if stored := Escape(path); !utf8.ValidString(stored) || Unescape(stored) != path {
			t.Errorf("local %q is stored as %q", path, stored)
		}
		local := Unescape(path)
		if utf8.ValidString(path) && Escape(local) != path || strings.Count(local, "/") != strings.Count(path, "/") {
			t.Errorf("stored %q is exported as %q", path, local)
		}
	})
}

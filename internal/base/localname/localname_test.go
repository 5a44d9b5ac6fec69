package localname

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestOnlyWhatIsNotUTF8OrSpellsItsEscapeChanges(t *testing.T) {
	for local, want := range map[string]string{
		"café/%E9": "café/%E9", "\ufffd": "\ufffd", mark: mark, mark + "2F": mark + "2F", mark + "e9": mark + "e9",
		mark + "C3" + mark + "A9": mark + "C3" + mark + "A9",
		"a/caf\xe9/é":             "a/caf" + mark + "E9/é",
		mark + "E9":               mark + "EF" + mark + "B7" + mark + "90E9",
	} {
		if got := Escape(local); got != want || Unescape(got) != local {
			t.Errorf("%q is stored as %q, want %q, and comes back as %q", local, got, want, Unescape(got))
		}
	}
}

func FuzzNamesComeBack(f *testing.F) {
	for _, seed := range []string{"", "a/\xff", mark + "FF", mark + "\xff", mark + "2E" + mark + "2E", Escape(Escape("\xef\xb7"))} {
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

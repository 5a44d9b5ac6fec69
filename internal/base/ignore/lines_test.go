package ignore

import (
	"slices"
	"strings"
	"testing"
)

func TestLinesOfEveryEncoding(t *testing.T) {
	for _, data := range []string{
		"a\nä", "a\r\nä", "a\rä", "a\r\r\nä", "\ufeffa\n\ufeffä", "\xff\xfea\x00\r\x00\n\x00\xe4\x00", "\xfe\xff\x00a\x00\r\x00\xe4",
	} {
		if got, err := Lines([]byte(data)); !slices.Equal(got, []string{"a", "ä"}) || err != nil {
			t.Errorf("%q has the lines %q, %v", data, got, err)
		}
	}
	if got, err := Lines([]byte("# f\xfcr macOS\nIcon[\r]")); len(got) != 2 || got[1] != "Icon[\r]" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := Lines([]byte("a\x00\n\x00\xe4\x00")); err == nil || !strings.Contains(err.Error(), "byte order mark") {
		t.Errorf("UTF-16 without its mark: %v", err)
	}
	if _, err := Lines([]byte("a\n\x7fELF\x00\x01\n")); err == nil || !strings.Contains(err.Error(), "line 2") {
		t.Errorf("a program: %v", err)
	}
}

func FuzzLines(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00\r\x00[\x00"))
	f.Add([]byte("!/a/**/[!b]\r\n\\#c "))
	f.Fuzz(func(t *testing.T, data []byte) {
		lines, _ := Lines(data)
		var rules Rules
		for _, line := range lines {
			if strings.Contains(line, "\n") || strings.Contains(line, "\x00") && line[0] != '#' {
				t.Errorf("%q has the line %q", data, line)
			}
			_ = rules.Add(line) // it may be refused
		}
		rules.MatchAny("a/b", false)
	})
}

package parse

import (
	"slices"
	"strings"
	"testing"
)

func TestAByteOrderMarkSaysTheEncoding(t *testing.T) {
	for data, want := range map[string]string{
		"": "", "ä\r\n": "ä\r\n", "\ufeffä": "ä", "\xff\xfe\xe4\x00\n\x00": "ä\n", "\xfe\xff\x00\xe4": "ä", "\xe4": "\xe4", "\ufeff\xe4": "\xe4",
	} {
		if got := Text([]byte(data)); string(got) != want {
			t.Errorf("% x is %q; want %q", data, got, want)
		}
	}
}

func TestLines(t *testing.T) {
	want := []string{"a", "", "b"}
	for _, end := range []string{"\n", "\r\n", "\r"} {
		for _, text := range []string{strings.Join(want, end), strings.Join(want, end) + end} {
			if got := Lines(text); !slices.Equal(got, want) {
				t.Errorf("%q has the lines %q", text, got)
			}
		}
	}
}

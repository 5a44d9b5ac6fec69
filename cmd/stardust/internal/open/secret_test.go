package open

import (
	"strings"
	"testing"
)

func TestAKeyFileIsDecoded(t *testing.T) {
	if got, err := readKeyFile(saved(t, "\xff\xfe#\x00\r\x00K\x00 \x00")); got != "#\nK\n" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestAPipedPasswordIsDecoded(t *testing.T) {
	for _, data := range []string{"a上", "a上\r\nmore", "\ufeffa上\r", "\xff\xfea\x00\x0a\x4e\r\x00\n\x00", "\xfe\xff\x00a\x4e\x0a\x00\n"} {
		if got, err := ReadSecretLine(strings.NewReader(data)); got != "a上" || err != nil {
			t.Errorf("%q is %q, %v", data, got, err)
		}
	}
}

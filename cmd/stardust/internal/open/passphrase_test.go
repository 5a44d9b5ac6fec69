package open

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func saved(t *testing.T, data string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(data), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestAPassphraseFileIsWhatWouldBeTyped(t *testing.T) {
	for _, data := range []string{
		"bär ", "bär \n", "bär \r\nmore", "bär \rmore", "\ufeffbär \r\n",
		"\xff\xfeb\x00\xe4\x00r\x00 \x00\r\x00\n\x00", "\xfe\xff\x00b\x00\xe4\x00r\x00 ",
	} {
		file := saved(t, data)
		if got, err := ReadPassphrase(file); got != "bär " || err != nil {
			t.Errorf("%q is %q, %v", data, got, err)
		}
		raw, _, _ := strings.Cut(data, "\n")
		if p, err := passphraseFromFile(file); err != nil || !slices.Contains(p.spellings(), strings.TrimSuffix(raw, "\r")) {
			t.Errorf("%q does not open a key made of its bytes: %q, %v", data, p.spellings(), err)
		}
	}
	for data, want := range map[string]string{"b\xe4r\n": "not text", "\xff\xfeb": "not text", "\ufeff\n": "empty", "\nsecond": "empty"} {
		if got, err := ReadPassphrase(saved(t, data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is %q, %v; want %s", data, got, err, want)
		}
	}
}

func TestAFileInAnotherEncodingOpensItsKeyButMakesNone(t *testing.T) {
	for _, data := range []string{"b\x00\xe4\x00\n\x00", "\x00b\x00\xe4", "\xff\xfe\x00\x00b\x00\x00\x00\xe4\x00\x00\x00", "\x00\x00\x00b\x00\x00\x00\xe4"} {
		file := saved(t, data)
		if p, err := passphraseFromFile(file); err != nil || !slices.Contains(p.spellings(), "bä") {
			t.Errorf("%q has the spellings %q, %v", data, p.spellings(), err)
		}
		if got, err := ReadPassphrase(file); err == nil {
			t.Errorf("%q makes a key of %q", data, got)
		}
	}
}

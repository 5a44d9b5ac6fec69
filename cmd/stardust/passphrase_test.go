package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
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
		"\xff\xfeb\x00\xe4\x00r\x00 \x00\r\x00\n\x00", "\xfe\xff\x00b\x00\xe4\x00r\x00 ", "b\x00\xe4\x00r\x00 \x00\n\x00",
	} {
		file := saved(t, data)
		if got, err := readPassphrase(file); got != "bär " || err != nil {
			t.Errorf("%q is %q, %v", data, got, err)
		}
		raw, _, _ := strings.Cut(data, "\n")
		if p, err := passphraseIn(file); err != nil || !slices.Contains(p.spellings(), strings.TrimSuffix(raw, "\r")) {
			t.Errorf("%q does not open a key made of its bytes: %q, %v", data, p.spellings(), err)
		}
	}
	for data, want := range map[string]string{"b\xe4r\n": "not text", "\xff\xfeb": "not text", "\ufeff\n": "empty", "\nsecond": "empty"} {
		if got, err := readPassphrase(saved(t, data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is %q, %v; want %s", data, got, err, want)
		}
	}
}

func TestAKeyMadeOfOtherBytesStillOpens(t *testing.T) {
	for key, given := range map[string]string{
		"\xff\xfeb\x00\r\x00": "\xff\xfeb\x00\r\x00\n\x00", "b\xe4r": "b\xe4r\r\n", "\ufeffbär": "bär", "ba\u0308r": "bär", "bär": "bär \n",
	} {
		dir := t.TempDir()
		db, err := stardust.Open(filepath.Join(dir, "db"), &stardust.Options{Encryption: &stardust.Encryption{Passphrase: key}})
		if err != nil {
			t.Fatal(err)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		if code, _, stderr := stardustCommand(t, dir, "ls", "db", "--passphrase-file", saved(t, given)); code != 0 {
			t.Errorf("%q does not open the key %q: %s", given, key, stderr)
		}
	}
}

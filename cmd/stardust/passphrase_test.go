package main

import (
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestAKeyMadeOfOtherBytesStillOpens(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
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

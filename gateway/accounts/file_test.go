package accounts_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/gateway/accounts"
)

func TestAFileThatAnEditorSavedIsRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "accounts")
	people, err := accounts.Open(path, true)
	if err == nil {
		err = people.SetUser(accounts.User{Name: "ann"}, "correct horse")
	}
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	wide := []byte{0xff, 0xfe}
	for _, c := range text {
		wide = append(wide, c, 0)
	}
	for _, data := range [][]byte{append([]byte("\ufeff"), text...), wide} {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if people, err := accounts.Open(path, false); err != nil || len(people.Users()) != 1 {
			t.Errorf("beginning with % x: %v", data[:3], err)
		}
	}
}

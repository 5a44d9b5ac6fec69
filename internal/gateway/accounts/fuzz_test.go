package accounts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

// A damaged file is refused by name, or at least lets nobody in without a secret.
func FuzzFile(f *testing.F) {
	f.Add(`{"users": [{"name": "ann", "password": "$argon2id$v=19$m=8,t=1,p=1$c2FsdA$AAAAAAAAAAAAAAAAAAAAAA"}], "linkKey": "AA=="}`)
	f.Add(`{"users": [{"password": "$argon2id$v=19$m=0,t=1,p=1$$"}, {"password": "$argon2id$v=19$m=8,t=0,p=256$$"}, null]}`)
	f.Add(`{"tokens": [{"name": "ci", "sha256": "", "secret": "s", "root": "/a"}, {}]}`)
	f.Add(`{"users": `)
	path := filepath.Join(kit.PlainDir(f), "accounts")
	f.Fuzz(func(t *testing.T, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		file, err := Open(path, false)
		if err != nil {
			if !strings.Contains(err.Error(), path) {
				t.Errorf("the error does not name the file: %v", err)
			}
			return
		}
		for _, user := range file.Users() {
			if right, _ := checkPassword(user.Password, ""); right {
				t.Errorf("%+v needs no password", user)
			}
		}
		for _, token := range file.Tokens() {
			if file.CheckToken("", time.Time{}) != nil || file.Allows(token.Name, "", "", false, time.Time{}) {
				t.Errorf("%+v needs no secret", token)
			}
		}
	})
}

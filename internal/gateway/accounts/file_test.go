package accounts_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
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

func TestAnUnreadableFileSoonLetsNobodyIn(t *testing.T) {
	for name, spoil := range map[string]func(path string, intact []byte) error{
		"deleted":  func(path string, _ []byte) error { return os.Remove(path) },
		"emptied":  func(path string, _ []byte) error { return os.WriteFile(path, nil, 0o600) },
		"appended": func(path string, intact []byte) error { return os.WriteFile(path, append(intact, "{}"...), 0o600) },
		"mistyped": func(path string, intact []byte) error {
			return os.WriteFile(path, bytes.Replace(intact, []byte(`"root"`), []byte(`"root "`), 1), 0o600)
		},
		"public": func(path string, _ []byte) error { return os.Chmod(path, 0o644) },
	} {
		t.Run(name, func(t *testing.T) {
			if name == "public" {
				need.NotOnWindows(t, "modes do not say who may read a file there")
			}
			path, start := filepath.Join(t.TempDir(), "accounts"), time.Now()
			people, err := accounts.Open(path, true)
			kit.Must(t, err)
			token, errToken := people.AddToken(accounts.Token{Name: "program", Root: "docs"}, true)
			link, errLink := people.AddLink(&accounts.Link{Root: "docs", Expires: start.Add(time.Hour)})
			intact, err := os.ReadFile(path)
			kit.Must(t, errToken, errLink, err, people.Err(start), spoil(path, intact))
			check := func(after time.Duration, works bool) {
				t.Helper()
				now := start.Add(after)
				_, errLink := people.CheckLink(link, "", now)
				got := []bool{people.Err(now) == nil, people.CheckToken(token, now) != nil, len(people.KeysAt(now)) == 1, errLink == nil}
				if slices.Contains(got, !works) {
					t.Errorf("after %v, the file, token, key and link work: %v", after, got)
				}
				if len(people.Links(now)) != 1 || len(people.Grants("program", now)) != 1 {
					t.Errorf("after %v, a server would drop the link's revision or the token's locks", after)
				}
			}
			check(2*time.Second, true)
			if people.EndLinks() == nil {
				t.Error("a change has replaced the file with the old accounts")
			}
			check(4*time.Second, false)
			kit.Must(t, os.WriteFile(path, intact, 0o600), os.Chmod(path, 0o600))
			check(6*time.Second, true)
		})
	}
}

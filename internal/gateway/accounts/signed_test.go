package accounts_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/accounts"
)

// The key and two links are those of the release ccbeb64.
func TestSignedLinksWorkUntilTheyAreRevokedOrAnAccountIsRestricted(t *testing.T) {
	const (
		a = "eyJyIjoiYSIsImUiOiIyMTE4LTA0LTAxVDE1OjQxOjA4WiIsIm0iOiIyMDI2LTEyLTI2VDA3OjQxOjA4LjI3MzU4OTY5N1oifQ.CzKO5x22t7aLqUWqY39nuI57xvBXBheWJhPEnHJgHvE"
		b = "eyJyIjoiYiIsImUiOiIyMTE4LTA0LTAxVDE1OjQxOjA4WiIsIm0iOiIyMDI2LTEyLTI2VDA3OjQxOjA4LjI4ODI1NDgwOFoifQ.UzueyLlcfR-wGDyDuwFdwg8rFIpeCQDdiouWvH72IZc"
	)
	respelled := a[:len(a)-1] + "F" // the last bits of base64 count for nothing
	path := filepath.Join(t.TempDir(), "accounts")
	written := os.WriteFile(path, []byte(`{"linkKey": "cGbNJo43GVhEtQ9kiNIKUNylN02gfgWVYNbIMrFGy9E="}`), 0o600)
	f, err := accounts.Open(path, false)
	if err := errors.Join(written, err); err != nil {
		t.Fatal(err)
	}
	after := func(change error, want map[string]bool) {
		t.Helper()
		for text, works := range want {
			if _, err := f.CheckLink(text, "", time.Now()); change != nil || (err == nil) != works {
				t.Errorf("%s: %v, %v", text, change, err)
			}
		}
	}
	after(f.SetUser(accounts.User{Name: "ann"}, "correct horse"), map[string]bool{a: true, respelled: true, b: true})
	after(f.RevokeLink(a), map[string]bool{a: false, respelled: false, b: true})
	after(f.SetUser(accounts.User{Name: "ann"}, "another password"), map[string]bool{b: true})
	after(f.SetUser(accounts.User{Name: "ann", Root: "c"}, "another password"), map[string]bool{a: false, b: false})
}

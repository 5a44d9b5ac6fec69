package server_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/server"
)

const lockBody = `<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>`

func TestALockEndsWithItsAccount(t *testing.T) {
	user, token := accounts.User{Name: "intern", Write: true}, accounts.Token{Name: "intern", Write: true}
	addToken := func(f *accounts.File) error {
		_, err := f.AddToken(token, false)
		return err
	}
	for name, c := range map[string]struct {
		byToken, stays bool
		change         func(*accounts.File) error
	}{
		"user removed":   {change: func(f *accounts.File) error { return f.RemoveUser("intern") }},
		"user replaced":  {change: func(f *accounts.File) error { return errors.Join(f.RemoveUser("intern"), f.SetUser(user, password)) }},
		"token removed":  {byToken: true, change: func(f *accounts.File) error { return f.RemoveToken("intern") }},
		"token replaced": {byToken: true, change: func(f *accounts.File) error { return errors.Join(f.RemoveToken("intern"), addToken(f)) }},
		"made read-only": {change: func(f *accounts.File) error { return f.SetUser(accounts.User{Name: "intern"}, password) }},
		"another root": {change: func(f *accounts.File) error {
			return f.SetUser(accounts.User{Name: "intern", Write: true, Root: "private"}, password)
		}},
		"another password":     {stays: true, change: func(f *accounts.File) error { return f.SetUser(user, "another password") }},
		"its namesake removed": {stays: true, change: func(f *accounts.File) error { return f.RemoveToken("intern") }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			locks := filepath.Join(t.TempDir(), "locks")
			w := run(t, false, server.Options{Locks: locks}, server.ServerOptions{})
			w.must(w.people.SetUser(user, password))
			secret, err := w.people.AddToken(token, false)
			w.must(err)
			owner, err := w.people.AddToken(accounts.Token{Name: "owner", Write: true}, false)
			w.must(err)
			holder := []string{"user", "intern"}
			if c.byToken {
				holder = []string{"Authorization", "Bearer " + secret}
			}
			w.want(200, "LOCK", "/dav/public", lockBody, holder...)
			saved, err := os.ReadFile(locks)
			w.must(err)
			w.must(c.change(w.people))

			check := func() {
				_, listing := w.want(207, "PROPFIND", "/dav/public", "", "Authorization", "Bearer "+owner, "Depth", "0")
				answer, _ := w.do("PUT", "/dav/public/readme.txt", "x", "Authorization", "Bearer "+owner)
				if shown := strings.Contains(listing, "activelock"); shown != c.stays || (answer.StatusCode == 423) != c.stays {
					t.Errorf("the lock is shown: %v; a PUT gets %s", shown, answer.Status)
				}
			}
			check()
			w.must(os.WriteFile(locks, saved, 0o600)) // as if the server had not run meanwhile
			w.restart(server.Options{Accounts: w.people, Locks: locks})
			check()
		})
	}
}

// Earlier releases kept only the name of a lock's holder.
func TestALockWithoutAnAccountGoesByItsName(t *testing.T) {
	locks := filepath.Join(t.TempDir(), "locks")
	ends := time.Now().Add(time.Hour).Format(time.RFC3339)
	text := fmt.Sprintf(`[{"root":"/public","token":"a","user":"ann","ends":%q},{"root":"/private","token":"b","user":"gone","ends":%[1]q}]`, ends)
	if err := os.WriteFile(locks, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	w := run(t, false, server.Options{Locks: locks}, server.ServerOptions{})
	w.want(423, "PUT", "/dav/public/new", "x", "user", "ann")
	w.want(201, "PUT", "/dav/private/new", "x", "user", "ann")

	w.restart(server.Options{Locks: locks}) // without accounts, nobody could unlock it
	w.want(201, "PUT", "/dav/public/new", "x")
}

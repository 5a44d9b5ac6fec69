package server_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/server"
	"github.com/stardustdb/stardust/internal/nodes"
)

func (w *world) move(from, to string) {
	w.t.Helper()
	node, err := nodes.Resolve(w.db.Tree(), from)
	w.must(err)
	directory, name := path.Split(to)
	parent, err := nodes.Resolve(w.db.Tree(), directory)
	w.must(err)
	_, err = w.db.Tree().Move(node.Entity, parent.Entity, name, 0, true)
	w.must(err)
}

// forget drops all revisions that nothing needs.
func (w *world) forget() {
	w.t.Helper()
	w.put("latest", fmt.Sprint(time.Now()))
	_, err := w.db.Forget(w.t.Context(), &stardust.ForgetOptions{KeepLast: 1})
	w.must(err)
}

// restart replaces the server by one that knows only what is stored.
func (w *world) restart(options server.Options) {
	w.t.Helper()
	w.must(w.stop())
	site := server.NewSite(w.db, &options)
	stop := site.KeepLinked()
	next := httptest.NewServer(site)
	w.base, w.people = next.URL, options.Accounts
	w.stop = sync.OnceValue(func() error {
		next.Close()
		stop()
		return nil
	})
}

// freezeAccounts restarts the server with a copy of its accounts that cannot be changed.
func (w *world) freezeAccounts() {
	w.t.Helper()
	text, err := os.ReadFile(w.accounts)
	w.must(err)
	w.accounts = filepath.Join(w.t.TempDir(), "accounts")
	w.must(os.WriteFile(w.accounts, text, 0o400))
	w.must(os.Mkdir(w.accounts+".lock", 0o500)) // permissions would not stop root
	frozen, err := accounts.Open(w.accounts, false)
	w.must(err)
	w.restart(server.Options{Accounts: frozen})
}

func TestAnEndedLinkStaysEnded(t *testing.T) {
	for name, moved := range map[string]string{"the target": "public/offer", "a directory above": "public"} {
		t.Run(name, func(t *testing.T) {
			w := run(t, false, server.Options{}, server.ServerOptions{})
			w.put("public/offer/a", "1")
			links, other := w.linksTo("public/offer", 0), w.linksTo("private", 0)
			w.move(moved, "away")
			w.move("away", moved)
			w.wantAll(404, links, "v1/files/a")
			w.wantAll(200, other, "v1/files/")
			if got := w.listed("ann"); !slices.Equal(got, []string{" /private", "ann /private"}) {
				t.Errorf("listed %q", got)
			}
			w.wantAll(200, w.linksTo("public/offer", 0), "v1/files/a")

			w.forget()
			w.restart(server.Options{Accounts: w.people})
			w.wantAll(404, links, "v1/files/a")
		})
	}
}

func TestALinkEndsAlsoIfNobodyOpensIt(t *testing.T) {
	for _, readOnly := range []bool{false, true} {
		t.Run(fmt.Sprint("read-only accounts ", readOnly), func(t *testing.T) {
			w := run(t, false, server.Options{}, server.ServerOptions{})
			links := w.linksTo("public", 0)[:2] // a server does not know of a signed one
			if readOnly {
				w.freezeAccounts()
			}
			w.move("public", "away")
			w.move("away", "public")
			w.forget()
			if stored := w.people.Links(time.Now()); !readOnly && len(stored) != 0 {
				t.Errorf("the accounts file has %+v", stored)
			}
			for range 2 {
				w.must(w.stop())
				w.forget()
				w.restart(server.Options{Accounts: w.people})
				w.wantAll(404, links, "v1/files/")
			}
			if got := w.listed("ann"); len(got) != 0 {
				t.Errorf("listed %q", got)
			}
		})
	}
}

func TestAServerFindsTheMovesThatItMissed(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	links := w.linksTo("public", 0)
	w.must(w.stop())
	w.move("public", "away")
	w.move("away", "public")
	w.restart(server.Options{Accounts: w.people})
	if stored := w.people.Links(time.Now()); len(stored) != 0 {
		t.Errorf("the accounts file has %+v", stored)
	}
	w.wantAll(404, links, "v1/files/")
}

func TestAnEndedLinkKeepsNoRevision(t *testing.T) {
	for _, readOnly := range []bool{false, true} {
		t.Run(fmt.Sprint("read-only accounts ", readOnly), func(t *testing.T) {
			w := run(t, false, server.Options{}, server.ServerOptions{})
			scan := w.put("scan", "1")
			links := w.linksTo("scan", scan.Revision)
			if readOnly {
				w.freezeAccounts()
			}
			w.move("scan", "moved")
			w.forget()
			w.wantAll(200, links, "v1/files/")

			w.must(w.db.Tree().Remove(scan.Entity, 0))
			w.forget()
			if _, err := w.db.AsOf(scan.Revision); !errors.Is(err, stardust.StatusNotFound) {
				t.Errorf("the revision is kept: %v", err)
			}
			w.restart(server.Options{Accounts: w.people})
			w.wantAll(404, links, "")
			if got := w.listed("ann"); len(got) != 0 {
				t.Errorf("listed %q", got)
			}
		})
	}
}

func TestAnEndedLinkCanStillBeRevoked(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	made := w.shareAs(`{"path":"public"}`, "user", "ann")
	w.move("public", "away")
	w.want(404, "GET", made.Path, "")
	w.want(204, "DELETE", "/v1/shares/"+made.ID, "", "user", "ann")
}

func TestTheServerOfAnotherDatabaseEndsNoLink(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	file := w.put("only here", "1")
	links := append(w.linksTo("only here", 0), w.linksTo("only here", file.Revision)...)
	other := run(t, true, server.Options{}, server.ServerOptions{})
	other.put("other", "1")
	other.put("other", "2")
	other.restart(server.Options{Accounts: w.people})
	other.wantAll(http.StatusNotFound, links, "v1/files/")
	w.wantAll(200, links, "v1/files/")
}

// play runs steps such as "put a text", "mv a b" and "rm a".
func (w *world) play(steps string, afterEach func()) {
	for step := range strings.SplitSeq(steps, ", ") {
		switch words := strings.Fields(step); words[0] {
		case "put":
			w.put(words[1], words[2])
		case "mv":
			_, err := w.db.Tree().Rename(words[1], words[2], nil)
			w.must(err)
		case "rm":
			_, err := w.db.Tree().DeleteAll(words[1:], nil)
			w.must(err)
		}
		afterEach()
	}
}

func TestASaveKeepsALink(t *testing.T) {
	for _, save := range []string{
		"put tmp new, mv tmp f",
		"mv f f~, put f new, rm f~",
		"mv f f~, put f new",
		"put tmp new, mv f aside, mv tmp f, rm aside",
	} {
		t.Run(save, func(t *testing.T) {
			w := run(t, false, server.Options{}, server.ServerOptions{})
			pinned := w.linksTo("f", w.put("f", "old").Revision)
			links := w.linksTo("f", 0)
			w.play(save, func() { w.listed("ann") })
			w.play(save+", "+save, func() {})
			w.wantAll(200, slices.Concat(links, pinned), "v1/files/")
			w.play(save, func() {})
			w.forget()
			w.restart(server.Options{Accounts: w.people})
			for link, want := range map[string]string{links[0]: "new", links[1]: "new", pinned[0]: "old", pinned[1]: "old"} {
				if _, got := w.want(200, "GET", link+"v1/files/", ""); got != want {
					t.Errorf("a link shows %q, want %q", got, want)
				}
			}
			w.play("rm f, put f unrelated", func() {})
			w.wantAll(404, slices.Concat(links, pinned), "v1/files/")
		})
	}
}

func TestALinkPassesToNoUnrelatedFile(t *testing.T) {
	for _, steps := range []string{
		"mv d/older d/f",
		"put d/g 1, put d/g 2, mv d/g d/f",
		"rm d/f, put tmp 1, mv tmp d/f",
		"mv d/f d/g, put d/f 1",
		"mv d/f d/g, rm d/g, put d/f 1",
		"mv d e, put d/f 1, rm e/f",
		"mv d/f d/g, mv d/g d/f, put tmp 1, mv tmp d/f",
		"mv d/f d/f~, put d/f/inner 1",
	} {
		t.Run(steps, func(t *testing.T) {
			w := run(t, false, server.Options{}, server.ServerOptions{})
			w.play("put d/f shared, put d/older secret", func() {})
			links := w.linksTo("d/f", 0)
			w.play(steps, func() {})
			w.wantAll(404, links, "v1/files/")
			w.forget()
			w.wantAll(404, links, "v1/files/")
		})
	}
}

func TestARestoreEndsALinkOnlyIfItBringsAnotherFile(t *testing.T) {
	for _, c := range []struct {
		// The restore goes back to before the steps. The link is made between those before and those after.
		before, after string
		status        int
	}{
		{"rm d/f, put d/f second", "put d/other 1", 404},
		{"mv d/f d/archived, put d/f second", "put d/f third", 404},
		{"rm d/f, put d/f second", "put d/tmp third, mv d/tmp d/f", 404},
		{"put d/f second", "put d/f third", 200},
		{"put d/tmp second, mv d/tmp d/f", "put d/tmp third, mv d/tmp d/f", 200},
		{"rm d/f, put d/f first", "put d/f third", 200},
	} {
		t.Run(c.before+"; "+c.after, func(t *testing.T) {
			w := run(t, false, server.Options{}, server.ServerOptions{})
			then := w.put("d/f", "first").Revision
			w.play(c.before, func() {})
			links := w.linksTo("d/f", 0)[:2] // a server does not know of a signed one, which a forget would need
			w.play(c.after, func() {})
			w.wantAll(200, links, "v1/files/")
			w.freezeAccounts()
			w.wantAll(200, links, "v1/files/")

			_, err := history.Restore(t.Context(), w.db, then, "d", "d")
			w.must(err)
			w.wantAll(c.status, links, "v1/files/")
			if c.status == 404 {
				w.play("put d/f later", func() {})
				w.forget()
				w.restart(server.Options{Accounts: w.people})
				w.wantAll(404, links, "v1/files/")
			}
		})
	}
}

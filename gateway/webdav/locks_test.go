package webdav_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/gateway/grant"
	"github.com/stardustdb/stardust/gateway/webdav"
)

const lockBody = `<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype><owner>ann</owner></lockinfo>`

func (w *world) lock(path string, header ...string) string {
	w.t.Helper()
	m := regexp.MustCompile(`<D:locktoken><D:href>([^<]+)<`).FindStringSubmatch(w.want(201, "LOCK", path, lockBody, header...))
	if m == nil {
		w.t.Fatal("no token")
	}
	return m[1]
}

// A client with a document open can save it after a server restart, and until then
// nobody else can.
func TestALockOutlastsTheServer(t *testing.T) {
	options := &webdav.Options{Locks: filepath.Join(t.TempDir(), "locks")}
	before := run(t, options, nil)
	token := before.lock("/report", "Timeout", "Second-3600")
	done := before.lock("/other", "Timeout", "Infinite, Second-4100000000")
	before.want(204, "UNLOCK", "/other", "", "Lock-Token", "<"+done+">")

	after := run(t, options, nil) // another database, whose paths are the same
	after.want(423, "PUT", "/report", "of somebody else")
	after.want(201, "PUT", "/other", "of somebody else")
	after.want(201, "PUT", "/report", "of who has the lock", "If", "(<"+token+">)")
	after.want(200, "LOCK", "/report", "", "If", "(<"+token+">)", "Timeout", "Second-60")
	after.want(204, "UNLOCK", "/report", "", "Lock-Token", "<"+token+">")
	after.want(201, "PUT", "/report", "of somebody else")
	if _, err := os.Stat(options.Locks); !os.IsNotExist(err) {
		t.Errorf("without locks their file is there: %v", err)
	}
}

func TestADamagedFileOfLocksKeepsNobodyOut(t *testing.T) {
	path := filepath.Join(t.TempDir(), "locks")
	if err := os.WriteFile(path, []byte("[{"), 0o600); err != nil {
		t.Fatal(err)
	}
	w := run(t, &webdav.Options{Locks: path}, nil)
	w.want(201, "PUT", "/f", "x")
	w.lock("/g")
}

// A lock that is never renewed ends, whatever its client asked for, and the answer says when.
func TestALockEndsWithinADay(t *testing.T) {
	w := run(t, nil, nil)
	for i, asked := range []string{"", "Infinite", "Second-4100000000", "Infinite, Second-4100000000"} {
		header := []string{"Timeout", asked}
		if asked == "" {
			header = nil
		}
		if text := w.want(201, "LOCK", "/f"+strings.Repeat("f", i), lockBody, header...); !strings.Contains(text, "Second-86400<") {
			t.Errorf("%q: %s", asked, text)
		}
	}
}

// Locks belong to their clients: a client confined to a directory can neither see nor
// affect locks outside it, even with their tokens.
func TestLocksOutsideOfAGrantAreNotThere(t *testing.T) {
	path := filepath.Join(t.TempDir(), "locks")
	all := run(t, &webdav.Options{Locks: path}, nil)
	token := all.lock("/secret")
	bounded := run(t, &webdav.Options{Locks: path}, &grant.Grant{Name: "bob", Root: "se", Write: true})
	bounded.want(409, "UNLOCK", "/x", "", "Lock-Token", "<"+token+">")
	if text := bounded.want(412, "LOCK", "/x", "", "If", "(<"+token+">)"); strings.Contains(text, "secret") {
		t.Error(text)
	}
}

package webdav_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/gateway/webdav"
	"github.com/stardustdb/stardust/internal/nodes"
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

	after := serve(t, before.db, webdav.New(before.db, options), nil)
	after.want(423, "PUT", "/report", "of somebody else")
	after.want(204, "PUT", "/other", "of somebody else")
	after.want(204, "PUT", "/report", "of who has the lock", "If", "(<"+token+">)")
	after.want(200, "LOCK", "/report", "", "If", "(<"+token+">)", "Timeout", "Second-60")
	after.want(204, "UNLOCK", "/report", "", "Lock-Token", "<"+token+">")
	after.want(204, "PUT", "/report", "of somebody else")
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

// opened writes and locks a file, and returns the header that submits the token.
func (w *world) opened(path string) []string {
	w.t.Helper()
	return []string{"If", "(<" + w.lock(path, "Depth", "0") + ">)"}
}

func tokenOf(submitted []string) string { return strings.Trim(submitted[1], "()") }

func to(path string, header ...string) []string { return append(header, "Destination", path) }

var colleague = []string{"User-Agent", "colleague"}

func TestALockMovesWithItsFile(t *testing.T) {
	w := run(t, nil, nil)
	w.want(201, "PUT", "/book", "old")
	saving := w.opened("/tmp")
	w.want(423, "MOVE", "/tmp", "", to("/book")...)
	w.want(204, "MOVE", "/tmp", "", to("/book", saving...)...)
	w.want(201, "PUT", "/tmp", "another's", colleague...)
	w.want(423, "PUT", "/book", "another's", colleague...)
	if text := w.want(207, "PROPFIND", "/book", ""); !regexp.MustCompile(`Second-[56]\d<`).MatchString(text) {
		t.Errorf("a lock that may have been dropped lasts: %s", text)
	}
	w.want(204, "PUT", "/book", "new", saving...)
	if text := w.want(207, "PROPFIND", "/book", ""); !regexp.MustCompile(`Second-86\d\d\d<`).MatchString(text) {
		t.Errorf("a lock that is in use ends soon: %s", text)
	}
	w.want(423, "PUT", "/book", "without the token")
	w.want(204, "UNLOCK", "/book", "", "Lock-Token", tokenOf(saving))
	w.want(204, "PUT", "/book", "another's", colleague...)
}

// Word moves the document aside, and forgets the lock as RFC 4918 has it.
func TestAClientNeedsNoTokenAfterItsMove(t *testing.T) {
	w := run(t, nil, nil)
	open := w.opened("/doc")
	w.want(201, "PUT", "/new", "saved")
	w.want(201, "MOVE", "/doc", "", to("/old", open...)...)
	w.want(201, "MOVE", "/new", "", to("/doc")...)
	w.want(412, "LOCK", "/doc", "", open...)
	w.want(204, "DELETE", "/old", "")
	w.want(201, "MOVE", "/a", "", to("/b", w.opened("/a")...)...)
	w.want(200, "LOCK", "/b", lockBody)
}

func TestASaveOverALockedFileKeepsItsLock(t *testing.T) {
	w := run(t, nil, nil)
	open := w.opened("/doc")
	for _, method := range []string{"MOVE", "COPY"} {
		both := "<" + w.base + "/tmp> " + w.opened("/tmp")[1] + " <" + w.base + "/doc> " + open[1]
		w.want(423, method, "/tmp", "", to("/doc")...)
		w.want(204, method, "/tmp", "", to("/doc", "If", both)...)
	}
	w.want(201, "PUT", "/unlocked", "x")
	w.want(204, "MOVE", "/unlocked", "", to("/doc", open...)...)
	w.want(423, "PUT", "/doc", "x")
	w.want(200, "LOCK", "/doc", "", open...)
}

func TestALockEndsWithItsFile(t *testing.T) {
	w := run(t, nil, nil)
	w.want(204, "DELETE", "/a", "", w.opened("/a")...)
	if _, err := w.db.Tree().Put("a", strings.NewReader("by another door"), nil); err != nil {
		t.Fatal(err)
	}
	w.want(204, "PUT", "/a", "x")
	w.opened("/b")
	record, err := nodes.Resolve(w.db.Tree(), "b")
	if err == nil {
		err = w.db.Tree().Remove(record.Entity, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.want(201, "PUT", "/b", "x")
}

func TestALockGuardsTheDirectoriesAboveIt(t *testing.T) {
	w := run(t, nil, nil)
	for _, directory := range []string{"/a", "/a/b", "/other"} {
		w.want(201, "MKCOL", directory, "")
	}
	open := w.opened("/a/b/doc")
	if text := w.want(423, "DELETE", "/a", ""); !strings.Contains(text, "<D:href>/a/b/doc<") {
		t.Errorf("the refusal does not name the file: %s", text)
	}
	w.want(423, "MOVE", "/a/b/", "", to("/c")...)
	w.want(423, "MOVE", "/other", "", to("/a")...)
	w.want(423, "COPY", "/other", "", to("/a")...)
	w.want(423, "LOCK", "/a", lockBody)
	w.want(201, "PUT", "/a/b/beside", "x")
	w.want(201, "COPY", "/a", "", to("/copy")...)
	w.want(204, "PUT", "/copy/b/doc", "x")
	w.want(201, "MOVE", "/a", "", to("/c", open...)...)
	w.want(423, "PUT", "/c/b/doc", "x", colleague...)
	w.want(204, "DELETE", "/c", "", open...)

	w.want(200, "LOCK", "/copy", lockBody, "Depth", "0") // of its names alone
	w.want(423, "PUT", "/copy/new", "x")
	w.want(423, "DELETE", "/copy/b", "")
	w.want(204, "PUT", "/copy/b/doc", "y")
}

func TestALockIsDiscoveredByAllAndUsedByItsHolder(t *testing.T) {
	db := run(t, nil, nil).db
	h := webdav.New(db, nil)
	ann, bob := serve(t, db, h, &grant.Grant{Name: "ann", Write: true}), serve(t, db, h, &grant.Grant{Name: "bob", Root: "d", Write: true})
	ann.want(201, "MKCOL", "/d", "")
	body := strings.Replace(lockBody, "<owner>ann", `<owner xmlns:x="DAV:"><x:href>a&amp;b</x:href>`, 1)
	token := regexp.MustCompile(`lock:\w+`).FindString(ann.want(201, "LOCK", "/d/f g", body))
	const owner = `<D:owner><href xmlns="DAV:">a&amp;b</href></D:owner>`
	if text := ann.want(207, "PROPFIND", "/", ""); !strings.Contains(text, token) || strings.Count(text, owner) != 1 {
		t.Errorf("its holder sees %s", text)
	}
	const question = `<propfind xmlns="DAV:"><prop><lockdiscovery/></prop></propfind>`
	if text := bob.want(207, "PROPFIND", "/f g", question); strings.Contains(text, token) || !strings.Contains(text, owner) || !strings.Contains(text, "<D:lockroot><D:href>/f%20g<") {
		t.Errorf("another user sees %s", text)
	}
	bob.want(423, "PUT", "/f g", "x", "If", "(<"+token+">)")
	bob.want(403, "UNLOCK", "/f g", "", "Lock-Token", "<"+token+">")
}

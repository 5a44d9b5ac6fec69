package webdav_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/gateway/webdav"
	"github.com/stardustdb/stardust/internal/nodes"
)

// call passes a handler one header as it is, even if no client would send it.
func call(h http.Handler, r *http.Request, header, value string) int {
	r.Header.Set(header, value)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Code
}

// A copy neither harms its source nor leaves the user's directory.
func FuzzDestination(f *testing.F) {
	for _, seed := range []string{"", "/dav/new", "http://example.com/dav/a/b/c", "//other/dav/x", "/dav/a", "/dav", "/dava", "/dav/%2e%2e/out", "/dav/x/../a/", "/dav/%00", "%"} {
		f.Add(seed)
	}
	db := run(f, nil, nil).db
	source, err := db.Tree().Put("home/a/b/f", strings.NewReader("content"), &stardust.PutOptions{Parents: true})
	if err != nil {
		f.Fatal(err)
	}
	h := webdav.New(db, &webdav.Options{Prefix: "/dav"})
	f.Fuzz(func(t *testing.T, destination string) {
		ctx := grant.With(t.Context(), &grant.Grant{Root: "home", Write: true})
		if call(h, httptest.NewRequestWithContext(ctx, "COPY", "/dav/a/b", nil), "Destination", destination) == http.StatusInternalServerError {
			t.Errorf("%q blames the server", destination)
		}
		if now, err := nodes.Resolve(db.Tree(), "home/a/b/f"); err != nil || now.Revision != source.Revision {
			t.Errorf("%q changed the source: %+v, %v", destination, now, err)
		}
		for record, err := range db.Tree().Children(0) {
			if err != nil || record.Name != "home" {
				t.Errorf("%q made /%s, %v", destination, record.Name, err)
			}
		}
	})
}

// A list satisfies either If-Match or If-None-Match, and matches only by the file's tag or a star.
func FuzzEntityTags(f *testing.F) {
	db := run(f, nil, nil).db
	record, err := db.Tree().Put("f", strings.NewReader("content"), nil)
	if err != nil {
		f.Fatal(err)
	}
	h, tag := webdav.New(db, nil), `"`+record.Digest.String()+`"`
	for _, seed := range []string{tag, `"other" , ` + tag, "*", `"`, ",,"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, list string) {
		if list == "" {
			return
		}
		passes := func(header string) bool { // without a body, it changes nothing
			return call(h, httptest.NewRequest("PROPPATCH", "/f", nil), header, list) != http.StatusPreconditionFailed
		}
		match, none := passes("If-Match"), passes("If-None-Match")
		if match == none || match && !strings.Contains(list, tag) && !strings.Contains(list, "*") {
			t.Errorf("%q passes If-Match: %t, If-None-Match: %t", list, match, none)
		}
	})
}

// Whatever the file holds, a lock is either released or unknown.
func FuzzLocksFile(f *testing.F) {
	const one = `{"token": "lock:a", "root": "/f", "ends": "2999-01-01T00:00:00Z"}`
	for _, seed := range []string{"[" + one + "]", "[" + one + "," + one + "]", `[{"ends": "2999-01-01T00:00:00Z"}]`, "[null]", "[{"} {
		f.Add([]byte(seed))
	}
	db, path := run(f, nil, nil).db, filepath.Join(f.TempDir(), "locks")
	f.Fuzz(func(t *testing.T, text []byte) {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		h := webdav.New(db, &webdav.Options{Locks: path})
		if code := call(h, httptest.NewRequest("UNLOCK", "/f", nil), "Lock-Token", "<lock:a>"); code != http.StatusNoContent && code != http.StatusConflict {
			t.Errorf("UNLOCK: %d", code)
		}
	})
}

// No header If opens a lock without its token.
func FuzzIfHeader(f *testing.F) {
	for _, seed := range []string{"(<lock:a>)", `<http://example.com/f> (Not <a> ["b"]) (<c>)`, "(Not <DAV:no-lock>)", "()", "(<", "<%> ([W/", "<a>"} {
		f.Add(seed)
	}
	db := run(f, nil, nil).db
	h := webdav.New(db, nil)
	if code := call(h, httptest.NewRequest("LOCK", "/f", strings.NewReader(lockBody)), "Depth", "0"); code != http.StatusCreated {
		f.Fatal(code)
	}
	f.Fuzz(func(t *testing.T, header string) {
		switch code := call(h, httptest.NewRequest("DELETE", "/f", nil), "If", header); code {
		case http.StatusBadRequest, http.StatusPreconditionFailed, http.StatusLocked:
		default:
			t.Errorf("%q: %d", header, code)
		}
	})
}

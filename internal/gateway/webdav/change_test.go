package webdav_test

import (
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/gateway/webdav"
	"github.com/stardustdb/stardust/internal/nodes"
)

func (w *world) revision() int64 {
	w.t.Helper()
	now, err := w.db.Snapshot()
	if err != nil {
		w.t.Fatal(err)
	}
	return now.Revision()
}

func TestAChangeCanDependOnTagAndTime(t *testing.T) {
	w := run(t, nil, nil)
	w.want(201, "PUT", "/f", "first", "X-OC-Mtime", "1000000000") // in 2001
	record, err := nodes.Resolve(w.db.Tree(), "f")
	if err != nil {
		t.Fatal(err)
	}
	tag := `["` + record.Digest.String() + `"]`
	w.want(412, "PUT", "/f", "x", "If-Unmodified-Since", "Sat, 01 Jan 2000 00:00:00 GMT")
	w.want(204, "PUT", "/f", "first", "If-Unmodified-Since", "Tue, 01 Jan 2002 00:00:00 GMT")
	w.want(412, "PUT", "/f", "x", "If", "(Not "+tag+")")
	w.want(201, "PUT", "/g", "x", "If", `(["other"]) </f> (`+tag+")")
	w.want(204, "PUT", "/f", "second", "If", "("+tag+")")
	w.want(412, "DELETE", "/f", "", "If", "("+tag+")")
}

func TestOddRequestsGetTheirStatusAndStoreNothing(t *testing.T) {
	w := run(t, &webdav.Options{Prefix: "/dav"}, nil)
	w.want(201, "PUT", "/dav/f", "x")
	before := w.revision()
	for _, c := range []struct {
		status             int
		method, path, body string
		header             []string
	}{
		{404, "MOVE", "/dav/missing", "", to("/dav/g")},
		{409, "MOVE", "/dav/f", "", to("/dav/missing/g")},
		{409, "MOVE", "/dav/f", "", to("/dav/%00")},
		{409, "COPY", "/dav/f", "", to("/dav/../g")},
		{502, "COPY", "/dav/f", "", to("/davg")},
		{400, "MOVE", "/dav/f", "", to("/dav/g", "Overwrite", "no")},
		{400, "MOVE", "/dav/f", "", nil},
		{409, "LOCK", "/dav/missing/g", lockBody, nil},
		{409, "LOCK", "/dav/%ff", lockBody, nil},
		{400, "LOCK", "/dav/g", lockBody, []string{"Timeout", "Second--1"}},
		{400, "LOCK", "/dav/g", lockBody, []string{"Depth", "1"}},
		{400, "LOCK", "/dav/g", "<lockinfo/>", nil},
		{400, "LOCK", "/dav/g", "", nil},
		{501, "LOCK", "/dav/g", strings.ReplaceAll(lockBody, "exclusive", "shared"), nil},
		{400, "UNLOCK", "/dav/f", "", []string{"Lock-Token", "lock:a"}},
		{409, "PUT", "/dav/f/g", "x", nil},
		{409, "PUT", "/dav/%2e%2e/g", "x", nil},
		{409, "PUT", "/dav/%ff", "x", nil},
		{400, "PUT", "/dav/g", "x", []string{"If", "<lock:a>"}},
		{400, "PUT", "/dav/g", "x", []string{"X-OC-Mtime", "NaN"}},
	} {
		w.want(c.status, c.method, c.path, c.body, c.header...)
	}
	if w.revision() != before {
		t.Error("something was stored")
	}
	w.want(201, "MKCOL", "/dav/missing", "")
	w.want(201, "PUT", "/dav/missing/g", "no lock was left")
}

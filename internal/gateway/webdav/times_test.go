package webdav_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
)

// kept returns a file's attributes, and how many versions it has.
func (w *world) kept(path string) (stardust.FileAttributes, int) {
	w.t.Helper()
	record, err := nodes.Resolve(w.db.Tree(), path)
	if err != nil {
		w.t.Fatal(err)
	}
	versions, _ := nodes.History(w.db.Tree(), record.Entity)
	file, _ := nodes.FileAttributes(w.db.Tree(), record.Entity)
	return file, len(versions)
}

func TestASaveWithItsTimeIsOneCommit(t *testing.T) {
	w := run(t, nil, nil)
	if _, err := w.db.Tree().Put("old", strings.NewReader("x"), &stardust.PutOptions{File: &stardust.FileAttributes{HasMode: true, Mode: 0o600}}); err != nil {
		t.Fatal(err)
	}
	w.want(204, "PUT", "/old", "y", "X-OC-Mtime", "20000000000.5")
	w.want(201, "PUT", "/new", "y", "X-OC-Mtime", "20000000000.5")
	w.want(201, "COPY", "/old", "", to("/copy", "X-OC-Mtime", "7")...)
	for path, want := range map[string]struct {
		at       time.Time
		private  bool
		versions int
	}{"old": {time.Unix(2e10, 5e8), true, 2}, "new": {time.Unix(2e10, 5e8), false, 1}, "copy": {time.Unix(7, 0), true, 1}} {
		if file, versions := w.kept(path); !file.ModTime.Equal(want.at) || (file.Mode == 0o600) != want.private || versions != want.versions {
			t.Errorf("%s: %+v in %d versions", path, file, versions)
		}
	}
}

func TestAPropertySetsTheTimeAndFollowsIt(t *testing.T) {
	for _, c := range []struct{ name, space, in2001, in1970 string }{
		{"Win32LastModifiedTime", "urn:schemas-microsoft-com:", "Sun, 09 Sep 2001 01:46:40 GMT", "Thu, 01 Jan 1970 00:00:07 GMT"},
		{"lastmodified", "DAV:", "1000000000", "7"},
	} {
		w := run(t, nil, nil)
		w.want(201, "PUT", "/f", "x")
		set := func(value string) string {
			return w.want(207, "PROPPATCH", "/f", `<propertyupdate xmlns="DAV:"><set><prop><`+c.name+` xmlns="`+c.space+`">`+value+`</`+c.name+`></prop></set></propertyupdate>`)
		}
		if text := set("soon"); !strings.Contains(text, "409 Conflict") {
			t.Errorf("no time: %s", text)
		}
		set(c.in2001)
		if file, versions := w.kept("f"); file.ModTime.Unix() != 1e9 || versions != 2 {
			t.Errorf("%s: %v in %d versions", c.name, file.ModTime, versions)
		}
		w.want(204, "PUT", "/f", "by another client", "X-OC-Mtime", "7")
		if text := w.want(207, "PROPFIND", "/f", ""); !strings.Contains(text, c.name+">"+c.in1970+"<") && !strings.Contains(text, c.space+`">`+c.in1970+"<") {
			t.Errorf("%s is stale: %s", c.name, text)
		}
	}
}

package open

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

func TestLocationsOfObjects(t *testing.T) {
	need.NotOnWindows(t, "its paths have no drive; e2e/platforms has the URLs of Windows")
	dir := kit.PlainDir(t)
	t.Chdir(dir)
	if err := os.MkdirAll("store/"+file.Folder, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll("store/inner/"+file.Folder, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll("plain/deep", 0o777); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ url, name, store, path string }{
		{"s3://bucket/a/b", "", "s3://bucket", "a/b"},
		{"s3://bucket/a%20b%2F?endpoint=http://x:1", "", "s3://bucket?endpoint=http://x:1", "a b/"},
		{"s3://bucket/dir/", "n", "s3://bucket", "dir/n"},
		{"s3://bucket", "n", "s3://bucket", "n"},
		{"s3://bucket/dir", "n", "s3://bucket", "dir"},
		{"s3://bucket//double//x", "", "s3://bucket", "/double//x"},
		{"memory:///a/b", "", "memory:", "a/b"},
		{"file:///none/a", "", "file:///none", "a"},
		{"file:///none/deep/er/a", "", "file:///none", "deep/er/a"},
		{"file:new/a", "", "file://" + dir + "/new", "a"},
		{"./new/deep/er/", "a", "file://" + dir + "/new", "deep/er/a"},
		{"./plain/deep/a", "", "file://" + dir + "/plain/deep", "a"},
		{"file:store/deep/er/a?sync=false", "", "file://" + dir + "/store?sync=false", "deep/er/a"},
		{"./store/inner/a", "", "file://" + dir + "/store/inner", "a"},
		{"./store/inner/", "n", "file://" + dir + "/store/inner", "n"},
		{"./store/deep/", "n", "file://" + dir + "/store", "deep/n"},
		{"./store/../store/x", "", "file://" + dir + "/store", "x"},
		{"./store/.stardust/x", "", "file://" + dir + "/store", ".stardust/x"},
		{"./a%20b?c#d", "", "file://" + dir, "a%20b?c#d"},
		{"file:a%20b%3Fc%23d", "", "file://" + dir, "a b?c#d"},
	} {
		l, err := Locate(c.url, true)
		if err != nil {
			t.Errorf("%s: %v", c.url, err)
			continue
		}
		path, err := l.objectPath(c.name)
		if strings.TrimSuffix(l.store, "//") != c.store || path.String() != c.path || err != nil {
			t.Errorf("%s lies in %q at %q (%v), want %q at %q", c.url, l.store, path, err, c.store, c.path)
		}
	}
}

func TestLocationsThatAreNone(t *testing.T) {
	for _, raw := range []string{"%zz", "s3://bucket", "s3://bucket/", "file:%zz", "s3://b/%00"} {
		l, err := Locate(raw, true)
		if err == nil {
			_, err = l.objectPath("")
		}
		if !ui.IsUsage(err) {
			t.Errorf("%s: %v", raw, err)
		}
	}
}

func TestStoreErrorsNameTheThingOnce(t *testing.T) {
	call := func(op, path string, err error) error {
		return &objectstore.Error{Op: op, Store: "file:///x", Path: path, Err: err}
	}
	missing := fmt.Errorf("%w: %w", objectstore.ErrNotFound, fs.ErrNotExist)
	for _, c := range []struct {
		subject string
		err     error
		want    string
	}{
		{"./x", call("open", "", call("open", "", missing)), "./x: there is no such directory"},
		{"./x/a", call("get", "a", call("get", "a", objectstore.ErrNotFound)), "./x/a: object not found"},
		{"s3://b/a?region=x", call("get", "a", objectstore.ErrNotFound), "s3://b/a?region=x: object not found"},
		{"./x", call("get", "a", objectstore.ErrNotFound), "./x: a: object not found"},
		{"db/x?y", call("get", "db/x?y", objectstore.ErrNotFound), "db/x?y: object not found"},
		{"./x", call("open", "", fmt.Errorf("%w: no bucket", objectstore.ErrInvalidOption)), "./x: no bucket"},
		{"m", call("build", "", &mirror.InvalidConfig{Message: "choose another directory"}), "m: choose another directory"},
		{"a", call("verify", "a", &mirror.Local{Path: "a", Op: "verify", Source: io.ErrUnexpectedEOF}), "a: unexpected EOF"},
		{"m", &mirror.Local{Op: "make the directory", Source: &fs.PathError{Op: "mkdir", Path: "/m", Err: fs.ErrPermission}}, "m: make the directory: /m: permission denied"},
		{"s3://k:secret@b", io.EOF, "s3://k:xxxxx@b: EOF"},
		{"./x", AboutStore("./y", io.EOF), "./y: EOF"},
	} {
		got := AboutStore(c.subject, c.err)
		if got.Error() != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
		if !errors.Is(got, errors.Unwrap(got)) || AboutStore("./z", nil) != nil {
			t.Error("the cause is lost")
		}
	}
}

// Every URL is either split or rejected, and a file's path never escapes its store.
func FuzzLocate(f *testing.F) {
	for _, seed := range []string{"s3://b/a%20b", "file:a/b?sync=0", "./a/../../b", "/", ".", "..", "file:..%2F..", "%zz", "s3:x", "memory:///x", "a\x00b", "./\x00", "file:#", "s3://u:p@b/x"} {
		f.Add(seed, true)
		f.Add(seed, false)
	}
	f.Fuzz(func(t *testing.T, raw string, object bool) {
		l, err := Locate(raw, object)
		if err != nil {
			return
		}
		if strings.HasPrefix(l.store, "file:") && (l.path == ".." || strings.HasPrefix(l.path, "../") || strings.HasPrefix(l.path, "/")) {
			t.Errorf("%q lies at %q of %q", raw, l.path, l.store)
		}
		if path, err := l.objectPath("name"); err == nil && path == "" {
			t.Errorf("%q is an object without a name", raw)
		}
	})
}

package bucketurl

import (
	"os"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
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
		path, err := l.ObjectPath(c.name)
		if strings.TrimSuffix(l.store, "//") != c.store || path.String() != c.path || err != nil {
			t.Errorf("%s lies in %q at %q (%v), want %q at %q", c.url, l.store, path, err, c.store, c.path)
		}
	}
}

func TestLocationsThatAreNone(t *testing.T) {
	for _, raw := range []string{"%zz", "s3://bucket", "s3://bucket/", "file:%zz", "s3://b/%00"} {
		l, err := Locate(raw, true)
		if err == nil {
			_, err = l.ObjectPath("")
		}
		if !IsMistake(err) {
			t.Errorf("%s: %v", raw, err)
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
		if path, err := l.ObjectPath("name"); err == nil && path == "" {
			t.Errorf("%q is an object without a name", raw)
		}
	})
}

package webdav_test

import (
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
)

// A directory is never copied endlessly into itself, nor removed to make way for one of its
// descendants or for a missing source.
func TestACopyOrMoveNeverEatsItsSource(t *testing.T) {
	w := run(t, nil, nil)
	w.want(201, "MKCOL", "/a", "")
	w.want(201, "MKCOL", "/a/b", "")
	w.want(201, "PUT", "/a/b/f", "content")
	for _, test := range []struct{ method, from, to string }{
		{"COPY", "/a", "/a/c"},
		{"COPY", "/a/", "/a/b/c"},
		{"COPY", "/", "/copy"},
		{"COPY", "/a/b", "/a"},
		{"MOVE", "/a/b", "/a"},
		{"MOVE", "/a/b", "/"},
		{"MOVE", "/a", "/a/"},
		{"MOVE", "/a", "//a"},
		{"MOVE", "/a", "/a/b/c"},
		{"MOVE", "/a", "/x/../a"},
	} {
		w.want(403, test.method, test.from, "", "Destination", w.base+test.to)
	}
	if status, _ := w.do("MOVE", "/missing", "", "Destination", w.base+"/a", "Overwrite", "T"); status < 400 {
		t.Errorf("a move of nothing: %d", status)
	}
	if text := w.want(200, "GET", "/a/b/f", ""); text != "content" {
		t.Errorf("the file is %q", text)
	}
	w.want(201, "COPY", "/a", "", "Destination", w.base+"/a/only", "Depth", "0")
	w.want(404, "GET", "/a/only/b", "")
}

// Over a directory, and a directory over a file.
func TestAMoveOrCopyReplacesWhatIsThere(t *testing.T) {
	for _, method := range []string{"COPY", "MOVE"} {
		w := run(t, nil, nil)
		w.want(201, "MKCOL", "/d", "")
		w.want(201, "PUT", "/d/inner", "x")
		w.want(201, "MKCOL", "/e", "")
		w.want(201, "PUT", "/f", "file")
		w.want(204, method, "/f", "", "Destination", w.base+"/e")
		if text := w.want(200, "GET", "/e", ""); text != "file" {
			t.Errorf("%s of a file over a directory: %q", method, text)
		}
		w.want(204, method, "/d", "", "Destination", w.base+"/e")
		w.want(200, "GET", "/e/inner", "")
	}
}

// An overwrite replaces whatever is there at the time, so no request fails because of
// another.
func TestOverwritingMovesSideBySideSucceed(t *testing.T) {
	w := run(t, nil, nil)
	var group sync.WaitGroup
	for _, name := range []string{"/1", "/2", "/3", "/4", "/5", "/6", "/7", "/8"} {
		w.want(201, "PUT", name, name)
		group.Go(func() {
			if status, text := w.do("MOVE", name, "", "Destination", w.base+"/to"); status != 201 && status != 204 {
				t.Errorf("%s: %d %s", name, status, text)
			}
		})
	}
	group.Wait()
	w.want(200, "GET", "/to", "")
}

func TestAPartIsNotTakenForTheWhole(t *testing.T) {
	w := run(t, nil, nil)
	w.want(201, "PUT", "/f", "0123456789")
	w.want(400, "PUT", "/f", "xx", "Content-Range", "bytes 2-3/10")
	if text := w.want(200, "GET", "/f", ""); text != "0123456789" {
		t.Errorf("the file is %q", text)
	}
}

func TestOfCopiesThatMayNotOverwriteOneWins(t *testing.T) {
	w := run(t, nil, nil)
	w.want(201, "PUT", "/f", "x")
	for round := range 10 {
		statuses := make([]int, 4)
		var group sync.WaitGroup
		for i := range statuses {
			group.Go(func() {
				statuses[i], _ = w.do("COPY", "/f", "", "Destination", fmt.Sprint("/", round), "Overwrite", "F")
			})
		}
		group.Wait()
		if slices.Sort(statuses); !slices.Equal(statuses, []int{201, 412, 412, 412}) {
			t.Errorf("%v", statuses)
		}
	}
}

func TestCopiedDirectoriesKeepTheirPermissions(t *testing.T) {
	w := run(t, nil, nil)
	tree := w.db.Tree()
	_, err := tree.Create(
		stardust.NewNode{Name: "a", File: &stardust.FileAttributes{HasMode: true, Mode: 0o750}},
		stardust.NewNode{Name: "inner", Under: 1, File: &stardust.FileAttributes{HasMode: true, Mode: 0o700}})
	if err != nil {
		t.Fatal(err)
	}
	w.want(http.StatusCreated, "COPY", "/a", "", "Destination", w.base+"/b")
	for path, want := range map[string]fs.FileMode{"b": 0o750, "b/inner": 0o700} {
		record, err := nodes.Resolve(tree, path)
		if err != nil {
			t.Fatal(err)
		}
		if kept, err := nodes.FileAttributes(tree, record.Entity); err != nil || kept.Mode != want {
			t.Errorf("%s has mode %v, want %v: %v", path, kept.Mode, want, err)
		}
	}
}

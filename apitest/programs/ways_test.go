package programs

import (
	"fmt"
	"io/fs"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/client"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// request is a write that every way can make: "put PATH", "mkdir PATH", "mv FROM TO", "rm PATH" or "patch PATH".
// A last word "new", "all" or "stale" asks for that option.
type request struct{ verb, path, to, option string }

func parseRequest(line string) request {
	words := strings.Fields(line)
	r := request{verb: words[0], path: words[1], option: words[len(words)-1]}
	if r.verb == "mv" {
		r.to = words[2]
	}
	return r
}

func (r request) patch() (patch *stardust.Document, expected int64) {
	patch, _ = stardust.Parse([]byte(`{"color": "red"}`), stardust.JSON)
	if r.option == "stale" {
		expected = 1
	}
	return patch, expected
}

func (r request) alone(db *stardust.DB) error {
	tree := db.Tree()
	switch r.verb {
	case "put":
		return errorOf(tree.WriteFile(r.path, []byte("new"), &stardust.PutOptions{Parents: true, New: r.option == "new"}))
	case "mkdir":
		return errorOf(tree.Mkdir(r.path, &stardust.MkdirOptions{Parents: true}))
	case "mv":
		return errorOf(tree.Rename(r.path, r.to, &stardust.RenameOptions{New: r.option == "new"}))
	case "rm":
		return tree.Delete(r.path, &stardust.DeleteOptions{Recursive: r.option == "all"})
	}
	node, err := nodes.Resolve(tree, r.path)
	if err != nil {
		return err
	}
	patch, expected := r.patch()
	return errorOf(db.Patch(node.Entity, patch, expected))
}

func (r request) inBatch(db *stardust.DB) error {
	return errorOf(db.Tree().Transact(func(b *stardust.Batch) error {
		_ = b.Require("/d", 0) // so that it has several edits
		switch r.verb {
		case "put":
			return b.WriteFile(r.path, []byte("new"), &stardust.PutOptions{Parents: true, New: r.option == "new"})
		case "mkdir":
			return b.Mkdir(r.path, &stardust.MkdirOptions{Parents: true})
		case "mv":
			return b.Rename(r.path, r.to, &stardust.RenameOptions{New: r.option == "new"})
		case "rm":
			return b.Delete(r.path, &stardust.DeleteOptions{Recursive: r.option == "all"})
		}
		patch, expected := r.patch()
		return b.Patch(r.path, patch, &stardust.PatchOptions{ExpectedRevision: expected})
	}))
}

func (r request) overHTTP(t *testing.T, db *stardust.DB) error {
	server := httptest.NewServer(api.New(db, nil))
	defer server.Close()
	c, err := client.New(server.URL, nil)
	ok(t, err)
	switch r.verb {
	case "put":
		return errorOf(c.Write(t.Context(), r.path, strings.NewReader("new"), &client.WriteOptions{New: r.option == "new"}))
	case "mkdir":
		return errorOf(c.MakeDirectory(t.Context(), r.path))
	case "mv":
		return errorOf(c.Move(t.Context(), r.path, r.to, r.option != "new"))
	case "rm":
		return c.Remove(t.Context(), r.path, r.option == "all")
	}
	patch, expected := r.patch()
	return errorOf(c.Patch(t.Context(), r.path, patch, expected))
}

// describeTree lists each node with its content, and says which have kept a stored time or mode, or have a color.
func describeTree(t *testing.T, tree stardust.Tree) string {
	var lines []string
	for entry, err := range tree.Walk("/") {
		ok(t, err)
		if entry.Path == "" {
			continue
		}
		data, _ := tree.ReadFile(entry.Path)
		info, err := tree.Stat(entry.Path)
		ok(t, err)
		attributes, err := nodes.Attributes(tree, entry.Record.Entity)
		ok(t, err)
		text, _ := attributes.JSON()
		line := entry.Path + "=" + string(data)
		for i, has := range []bool{info.ModTime().Year() == 2001, info.Mode() == 0o600, strings.Contains(string(text), "red")} {
			if has {
				line += []string{",time", ",mode", ",red"}[i]
			}
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, " ")
}

func openGuest(t *testing.T) *stardust.DB {
	need.NotOnWindows(t, "it needs guests")
	path := newPath(t)
	openAt(t, path, &stardust.Options{Shared: true})
	db, _ := openAt(t, path, &stardust.Options{Shared: true})
	return db
}

func openLive(t *testing.T) *stardust.DB {
	options := &stardust.Options{Plugins: stardust.Plugins{Objects: new(stardust.ObjectsPlugin)}}
	live, err := bucketdb.Open(t.Context(), memory.New(nil), newPath(t), &bucketdb.LiveOptions{Database: options})
	ok(t, err)
	t.Cleanup(func() { _ = live.Close() })
	return live.DB
}

func openPlain(t *testing.T) *stardust.DB {
	db, _ := openAt(t, newPath(t), nil)
	return db
}

func TestEveryWayToWriteGivesTheSameResult(t *testing.T) {
	const before = "d= d/g=g e= f=f,time,mode"
	// The result is an error's code, which leaves the tree as it was, or else the tree.
	cases := map[string]string{
		"put n/m":       before + " n= n/m=new",
		"put f":         "d= d/g=g e= f=new,mode",
		"put f new":     stardust.CodeNameTaken,
		"put d":         stardust.CodeIsDirectory,
		"put f/x":       stardust.CodeNotDirectory,
		"mkdir n/m":     before + " n= n/m=",
		"mkdir d":       before,
		"mkdir f":       stardust.CodeOtherKind,
		"mv f e/h":      "d= d/g=g e= e/h=f,time,mode",
		"mv f d/g":      "d= d/g=f,time,mode e=",
		"mv d e":        "e= e/g=g f=f,time,mode",
		"mv f f":        before,
		"mv f d/g new":  stardust.CodeNameTaken,
		"mv f e":        stardust.CodeIsDirectory,
		"mv e f":        stardust.CodeNotDirectory,
		"mv e d":        stardust.CodeNotEmpty,
		"mv d d/x":      "invalid_argument",
		"mv x y":        "not_found",
		"mv f x/y":      "not_found",
		"rm f":          "d= d/g=g e=",
		"rm e":          "d= d/g=g f=f,time,mode",
		"rm d all":      "e= f=f,time,mode",
		"rm d":          stardust.CodeNotEmpty,
		"rm x":          "not_found",
		"rm f/x":        stardust.CodeNotDirectory,
		"patch f":       before + ",red",
		"patch f stale": stardust.CodeStaleRevision,
		"patch x":       "not_found",
	}
	alone := func(r request, _ *testing.T, db *stardust.DB) error { return r.alone(db) }
	inBatch := func(r request, _ *testing.T, db *stardust.DB) error { return r.inBatch(db) }
	for name, way := range map[string]struct {
		open  func(*testing.T) *stardust.DB
		write func(request, *testing.T, *stardust.DB) error
	}{
		"alone": {openPlain, alone}, "in a batch": {openPlain, inBatch}, "over HTTP": {openPlain, request.overHTTP},
		"from a guest": {openGuest, alone}, "in a guest's batch": {openGuest, inBatch}, "in a bucket": {openLive, alone},
	} {
		t.Run(name, func(t *testing.T) {
			db := way.open(t)
			for line, want := range cases {
				plantTree(t, db.Tree())
				err := way.write(parseRequest(line), t, db)
				got := describeTree(t, db.Tree())
				if err != nil && got == before {
					got = codeOf(err)
				}
				if got != want {
					t.Errorf("%s: %s, %v; want %s", line, got, err, want)
				}
			}
		})
	}
}

// plantTree replaces the tree with the one that each case begins with.
func plantTree(t *testing.T, tree stardust.Tree) {
	ok(t, errorOf(tree.DeleteAll([]string{"d", "e", "f", "n"}, &stardust.DeleteOptions{Recursive: true, IfExists: true})))
	write(t, tree, "d/g", "g")
	ok(t, errorOf(tree.Mkdir("e", nil)))
	kept := &stardust.FileAttributes{Mode: 0o600, HasMode: true, ModTime: time.Date(2001, 6, 1, 0, 0, 0, 0, time.UTC)}
	ok(t, errorOf(tree.WriteFile("f", []byte("f"), &stardust.PutOptions{File: kept})))
}

func TestNewContentHasANewTimeWhicheverCallWrote(t *testing.T) {
	db := openPlain(t)
	tree := db.Tree()
	for name, update := range map[string]func(entity int64, d stardust.Digest) error{
		"Update":       func(entity int64, d stardust.Digest) error { return errorOf(tree.Update(entity, d, 0)) },
		"PutPublished": func(_ int64, d stardust.Digest) error { return errorOf(tree.PutPublished("f", d, nil)) },
		"Patch": func(entity int64, d stardust.Digest) error {
			patch, _ := stardust.Parse(fmt.Appendf(nil, `{"stardust/object/digest" {#sha256 %s}}`, d), stardust.DUST)
			return errorOf(db.Patch(entity, patch, 0))
		},
	} {
		plantTree(t, tree)
		f, _ := nodes.Resolve(tree, "f")
		g, _ := nodes.Resolve(tree, "d/g")
		ok(t, update(f.Entity, g.Digest))
		got := describeTree(t, tree)
		if got != "d= d/g=g e= f=g,mode" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestASwapOfDirectoriesKeepsTheTimesOfTheirFiles(t *testing.T) {
	now := time.Date(2001, 6, 1, 0, 0, 0, 0, time.UTC)
	_, tree := openAt(t, newPath(t), &stardust.Options{Now: func() time.Time { return now }})
	write(t, tree, "a/f", "1")
	write(t, tree, "b/f", "2")
	now = now.AddDate(1, 0, 0)
	ok(t, errorOf(tree.Transact(func(b *stardust.Batch) error {
		_, _ = b.Rename("a", "t", nil), b.Rename("b", "a", nil) // the commit returns their errors
		return b.Rename("t", "b", nil)
	})))
	for _, name := range []string{"a/f", "b/f"} {
		info, err := fs.Stat(tree.FS(), name)
		if err != nil || info.ModTime().Year() != 2001 {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
}

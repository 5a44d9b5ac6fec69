package api_test

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/nodes"
)

func connect(t *testing.T, base string) *pageClient {
	t.Helper()
	c, err := newClient(base, nil)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A directory with thousands of entries is removed in one commit, so no one sees a partial
// removal and it can be undone in one step.
func TestARecursiveRemovalIsOneCommit(t *testing.T) {
	db := openDB(t)
	nodes := []stardust.NewNode{{Name: "top"}}
	for i := range 4000 {
		nodes = append(nodes, stardust.NewNode{Name: fmt.Sprintf("%04d", i), Under: 1 + i/500*500})
	}
	made, err := db.Tree().Create(nodes...)
	if err != nil {
		t.Fatal(err)
	}
	if err := connect(t, serve(t, api.New(db, nil), nil)).Remove(t.Context(), "top", true); err != nil {
		t.Fatal(err)
	}
	commits := 0
	for _, err := range db.Tree().Commits(made[0].Revision + 1) {
		if err != nil {
			t.Fatal(err)
		}
		commits++
	}
	if commits != 1 {
		t.Errorf("%d commits", commits)
	}
}

// A folder dropped into a browser arrives as concurrent requests for files and empty
// directories, each of which creates its parent directories.
func TestDirectoriesAreMadeBesideEachOther(t *testing.T) {
	c := connect(t, serve(t, api.New(openDB(t), nil), nil))
	for i := range 50 {
		var all sync.WaitGroup
		for j := range 4 {
			all.Go(func() {
				if _, err := c.MakeDirectory(t.Context(), fmt.Sprintf("folder %d/inner/%d", i, j)); err != nil {
					t.Error(err)
				}
			})
			all.Go(func() {
				if _, err := c.Write(t.Context(), fmt.Sprintf("folder %d/inner/file %d", i, j), strings.NewReader("x"), nil); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	}
}

// A copy from a revision preserves links, permissions and times, however large it is.
func TestACopyIsAsItWas(t *testing.T) {
	db := openDB(t)
	tree := db.Tree()
	when := time.Date(2001, 2, 3, 4, 5, 6, 0, time.UTC)
	kept := &stardust.FileAttributes{HasMode: true, Mode: 0o640, ModTime: when}
	link, err := tree.Put("all/deep/link", strings.NewReader("target"), &stardust.PutOptions{Parents: true, File: &stardust.FileAttributes{Symlink: true}})
	if err != nil {
		t.Fatal(err)
	}
	made, err := tree.Put("all/a", strings.NewReader("first"), &stardust.PutOptions{File: kept})
	if err != nil {
		t.Fatal(err)
	}
	created := []stardust.NewNode{{Name: "many", Parent: link.Parent}}
	for i := range stardust.MaxNodes - 1 {
		created = append(created, stardust.NewNode{Name: fmt.Sprintf("%04d", i), Under: 1 + i/1000*1000})
	}
	if _, err := tree.Create(created...); err != nil {
		t.Fatal(err)
	}
	if _, err := tree.Put("all/a", strings.NewReader("second"), &stardust.PutOptions{File: &stardust.FileAttributes{HasMode: true, Mode: 0o600}}); err != nil {
		t.Fatal(err)
	}
	c := connect(t, serve(t, api.New(db, nil), nil))
	if _, err := c.Copy(t.Context(), "all/a", made.Revision, "all/a", true); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Copy(t.Context(), "all", 0, "copy", false); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"all/a", "copy/a"} {
		record, err := nodes.Resolve(tree, path)
		if err != nil || record.Digest != made.Digest {
			t.Fatalf("%s: %+v, %v", path, record, err)
		}
		if got, err := nodes.FileAttributes(tree, record.Entity); err != nil || got.Mode != 0o640 || !got.ModTime.Equal(when) {
			t.Errorf("%s: %+v, %v", path, got, err)
		}
	}
	record, err := nodes.Resolve(tree, "copy/deep/link")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := nodes.FileAttributes(tree, record.Entity); err != nil || !got.Symlink {
		t.Errorf("the link: %+v, %v", got, err)
	}
	var all [2][]string
	for i, top := range []string{"all", "copy"} {
		directory, err := nodes.Resolve(tree, top)
		if err != nil {
			t.Fatal(err)
		}
		for entry, err := range nodes.Walk(tree, directory.Entity) {
			if err != nil {
				t.Fatal(err)
			}
			all[i] = append(all[i], entry.Path)
		}
	}
	if !slices.Equal(all[0], all[1]) {
		t.Errorf("%d nodes became %d", len(all[0]), len(all[1]))
	}
}

// With an outline any page of a large directory is one request.
func TestAnOutlineLeadsToEveryPage(t *testing.T) {
	db := openDB(t)
	nodes := []stardust.NewNode{{Name: "many"}}
	for i := range 2500 {
		nodes = append(nodes, stardust.NewNode{Name: fmt.Sprintf("n%05d", i), Under: 1})
	}
	made, err := db.Tree().Create(nodes...)
	if err != nil {
		t.Fatal(err)
	}
	h := api.New(db, nil)
	c := connect(t, serve(t, h, nil))
	outline, err := c.Outline(t.Context(), "many", 0)
	if err != nil || outline.Count != 2500 || !slices.Equal(outline.After, []string{"n00999", "n01999"}) || outline.Revision != made[0].Revision {
		t.Fatalf("%+v, %v", outline, err)
	}
	// An outline belongs to one revision; later changes appear in another.
	if _, err := c.Write(t.Context(), "many/a", strings.NewReader("12345"), nil); err != nil {
		t.Fatal(err)
	}
	if now, err := c.Outline(t.Context(), "many", 0); err != nil || now.Count != 2501 || now.Bytes != 5 || now.After[0] != "n00998" {
		t.Errorf("after a write: %+v, %v", now, err)
	}
	if then, err := c.Outline(t.Context(), "many", outline.Revision); err != nil || then.Count != 2500 {
		t.Errorf("as it was: %+v, %v", then, err)
	}
	if _, err := c.Outline(t.Context(), "many/a", 0); err == nil {
		t.Error("a file has an outline")
	}
	bounded := connect(t, serve(t, h, &grant.Grant{Root: "many", At: outline.Revision}))
	if then, err := bounded.Outline(t.Context(), "", 0); err != nil || then.Count != 2500 {
		t.Errorf("of a link: %+v, %v", then, err)
	}
	if _, err := bounded.Outline(t.Context(), "", 1); err == nil {
		t.Error("a link shows another revision")
	}
}

func TestAnArchiveOfSomeHasThemAlone(t *testing.T) {
	db := openDB(t)
	base := serve(t, api.New(db, nil), nil)
	c := connect(t, base)
	for _, path := range []string{"d/one", "d/two", "d/sub/x", "d/sub/deep/y"} {
		if _, err := c.Write(t.Context(), path, strings.NewReader(path), nil); err != nil {
			t.Fatal(err)
		}
	}
	resp, text := tus(t, http.MethodGet, base+"/v1/files/d?format=zip&only=one&only=sub", nil, nil)
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s", resp.Status, text)
	}
	z, err := zip.NewReader(bytes.NewReader([]byte(text)), int64(len(text)))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range z.File {
		names = append(names, f.Name)
		if strings.HasSuffix(f.Name, "/") {
			continue
		}
		r, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); err != nil || string(got) != "d/"+f.Name {
			t.Errorf("%s: %q, %v", f.Name, got, err)
		}
	}
	slices.Sort(names)
	if !slices.Equal(names, []string{"one", "sub/", "sub/deep/", "sub/deep/y", "sub/x"}) {
		t.Errorf("it has %q", names)
	}
	if resp, text := tus(t, http.MethodGet, base+"/v1/files/d?format=zip&only=missing", nil, nil); resp.StatusCode != http.StatusNotFound {
		t.Errorf("what is not there: %s %s", resp.Status, text)
	}
}

// Forgotten data is no longer part of the history, and the rest adds up.
func TestGrowthIsToldAfterForgetting(t *testing.T) {
	db := openDB(t)
	c := connect(t, serve(t, api.New(db, nil), nil))
	for _, file := range []struct{ path, content string }{{"a", "1"}, {"b", "22"}, {"a", "333"}, {"b", "4444"}, {"c", "55555"}} {
		if _, err := c.Write(t.Context(), file.path, strings.NewReader(file.content), nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Remove(t.Context(), "a", false); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 2}); err != nil {
		t.Fatal(err)
	}
	points, complete, err := c.Growth(t.Context())
	if err != nil || !complete || len(points) == 0 {
		t.Fatalf("%+v, %v, %v", points, complete, err)
	}
	if last := points[len(points)-1]; last.Files != 2 || last.Bytes != 9 || last.Written != 12 {
		t.Errorf("at last %+v", last)
	}
}

func TestSeveralObeyTheGrant(t *testing.T) {
	db := openDB(t)
	c := connect(t, serve(t, api.New(db, nil), nil))
	for _, path := range []string{"in/one", "out/two"} {
		if _, err := c.Write(t.Context(), path, strings.NewReader(path), nil); err != nil {
			t.Fatal(err)
		}
	}
	h := api.New(db, &api.Options{Uploads: filepath.Join(t.TempDir(), "uploads")})
	reader := connect(t, serve(t, h, &grant.Grant{Root: "in"}))
	if err := reader.RemoveAll(t.Context(), "one"); err == nil {
		t.Error("who may only read removes")
	}
	if err := reader.MoveInto(t.Context(), "", "one"); err == nil {
		t.Error("who may only read moves")
	}
	if _, _, err := reader.Growth(t.Context()); err == nil {
		t.Error("who is bounded sees the growth of all")
	}
	writer := connect(t, serve(t, h, &grant.Grant{Root: "in", Write: true}))
	for _, path := range []string{"out/two", "../out/two", "/", ""} {
		if err := writer.RemoveAll(t.Context(), path); err == nil {
			t.Errorf("%q: removed", path)
		}
	}
	if found, _, err := writer.Largest(t.Context(), "", 9); err != nil || len(found) != 1 || found[0].Path != "/one" {
		t.Errorf("largest: %+v, %v", found, err)
	}
	if err := writer.RemoveAll(t.Context(), "one"); err != nil {
		t.Error(err)
	}
	if _, err := nodes.Resolve(db.Tree(), "out/two"); err != nil {
		t.Error(err)
	}
}

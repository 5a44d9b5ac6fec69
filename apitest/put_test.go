package apitest

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// TestPutStoresAndNamesAFileInOneCommit creates a file and its parent directories,
// gives it new content, and then the same content again.
func TestPutStoresAndNamesAFileInOneCommit(t *testing.T) {
	db := openFast(t, withObjects())
	tree := db.Tree()
	made, err := tree.Put("/a/b/c.txt", strings.NewReader("one"), &stardust.PutOptions{Parents: true})
	if err != nil || made.Entity != 3 || made.Revision != 4 || made.Size != 3 || made.Digest != digestOf([]byte("one")) {
		t.Fatalf("made: %+v, %v", made, err)
	}
	changed, err := tree.Put("a/b//c.txt", strings.NewReader("two!"), &stardust.PutOptions{ExpectedRevision: made.Revision})
	if err != nil || changed.Entity != 3 || changed.Revision != 5 || changed.Size != 4 {
		t.Fatalf("changed: %+v, %v", changed, err)
	}
	same, err := tree.Put("a/b/c.txt", strings.NewReader("two!"), nil)
	if err != nil || same != changed {
		t.Fatalf("the same again: %+v, %v", same, err)
	}
	if got, err := tree.Get(3); err != nil || got != changed {
		t.Errorf("the record is %+v, %v", got, err)
	}
	if text, err := fs.ReadFile(tree.FS(), "a/b/c.txt"); err != nil || string(text) != "two!" {
		t.Errorf("%q, %v", text, err)
	}
}

// TestARefusedPutLeavesNothing checks that a failed Put names nothing, publishes
// nothing and allocates no id, and that a user-supplied name is treated only as a name.
func TestPartsThatExceedTheLargestFileAreRefusedUnread(t *testing.T) {
	tree := open(t).Tree()
	part, err := tree.Publish(bytes.NewReader(make([]byte, 128<<20)))
	if err != nil {
		t.Fatal(err)
	}
	_, err = tree.PutJoined("huge", slices.Repeat([]stardust.Digest{part.Digest}, 1<<17+1), nil)
	if e, _ := errors.AsType[*stardust.Error](err); e == nil || e.Code != stardust.CodeTooLarge {
		t.Errorf("16 TiB and 128 MiB: %v", err)
	}
}

func TestARefusedPutLeavesNothing(t *testing.T) {
	need.Also32Bit(t)
	db := openFast(t, withObjects())
	tree := db.Tree()
	odd := `a parent 1 {name "x"}`
	file, err := tree.Put(odd, strings.NewReader("x"), nil)
	if err != nil || file.Name != odd || file.Parent != 0 {
		t.Fatalf("%+v, %v", file, err)
	}
	if _, err := tree.Create(stardust.NewNode{Name: "dir"}); err != nil {
		t.Fatal(err)
	}
	before, err := db.Info()
	if err != nil {
		t.Fatal(err)
	}
	broken := errors.New("broken pipe")
	for what, c := range map[string]struct {
		path    string
		from    io.Reader
		options stardust.PutOptions
		want    error
	}{
		"a missing parent":     {"no/file", nil, stardust.PutOptions{}, stardust.StatusNotFound},
		"through a file":       {odd + "/file", nil, stardust.PutOptions{Parents: true}, stardust.StatusInvalidArgument},
		"a directory":          {"dir", nil, stardust.PutOptions{}, stardust.StatusInvalidArgument},
		"a slash at the end":   {"new/", nil, stardust.PutOptions{Parents: true}, stardust.StatusInvalidArgument},
		"the root":             {"/", nil, stardust.PutOptions{}, stardust.StatusInvalidArgument},
		"dot dot":              {"../x", nil, stardust.PutOptions{Parents: true}, stardust.StatusInvalidArgument},
		"there already":        {odd, nil, stardust.PutOptions{New: true}, fs.ErrExist},
		"a stale revision":     {odd, nil, stardust.PutOptions{ExpectedRevision: file.Revision + 1}, stardust.StatusConflict},
		"a revision of no one": {"new", nil, stardust.PutOptions{ExpectedRevision: 1}, stardust.StatusNotFound},
		"a negative revision":  {odd, nil, stardust.PutOptions{ExpectedRevision: -1}, stardust.StatusInvalidArgument},
		"a broken reader":      {"new", io.MultiReader(strings.NewReader("half"), iotest.ErrReader(broken)), stardust.PutOptions{}, broken},
	} {
		// Only a non-nil reader may be read.
		if _, err := tree.Put(c.path, c.from, &c.options); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", what, err, c.want)
		}
	}
	after, err := db.Info()
	if err != nil || after.LastRevision != before.LastRevision || after.Payloads != before.Payloads || after.Chunks != before.Chunks {
		t.Errorf("%+v, %v, was %+v", after, err, before)
	}
	if next, err := tree.Put("next", strings.NewReader(""), nil); err != nil || next.Entity != before.LastRevision+1 {
		t.Errorf("a refused put took an id: %+v, %v", next, err)
	}
}

// TestBothFormsOfAnOperationAgree compares the documents of Objects with the
// values of Tree.
func TestBothFormsOfAnOperationAgree(t *testing.T) {
	f := newFixture(t)
	tree, o := f.db.Tree(), f.db.Objects()
	record := must(tree.Get(f.file))
	var decoded stardust.Record
	if err := must(o.Get(f.file)).Decode(&decoded); err != nil || decoded != record {
		t.Errorf("get: %+v, %+v, %v", decoded, record, err)
	}
	if got := must(tree.Lookup(record.Parent, record.Name)); got != record {
		t.Errorf("lookup: %+v, want %+v", got, record)
	}
	var entities []int64
	if err := must(o.Files(f.digest.String())).Decode(&entities); err != nil {
		t.Fatal(err)
	}
	if got := must(tree.Files(f.digest)); len(got) == 0 || len(got) != len(entities) || got[0] != entities[0] {
		t.Errorf("files: %v, want %v", got, entities)
	}
	var manifest stardust.Manifest
	if err := must(o.Manifest(f.digest.String())).Decode(&manifest); err != nil {
		t.Fatal(err)
	}
	if got := must(tree.Manifest(f.digest)); got.Digest != manifest.Digest || got.Size != manifest.Size || len(got.Chunks) != len(manifest.Chunks) {
		t.Errorf("manifest: %+v, want %+v", got, manifest)
	}
	updated := must(tree.Update(f.file, f.other, record.Revision))
	if updated.Digest != f.other || updated.Revision <= record.Revision {
		t.Errorf("update: %+v", updated)
	}
	if _, err := tree.Update(f.file, f.digest, record.Revision); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("a stale update: %v", err)
	}
	made := must(tree.Create(stardust.NewNode{Name: "x"}, stardust.NewNode{Name: "y", Under: 1, Digest: &f.digest}))
	if made[1].Parent != made[0].Entity || made[1].Kind != stardust.KindFile {
		t.Errorf("create: %+v", made)
	}
	for _, nodes := range [][]stardust.NewNode{
		{},
		{{Name: "a/b"}},
		{{Name: ""}},
		{{Name: "z", Under: 1}},
		{{Name: "z", Under: -1}},
		{{Name: "z", Parent: -1}},
		{{Name: "z", Digest: &f.digest}, {Name: "in", Under: 1}},
		{{Name: "z"}, {Name: "in", Under: 1, Parent: f.empty}},
	} {
		if _, err := tree.Create(nodes...); !errors.Is(err, stardust.StatusInvalidArgument) {
			t.Errorf("create %+v: %v", nodes, err)
		}
	}
	moved := must(tree.Move(made[1].Entity, 0, "y", made[1].Revision, false))
	if err := tree.Remove(moved.Entity, moved.Revision); err != nil {
		t.Errorf("remove: %v", err)
	}
}

// TestMakeDirectoriesMakesWhatIsMissing checks that missing directories are created in
// one commit, even with racing callers, and that a path through a file is refused.
func TestMakeDirectoriesMakesWhatIsMissing(t *testing.T) {
	db := openFast(t, withObjects())
	tree := db.Tree()
	root, made, err := nodes.MakeDirectories(tree, "/")
	if err != nil || made || root.Entity != 0 || root.Kind != stardust.KindDirectory {
		t.Errorf("the root: %+v, %v, %v", root, made, err)
	}
	var callers sync.WaitGroup
	var first atomic.Int32
	for range 8 {
		callers.Go(func() {
			last, made, err := nodes.MakeDirectories(tree, "/a/b//c")
			if err != nil || last.Entity != 3 || last.Revision != 4 || last.Name != "c" {
				t.Errorf("%+v, %v", last, err)
			}
			if made {
				first.Add(1)
			}
		})
	}
	callers.Wait()
	if first.Load() != 1 {
		t.Errorf("%d callers made it", first.Load())
	}
	if _, err := tree.Put("a/file", strings.NewReader("x"), nil); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]error{"a/file": fs.ErrExist, "a/file/b": fs.ErrExist, "a/../b": stardust.StatusInvalidArgument, strings.Repeat("d/", stardust.MaxNodes+1): stardust.StatusInvalidArgument} {
		if _, _, err := nodes.MakeDirectories(tree, path); !errors.Is(err, want) {
			t.Errorf("%.20q: %v", path, err)
		}
	}
}

func TestNewContentKeepsPermissionsButIsNoLinkAndHasNoOldTime(t *testing.T) {
	tree := openInRole(t, filepath.Join(t.TempDir(), "db"), withObjects()).Tree()
	for name, old := range map[string]stardust.FileAttributes{
		"link": {Symlink: true},
		"file": {HasMode: true, Mode: 0o600, ModTime: time.Unix(1, 0)},
	} {
		_, first := tree.Put(name, strings.NewReader("old"), &stardust.PutOptions{File: &old})
		record, second := tree.Put(name, strings.NewReader("new"), nil)
		now, err := nodes.FileAttributes(tree, record.Entity)
		if err := errors.Join(first, second, err); err != nil || now.Symlink || !now.ModTime.IsZero() || now.Mode != old.Mode {
			t.Errorf("%s: %+v, %v", name, now, err)
		}
	}
}

func TestPutGivesAttributesInTheSameCommit(t *testing.T) {
	db := openFast(t, withObjects())
	tree := db.Tree()
	with := func(text string) *stardust.PutOptions {
		d, err := stardust.Parse([]byte(text), stardust.JSON)
		if err != nil {
			t.Fatal(err)
		}
		return &stardust.PutOptions{Attributes: d}
	}
	made, err := tree.Put("a", strings.NewReader("one"), with(`{"x":{"old":1},"y":2}`))
	if err != nil || made.Revision != 2 {
		t.Fatalf("%+v, %v", made, err)
	}
	changed, err := tree.PutPublished("a", made.Digest, with(`{"x":{"new":1},"y":null}`))
	if err != nil || changed.Revision != 3 || changed.Size != 3 {
		t.Fatalf("%+v, %v", changed, err)
	}
	same, err := tree.Put("a", strings.NewReader("one"), with(`{"x":{"new":1},"y":null}`))
	if err != nil || same != changed {
		t.Fatalf("the same again: %+v, %v", same, err)
	}
	for revision, want := range map[int64]string{made.Revision: `"x":{"old":1},"y":2`, changed.Revision: `"x":{"new":1}}`} {
		snapshot, err := db.AsOf(revision)
		if err != nil {
			t.Fatal(err)
		}
		d, err := nodes.Attributes(snapshot.Tree(), made.Entity)
		if err != nil {
			t.Fatal(err)
		}
		if text, _ := d.JSON(); !strings.Contains(string(text), want) {
			t.Errorf("at %d: %s, want %s", revision, text, want)
		}
	}
	for _, wrong := range []string{`{"stardust/object/name":"b"}`, `{"stardust/object/digest":"00"}`, `[]`, `{"":1}`} {
		if _, err := tree.Put("b", strings.NewReader("x"), with(wrong)); !errors.Is(err, stardust.StatusInvalidArgument) {
			t.Errorf("%s: %v", wrong, err)
		}
	}
	if _, err := nodes.Resolve(tree, "b"); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("a refused put left %v", err)
	}
	if _, err := tree.PutPublished("b", stardust.Digest{1}, nil); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("a payload that is not there: %v", err)
	}
}

// An upload that the caller wrote becomes a file in one commit, under Put's conditions.
func TestPutUploadNamesInOneCommit(t *testing.T) {
	db := open(t)
	tree := db.Tree()
	begin := func(content string) *stardust.Upload {
		t.Helper()
		upload, err := tree.Upload()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = upload.Close() })
		if _, err := upload.Write([]byte(content)); err != nil {
			t.Fatal(err)
		}
		return upload
	}
	first := begin("first")
	record, err := tree.PutUpload("a/b", first, &stardust.PutOptions{Parents: true})
	if err != nil || record.Size != 5 || record.Name != "b" {
		t.Fatalf("%+v, %v", record, err)
	}
	if _, err := first.Write([]byte("more")); err == nil {
		t.Error("a finished upload takes more")
	}
	if _, err := tree.PutUpload("a/b", begin("second"), &stardust.PutOptions{New: true}); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("over what is there: %v", err)
	}
	if _, err := tree.PutUpload("a/b", nil, nil); !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("no upload: %v", err)
	}
	other := open(t)
	if _, err := other.Tree().PutUpload("x", begin("y"), nil); !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("another database's upload: %v", err)
	}
	for path, status := range map[string]stardust.Status{"a": stardust.StatusInvalidArgument, "a/b/c": stardust.StatusInvalidArgument, "missing/x": stardust.StatusNotFound} {
		if err := tree.CheckPut(path, nil); !errors.Is(err, status) {
			t.Errorf("check of %s: %v", path, err)
		}
	}
	if err := tree.CheckPut("a/b", &stardust.PutOptions{ExpectedRevision: record.Revision}); err != nil {
		t.Errorf("check of what may be: %v", err)
	}
	if _, err := tree.Put("a/b", strings.NewReader("third"), nil); err != nil {
		t.Error(err)
	}
}

func TestAnUploadTellsItsDigestBeforeItIsPublished(t *testing.T) {
	db := open(t)
	for seed, tree := range []stardust.Tree{db.Tree(), db.Tree().Waiting()} {
		for _, size := range []int{seed, 100, 64<<10 + 1, 1 << 20, 9 << 20} {
			content := noise.Bytes(uint64(seed), size)
			upload, err := tree.Upload()
			kit.Must(t, err)
			_, err = upload.Write(content)
			kit.Must(t, err)
			for range 2 {
				digest, err := (*core.Stream)(upload).Digest()
				if err != nil || digest != digestOf(content) {
					t.Errorf("%d bytes: digest %v, %v", size, digest, err)
				}
			}
			_, err = download(db, digestOf(content))
			if !errors.Is(err, stardust.StatusNotFound) {
				t.Errorf("%d bytes: read before they were published: %v", size, err)
			}
			n, err := upload.ReadFrom(strings.NewReader("more"))
			if n != 0 || !errors.Is(err, stardust.StatusClosed) {
				t.Errorf("%d bytes: %d more were written, %v", size, n, err)
			}
			record, err := tree.PutUpload("file", upload, nil)
			kit.Must(t, errors.Join(err, upload.Close()))
			stored, err := download(db, record.Digest)
			if err != nil || !bytes.Equal(stored, content) {
				t.Errorf("%d bytes: read %d, %v", size, len(stored), err)
			}
		}
	}
}

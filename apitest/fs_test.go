package apitest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestFSPassesTheStandardSuite(t *testing.T) {
	db := open(t)
	from := fstest.MapFS{
		"a.txt":            {Data: []byte("hello")},
		"empty":            {Data: nil},
		"dir/b.bin":        {Data: noise.Bytes(1, 9<<10)}, // the suite reads byte by byte
		"dir/deeper/c.txt": {Data: []byte("see")},
		"dir/ü ñ":          {Data: []byte("unicode")},
	}
	report, err := db.Tree().Import(context.Background(), from, "/", nil)
	if err != nil || report.Failed != 0 || report.Created != 5 {
		t.Fatalf("import: %+v, %v", report, err)
	}
	if err := fstest.TestFS(db.Tree().FS(), "a.txt", "empty", "dir/b.bin", "dir/deeper/c.txt", "dir/ü ñ"); err != nil {
		t.Error(err)
	}
	snapshot, err := db.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	if err := fstest.TestFS(snapshot.Tree().FS(), "a.txt", "dir/deeper/c.txt"); err != nil {
		t.Error("of a snapshot: ", err)
	}
}

func TestHTTPServesRangesOfTheFS(t *testing.T) {
	db := open(t)
	data := noise.Bytes(2, 5<<20)
	_, err := db.Tree().Import(context.Background(), fstest.MapFS{"big": {Data: data}}, "/", nil)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.FileServer(http.FS(db.Tree().FS())))
	defer server.Close()
	request, err := http.NewRequest(http.MethodGet, server.URL+"/big", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Range", "bytes=4000000-4000099")
	response, err := server.Client().Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusPartialContent || !bytes.Equal(got, data[4000000:4000100]) {
		t.Errorf("status %d, %d bytes, %v", response.StatusCode, len(got), err)
	}
}

func TestImportTakesUpWhereItStopped(t *testing.T) {
	db := open(t)
	from := fstest.MapFS{"d/a": {Data: []byte("one")}, "d/b": {Data: []byte("two")}, "c": {Data: []byte("three")}}
	first, err := db.Tree().Import(context.Background(), from, "/", nil)
	if err != nil || first.Created != 3 || first.Directories != 1 {
		t.Fatalf("%+v, %v", first, err)
	}
	before, err := db.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	from["d/b"] = &fstest.MapFile{Data: []byte("changed")}
	from["e"] = &fstest.MapFile{Data: []byte("one")}
	second, err := db.Tree().Import(context.Background(), from, "/", nil)
	if err != nil || second.Created != 1 || second.Updated != 1 || second.Unchanged != 2 {
		t.Fatalf("%+v, %v", second, err)
	}
	a, err := nodes.Resolve(db.Tree(), "d/a")
	if err != nil || a.Revision > before.Revision() {
		t.Errorf("an unchanged file has a new revision: %+v, %v", a, err)
	}
}

func TestImportReportsWhatItCannotTakeAndGoesOn(t *testing.T) {
	need.Ask(t, need.Symlinks, need.RawNames)
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	write("good", "good")
	write("not\xffutf8", "bad name")
	if err := os.Symlink("good", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	db := open(t)
	// A file system that cannot read links.
	report, err := toItsEnd(db.Tree().Import(context.Background(), struct{ fs.FS }{os.DirFS(dir)}, "/", nil))
	if err != nil {
		t.Fatal(err)
	}
	if report.Created != 1 || report.Failed != 1 || report.Skipped != 1 || len(report.Problems) != 2 {
		t.Errorf("%+v", report)
	}
	if _, err := nodes.Resolve(db.Tree(), "link"); err == nil {
		t.Error("a symbolic link was imported")
	}
}

// writable returns the files with directories that can be written. Those that MapFS makes up cannot.
func writable(files fstest.MapFS, directories ...string) fstest.MapFS {
	all := maps.Clone(files)
	for _, name := range directories {
		all[name] = &fstest.MapFile{Mode: fs.ModeDir | 0o755}
	}
	return all
}

func TestExportWritesTheTreeAndResumes(t *testing.T) {
	db := open(t)
	from := fstest.MapFS{
		"d/a":     {Data: []byte("one")},
		"d/e/b":   {Data: noise.Bytes(3, 2<<20)},
		"empty":   {Data: nil},
		"d/other": {Data: []byte("x")},
	}
	if _, err := db.Tree().Import(context.Background(), writable(from, "d", "d/e"), "/", nil); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "new", "target")
	report, err := db.Tree().Export(context.Background(), "/", dir, nil)
	if err != nil || report.Created != 4 || report.Failed != 0 {
		t.Fatalf("%+v, %v", report, err)
	}
	for name, file := range from {
		got, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil || !bytes.Equal(got, file.Data) {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "d/a"), []byte("mine"), 0o666); err != nil {
		t.Fatal(err)
	}
	again, err := toItsEnd(db.Tree().Export(context.Background(), "/", dir, nil))
	if err != nil || again.Unchanged != 3 || again.Failed != 1 {
		t.Errorf("a changed file was overwritten, or others not left alone: %+v, %v", again, err)
	}
	replaced, err := db.Tree().Export(context.Background(), "/", dir, &stardust.ExportOptions{Replace: true})
	if err != nil || replaced.Updated != 1 {
		t.Errorf("%+v, %v", replaced, err)
	}
}

func TestExportNeverLeavesItsDirectory(t *testing.T) {
	need.Ask(t, need.Symlinks)
	db := open(t)
	from := fstest.MapFS{"d/a": {Data: []byte("payload")}, "f": {Data: []byte("payload")}}
	if _, err := db.Tree().Import(context.Background(), writable(from, "d"), "/", nil); err != nil {
		t.Fatal(err)
	}
	outside, dir := t.TempDir(), t.TempDir()
	if err := os.Symlink(outside, filepath.Join(dir, "d")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(outside, "victim"), []byte("safe"), 0o666); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(outside, "victim"), filepath.Join(dir, "f")); err != nil {
		t.Fatal(err)
	}
	safe := func(report *stardust.TransferReport, err error, failed, created, updated int64) {
		t.Helper()
		if err != nil || report.Failed != failed || report.Created != created || report.Updated != updated {
			t.Errorf("%+v, %v", report, err)
		}
		if victim, err := os.ReadFile(filepath.Join(outside, "victim")); err != nil || string(victim) != "safe" {
			t.Errorf("a file outside was changed: %q, %v", victim, err)
		}
		if _, err := os.Lstat(filepath.Join(outside, "a")); err == nil {
			t.Error("a file was written through a symbolic link")
		}
	}
	report, err := toItsEnd(db.Tree().Export(context.Background(), "/", dir, nil))
	safe(report, err, 3, 0, 0)
	// The link to a file is replaced, that to a directory only with Delete; their targets remain.
	report, err = toItsEnd(db.Tree().Export(context.Background(), "/", dir, &stardust.ExportOptions{Replace: true}))
	safe(report, err, 2, 0, 1)
	report, err = db.Tree().Export(context.Background(), "/", dir, &stardust.ExportOptions{Delete: true})
	safe(report, err, 0, 1, 0)
}

func TestTenThousandLevelsOfDirectories(t *testing.T) {
	need.NoRace(t)
	need.NotUnderWine(t, "it runs out of descriptors, which all its processes share")
	db := open(t)
	parent := int64(0)
	for made := 0; made < 10_000; {
		text := []byte("[")
		for i := range 1000 {
			if i == 0 {
				text = append(text, "{name d parent "...)
				text = append(text, []byte(itoa(parent))...)
				text = append(text, '}')
				continue
			}
			text = append(text, " {name d under "...)
			text = append(text, []byte(itoa(int64(i)))...)
			text = append(text, '}')
		}
		records := create(t, db, string(append(text, ']')))
		parent = records[len(records)-1].Entity
		made += len(records)
	}
	names, err := db.Tree().Path(parent)
	if err != nil || len(names) != 10_000 {
		t.Fatalf("%d names, %v", len(names), err)
	}
	steps := 0
	for _, err := range db.Tree().Walk("/") {
		if err != nil {
			t.Fatal(err)
		}
		steps++
	}
	if steps != 10_001 {
		t.Errorf("walked %d steps", steps)
	}
	dir := t.TempDir()
	report, err := db.Tree().Export(context.Background(), "/", dir, nil)
	if err != nil || report.Directories != 10_000 {
		t.Errorf("export: %+v, %v", report, err)
	}
	removeDeep(t, dir)
	if err := db.Objects().Remove(parent, 0); err != nil {
		t.Error(err)
	}
	if _, err := db.Objects().Move(1, parent-1, "x", 0, false); statusOf(err) != stardust.StatusInvalidArgument {
		t.Errorf("a move into the depth of itself: %v", err)
	}
}

func TestFSFilesHaveNoWriteMethods(t *testing.T) {
	db := open(t)
	put(t, db, "a", []byte("x"))
	f, err := db.Tree().FS().Open("a")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, name := range []string{"Write", "ReadFrom", "Finish"} {
		if _, has := reflect.TypeOf(f).MethodByName(name); has {
			t.Errorf("%T has the method %s", f, name)
		}
	}
}

// offline is a file system whose file "cloud/offline" cannot be fetched.
type offline struct{ fstest.MapFS }

func (o offline) Open(name string) (fs.File, error) {
	if name == "cloud/offline" {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
	}
	return o.MapFS.Open(name)
}

// Go calls the files and folders of OneDrive irregular.
func TestFilesOfACloudAreReadOrCountedAsFailed(t *testing.T) {
	db, tree, err := stardust.OpenTree(filepath.Join(t.TempDir(), "db"), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	report, err := toItsEnd(tree.Import(t.Context(), offline{fstest.MapFS{
		"cloud":         {Mode: fs.ModeDir | fs.ModeIrregular | 0o755},
		"cloud/letter":  {Mode: fs.ModeIrregular | 0o644, Data: []byte("text")},
		"cloud/offline": {Mode: fs.ModeIrregular | 0o644, Data: []byte("far away")},
	}}, "/", nil))
	if err != nil || report.Failed != 1 || report.Skipped != 0 {
		t.Errorf("%+v, %v", report, err)
	}
	text, err := tree.ReadFile("cloud/letter")
	if string(text) != "text" {
		t.Errorf("it reads as %q, %v", text, err)
	}
}

// TestOddPathsOfTheFS opens paths that are invalid for io/fs or do not exist.
func TestOSIsNotExistRecognizesAMissingFileOfTheFS(t *testing.T) {
	tree := open(t).Tree()
	if _, err := tree.WriteFile("d/f", nil, &stardust.PutOptions{Parents: true}); err != nil {
		t.Fatal(err)
	}
	sub, _ := fs.Sub(tree.FS(), "d")
	for _, files := range []fs.FS{tree.FS(), sub} {
		for _, name := range []string{"missing", "missing/x", "d/missing", "d/f/x", "f/x"} {
			_, errOpen := files.Open(name)
			_, errStat := fs.Stat(files, name)
			_, errRead := fs.ReadFile(files, name)
			_, errList := fs.ReadDir(files, name)
			for _, err := range []error{errOpen, errStat, errRead, errList} {
				if !os.IsNotExist(err) {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
	}
	if _, err := fs.ReadFile(tree.FS(), "d"); err == nil || os.IsNotExist(err) {
		t.Errorf("reading a directory: %v", err)
	}
}

func TestOddPathsOfTheFS(t *testing.T) {
	db := open(t)
	digest := upload(t, db, []byte("f"))
	create(t, db, fmt.Sprintf(`[{name d} {name f under 1 digest {#sha256 "%v"}} {name "a\\b"} {name "é"}]`, digest))
	tree := db.Tree().FS()
	for path, want := range map[string]error{
		"": fs.ErrInvalid, "/": fs.ErrInvalid, "/d": fs.ErrInvalid, "d/": fs.ErrInvalid, "./d": fs.ErrInvalid,
		"d/../d": fs.ErrInvalid, "d//f": fs.ErrInvalid, "..": fs.ErrInvalid, "\xff": fs.ErrInvalid,
		"D": fs.ErrNotExist, "d/f/x": fs.ErrNotExist, "e\u0301": fs.ErrNotExist, "a/b": fs.ErrNotExist,
		"a\x00": fs.ErrNotExist, strings.Repeat("n", 5000): fs.ErrNotExist,
		".": nil, "d": nil, "d/f": nil, `a\b`: nil, "é": nil,
	} {
		f, err := tree.Open(path)
		if !errors.Is(err, want) {
			t.Errorf("%.20q: %v, want %v", path, err, want)
		}
		var bad *fs.PathError
		if err != nil && !errors.As(err, &bad) {
			t.Errorf("%.20q: %T", path, err)
		}
		if err == nil {
			f.Close()
		}
	}
}

// TestExportReportsNamesThatTheTargetRefuses exports ordinary names along with ones
// that are valid in the tree but too long for most file systems.
func TestExportReportsNamesThatTheTargetRefuses(t *testing.T) {
	db := open(t)
	digest := upload(t, db, []byte("f"))
	long := strings.Repeat("x", 1000)
	create(t, db, fmt.Sprintf(`[{name %[1]s digest {#sha256 "%[2]v"}} {name %[1]sd} {name f under 2 digest {#sha256 "%[2]v"}}
		{name good digest {#sha256 "%[2]v"}} {name "back\\slash" digest {#sha256 "%[2]v"}}]`, long, digest))
	dir := t.TempDir()
	report, err := toItsEnd(db.Tree().Export(t.Context(), "/", dir, nil))
	refused := int64(3)
	if system.Windows { // and the name with a backslash
		refused++
	}
	if err != nil || report.Created != 5-refused || report.Failed != refused || report.Files != 4 {
		t.Errorf("%+v, %v", report, err)
	}
	if data, err := os.ReadFile(filepath.Join(dir, "good")); err != nil || string(data) != "f" {
		t.Errorf("%q, %v", data, err)
	}
	target := filepath.Join(dir, "missing")
	if _, err := db.Tree().Export(t.Context(), "/missing", target, nil); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("an entity that does not exist: %v", err)
	}
	if _, err := os.Lstat(target); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory was made all the same: %v", err)
	}
}

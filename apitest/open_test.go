package apitest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// atRest returns the path of a closed database with a file in it.
func atRest(t *testing.T, path string) string {
	t.Helper()
	db, err := stardust.Open(path, withObjects())
	if err != nil {
		t.Fatal(err)
	}
	digest := upload(t, db, []byte("one"))
	create(t, db, `[{name f digest {#sha256 "`+digest.String()+`"}}]`)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	return path
}

// wantFile checks that the database at path has the file created by atRest.
func wantFile(t *testing.T, path string, options *stardust.Options) {
	t.Helper()
	db, err := stardust.Open(path, options)
	if err != nil {
		t.Errorf("open %q: %v", path, err)
		return
	}
	defer db.Close()
	r, err := db.Tree().Lookup(0, "f")
	if err != nil {
		t.Errorf("%q: %v", path, err)
		return
	}
	if got, err := download(db, r.Digest); err != nil || string(got) != "one" {
		t.Errorf("%q: %q, %v", path, got, err)
	}
}

// listing returns the names in a directory.
func listing(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return strings.Join(names, " ")
}

// newer makes both superblocks say that a later version wrote them.
func newer(file []byte) []byte {
	file = bytes.Clone(file)
	for slot := range 2 {
		p := file[slot*4096 : (slot+1)*4096]
		binary.LittleEndian.PutUint32(p[16:], 99)
		binary.LittleEndian.PutUint32(p[4092:], crc32.Checksum(p[:4092], crc32.MakeTable(crc32.Castagnoli)))
	}
	return file
}

func TestFilesThatAreNotOursAreRefusedAndStayAsTheyAre(t *testing.T) {
	need.Also32Bit(t)
	dir := t.TempDir()
	good, err := os.ReadFile(atRest(t, filepath.Join(dir, "good")))
	if err != nil {
		t.Fatal(err)
	}
	headless := bytes.Clone(good)
	clear(headless[:8192])
	for _, c := range []struct {
		what   string
		file   []byte
		status stardust.Status
		code   string
	}{
		{"empty", nil, stardust.StatusInvalidArgument, stardust.CodeNotDatabase},
		{"one byte", []byte{0x89}, stardust.StatusInvalidArgument, stardust.CodeNotDatabase},
		{"text", []byte("#!/bin/sh\necho hello\n"), stardust.StatusInvalidArgument, stardust.CodeNotDatabase},
		{"another program's", append([]byte("SQLite format 3\x00"), make([]byte, 20000)...), stardust.StatusInvalidArgument, stardust.CodeNotDatabase},
		{"zeros", make([]byte, len(good)), stardust.StatusInvalidArgument, stardust.CodeNotDatabase},
		{"without its superblocks", headless, stardust.StatusInvalidArgument, stardust.CodeNotDatabase},
		{"a newer format", newer(good), stardust.StatusInvalidArgument, stardust.CodeNewerFormat},
		{"cut in the superblock", good[:5000], stardust.StatusEvaluationFailed, ""},
		{"cut in the first superblock", good[:100], stardust.StatusEvaluationFailed, ""},
		{"cut in the tables", good[:100_000], stardust.StatusEvaluationFailed, ""},
		{"cut in the last chunk", good[:len(good)-1], stardust.StatusEvaluationFailed, ""},
	} {
		sub := t.TempDir()
		path := filepath.Join(sub, "file")
		if err := os.WriteFile(path, c.file, 0o666); err != nil {
			t.Fatal(err)
		}
		for _, readOnly := range []bool{false, true} {
			options := withObjects()
			options.ReadOnly = readOnly
			_, err := stardust.Open(path, options)
			wantStatus(t, c.what, err, c.status, c.code)
			if err != nil && !strings.Contains(err.Error(), path) {
				t.Errorf("%s: %v does not name the file", c.what, err)
			}
		}
		if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, c.file) {
			t.Errorf("%s: the file was changed, %v", c.what, err)
		}
		if names := listing(t, sub); names != "file" {
			t.Errorf("%s: beside it lie %s", c.what, names)
		}
	}
}

func TestASecondWriterIsToldWhoHasTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db := openAt(t, path, withObjects())
	for _, timeout := range []time.Duration{0, 30 * time.Millisecond} {
		options := withObjects()
		options.LockTimeout = timeout
		_, err := stardust.Open(path, options)
		wantStatus(t, "second open", err, stardust.StatusConflict, stardust.CodeInUse)
		if err != nil && !strings.Contains(err.Error(), "process "+itoa(int64(os.Getpid()))) {
			t.Errorf("%v does not name the holder", err)
		}
	}
	// A caller that waits long enough succeeds.
	options := withObjects()
	options.LockTimeout = time.Minute
	opened := make(chan error)
	go func() {
		second, err := stardust.Open(path, options)
		if err == nil {
			err = second.Close()
		}
		opened <- err
	}()
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-opened; err != nil {
		t.Errorf("after the first closed: %v", err)
	}
}

func TestAFileThatMustExistIsNotMade(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "db")
	for _, options := range []*stardust.Options{{MustExist: true}, {ReadOnly: true}} {
		_, err := stardust.Open(path, options)
		wantStatus(t, "missing", err, stardust.StatusNotFound, "")
	}
	_, err := stardust.Open(filepath.Join(dir, "no", "such", "dir"), nil)
	wantStatus(t, "missing directory", err, stardust.StatusNotFound, "")
	_, err = stardust.Open(dir, nil)
	wantStatus(t, "a directory", err, stardust.StatusInvalidArgument, stardust.CodeNotDatabase)
	_, err = stardust.Open("", nil)
	wantStatus(t, "no path", err, stardust.StatusInvalidArgument, "")
	_, err = stardust.Open(path, &stardust.Options{MemoryBudget: -1})
	wantStatus(t, "negative budget", err, stardust.StatusInvalidArgument, "")
	_, err = stardust.Open(path, &stardust.Options{LockTimeout: -1})
	wantStatus(t, "negative timeout", err, stardust.StatusInvalidArgument, "")
	if names := listing(t, dir); names != "" {
		t.Errorf("something was made: %s", names)
	}
}

// TestReadOnlyPlacesOpenReadOnly runs as a user without write permission, since root
// can always write.
func TestReadOnlyPlacesOpenReadOnly(t *testing.T) {
	need.Ask(t, need.Ordinary)
	readOnly := withObjects()
	readOnly.ReadOnly = true
	for _, what := range []string{"file", "directory"} {
		dir := t.TempDir()
		path := atRest(t, filepath.Join(dir, "db"))
		forbidden, mode, back := path, os.FileMode(0o444), os.FileMode(0o666)
		if what == "directory" {
			forbidden, mode, back = dir, 0o555, 0o777
		}
		if err := os.Chmod(forbidden, mode); err != nil {
			t.Fatal(err)
		}
		_, err := stardust.Open(path, withObjects())
		wantStatus(t, what, err, stardust.StatusUnavailable, stardust.CodeReadOnly)
		if names := listing(t, dir); names != "db" {
			t.Errorf("%s: after a refused open, beside the file lie %s", what, names)
		}
		wantFile(t, path, readOnly)
		if err := os.Chmod(forbidden, back); err != nil {
			t.Fatal(err)
		}
		// No lock stays behind, and the next writer tidies up.
		wantFile(t, path, withObjects())
		if names := listing(t, dir); names != "db" {
			t.Errorf("%s: beside the file lie %s", what, names)
		}
	}
}

func TestReadOnlyDatabasesRefuseEveryWrite(t *testing.T) {
	path := atRest(t, filepath.Join(t.TempDir(), "db"))
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	options := withObjects()
	options.ReadOnly = true
	db := openAt(t, path, options)
	f := &fixture{t: t, db: db, objects: db.Objects(), file: 1}
	f.digest = digestOf([]byte("one"))
	for name, call := range map[string]func() error{
		"create": func() error { return f.create(`[{name x}]`) },
		"update": func() error { return f.update(1, f.digest.String()) },
		"move":   func() error { return document(f.objects.Move(1, 0, "x", 0, false)) },
		"remove": func() error { return f.objects.Remove(1, 0) },
		"upload": func() error { return stream(f.objects.Upload()) },
		"patch":  func() error { return document(db.Patch(1, parse(t, `{a 1}`), 0)) },
		"hold":   func() error { _, err := db.HoldWrites(t.Context()); return err },
	} {
		wantStatus(t, name, call(), stardust.StatusUnavailable, stardust.CodeReadOnly)
	}
	wantClean(t, db)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(before, after) {
		t.Errorf("reading changed the file, %v", err)
	}
}

// TestTimesThatARecordCannotHoldStayNear uses clocks that are far off.
func TestTimesThatARecordCannotHoldStayNear(t *testing.T) {
	path := filepath.Join(need.FastDir(t), "db")
	options := withObjects()
	years := []int{3000, 1, -200, 9999}
	commits := 0
	options.Now = func() time.Time { return time.Date(years[commits], 1, 1, 0, 0, 0, 0, time.UTC) }
	db := openAt(t, path, options)
	for i := range years {
		commits = i
		create(t, db, `[{name n`+itoa(int64(i))+`}]`)
	}
	want := []int{2262, 1677, 1677, 2262}
	i := 0
	for transaction, err := range db.Tree().Commits(0) {
		if err != nil || transaction.Time.Year() != want[i] {
			t.Errorf("the clock says %d, the record %v, %v", years[i], transaction.Time, err)
		}
		i++
	}
}

// TestNothingDependsOnTheClock sets the clock back by years between commits.
func TestNothingDependsOnTheClock(t *testing.T) {
	path := filepath.Join(need.FastDir(t), "db")
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	options := withObjects()
	options.Now = func() time.Time {
		now = now.AddDate(-7, 0, 0) // passes 1970, too
		return now
	}
	for i := range 12 {
		db, err := stardust.Open(path, options)
		if err != nil {
			t.Fatal(err)
		}
		if r := create(t, db, `[{name n`+itoa(int64(i))+`}]`)[0]; r.Revision != int64(2*i+2) {
			t.Errorf("commit %d has revision %d", i, r.Revision)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
	db := openAt(t, path, options)
	n := int64(0)
	var last time.Time
	for transaction, err := range db.Tree().Commits(0) {
		n += 2
		if err != nil || transaction.ID != n || n > 2 && !transaction.Time.Before(last) {
			t.Errorf("%+v, %v", transaction, err)
		}
		last = transaction.Time
	}
	if snapshot, err := db.AsOf(6); err != nil {
		t.Error(err)
	} else if nodes, err := countNodes(stardust.Objects(snapshot.Tree())); err != nil || nodes != 4 {
		t.Errorf("as of revision 6: %d nodes, %v", nodes, err)
	}
	wantClean(t, db)
}

func TestAtRestThereIsOneFileThatMayBeMoved(t *testing.T) {
	dir := t.TempDir()
	path := atRest(t, filepath.Join(dir, "db"))
	if names := listing(t, dir); names != "db" {
		t.Errorf("beside the file at rest: %s", names)
	}
	moved := filepath.Join(t.TempDir(), "moved")
	if err := os.Rename(path, moved); err != nil {
		t.Fatal(err)
	}
	wantFile(t, moved, withObjects())
}

func TestOddPathsAndLinks(t *testing.T) {
	need.NotOnWindows(t, "it refuses most of these names")
	dir := t.TempDir()
	for _, name := range []string{"a b", "what?", "100%25", "a#b", "a&mode=ro", "déjà vu", "日本", "quote'\"", "new\nline", "file:x", strings.Repeat("n", 251)} {
		sub := filepath.Join(dir, name+".d")
		if err := os.Mkdir(sub, 0o777); err != nil {
			t.Fatal(err)
		}
		path := atRest(t, filepath.Join(sub, name))
		wantFile(t, path, withObjects())
		if names := listing(t, sub); names != name {
			t.Errorf("%q: in its directory lie %q", name, names)
		}
	}
	target := atRest(t, filepath.Join(dir, "target"))
	link := filepath.Join(dir, "link")
	need.Ask(t, need.Symlinks)
	if err := os.Symlink("target", link); err != nil {
		t.Fatal(err)
	}
	wantFile(t, link, withObjects())
	first := openAt(t, link, withObjects())
	_, err := stardust.Open(target, withObjects())
	wantStatus(t, "the file that a link leads to", err, stardust.StatusConflict, stardust.CodeInUse)
	first.Close()
	if info, err := os.Lstat(link); err != nil || info.Mode()&os.ModeSymlink == 0 {
		t.Errorf("the link was replaced: %v, %v", info, err)
	}
	if err := os.Symlink("nowhere", filepath.Join(dir, "dangling")); err != nil {
		t.Fatal(err)
	}
	_, err = stardust.Open(filepath.Join(dir, "dangling"), withObjects())
	wantStatus(t, "a link to nothing", err, stardust.StatusNotFound, "")
}

// TestOpenErrorsNameThePathOnce checks that an error names the file once, not three times.
func TestOpenErrorsNameThePathOnce(t *testing.T) {
	dir := need.FastDir(t)
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, []byte("not a database"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{filepath.Join(dir, "missing"), filepath.Join(file, "x"), file, dir} {
		for _, o := range []*stardust.Options{{ReadOnly: true}, {MustExist: true}} {
			_, err := stardust.Open(path, o)
			if err == nil || strings.Count(err.Error(), path) != 1 {
				t.Errorf("%s: %v", path, err)
			}
		}
	}
}

// Locks belong to a descriptor, so a second DB on the file stands for another process.
func TestAnOpenFileKeepsItsContentInAnotherProcess(t *testing.T) {
	for name, size := range map[string]int{"one chunk": 3000, "many chunks": 5 << 20} {
		t.Run(name, func(t *testing.T) {
			must := func(_ any, err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			path := filepath.Join(t.TempDir(), "db")
			writer := openAt(t, path, withObjects())
			content := noise.Bytes(1, size)
			old := put(t, writer, "file", content)
			readOnly := withObjects()
			readOnly.ReadOnly = true
			file, err := openAt(t, path, readOnly).Tree().Open(old.Digest)
			must(nil, err)

			// The second version shares chunks with the open one, which so go in two steps.
			for _, next := range [][]byte{content[:size/2], noise.Bytes(2, size), noise.Bytes(3, size)} {
				put(t, writer, "file", next)
				must(writer.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
				report, err := writer.Compact(t.Context(), nil)
				if err != nil || !report.Unerased {
					t.Fatalf("a compaction beside the reader: %+v, %v", report, err)
				}
				must(nil, writer.Close())
				writer = openAt(t, path, withObjects())
			}
			got, err := io.ReadAll(file)
			if err != nil || !bytes.Equal(got, content) {
				t.Fatalf("read %d bytes of %d: %v", len(got), size, err)
			}

			must(nil, file.Close())
			report, err := writer.Compact(t.Context(), nil)
			if err != nil || report.Unerased {
				t.Fatalf("a compaction after the reader: %+v, %v", report, err)
			}
			clean(t, writer)
			image, err := os.ReadFile(path)
			must(nil, err)
			if bytes.Contains(image, content[size-64:]) || bytes.Contains(image, old.Digest[:]) {
				t.Error("the file still has the content or its digest")
			}
		})
	}
}

// Writes to a file that was moved, removed or replaced would be lost, so they are
// refused until the file is back.
func TestAFileThatIsNotAtItsPathTakesNoWrites(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows keeps open files where they are")
	}
	path := filepath.Join(t.TempDir(), "db")
	db := openAt(t, path, withObjects())
	create(t, db, "[{name before}]")
	refused := func(what string) {
		t.Helper()
		_, err := tryCreate(t, db, "[{name lost}]")
		if statusOf(err) != stardust.StatusIO || !errors.Is(err, container.ErrMoved) || !strings.Contains(err.Error(), "put it back at") {
			t.Errorf("%s: a write: %v", what, err)
		}
	}
	if err := os.Rename(path, path+".moved"); err != nil {
		t.Fatal(err)
	}
	refused("moved")
	// A read may need a new connection. Its error must not say that the name is missing.
	if _, err := db.Tree().Lookup(0, "before"); err != nil && (!errors.Is(err, container.ErrMoved) || errors.Is(err, os.ErrNotExist)) {
		t.Errorf("moved: a read: %v", err)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	refused("replaced")
	if err := os.Rename(path+".moved", path); err != nil {
		t.Fatal(err)
	}
	create(t, db, "[{name after}]")
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db = openAt(t, path, withObjects())
	for name, want := range map[string]stardust.Status{"before": 0, "after": 0, "lost": stardust.StatusNotFound} {
		if _, err := db.Tree().Lookup(0, name); statusOf(err) != want {
			t.Errorf("%s, in the end: %v", name, err)
		}
	}
}

// TestAReaderSeesEveryLaterCommit has a read-only database open while another
// writes, through checkpoints and growth of the file.
func TestAReaderSeesEveryLaterCommit(t *testing.T) {
	path := filepath.Join(need.FastDir(t), "db")
	db := openAt(t, path, withObjects())
	create(t, db, `[{name first}]`)
	options := withObjects()
	options.ReadOnly = true
	reader := openAt(t, path, options)
	for i := range 40 {
		data := noise.Bytes(uint64(i), 1<<20)
		digest := upload(t, db, data)
		record := create(t, db, fmt.Sprintf(`[{name n%d digest {#sha256 "%v"}}]`, i, digest))[0]
		got, err := reader.Tree().Lookup(0, record.Name)
		if err != nil || got != record {
			t.Fatalf("%+v, %v", got, err)
		}
		if read, err := download(reader, digest); err != nil || !bytes.Equal(read, data) {
			t.Fatalf("payload %d: %v", i, err)
		}
		before, err := reader.AsOf(record.Revision - 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stardust.Objects(before.Tree()).Get(record.Entity); !errors.Is(err, stardust.StatusNotFound) {
			t.Fatalf("before it was made: %v", err)
		}
	}
}

// TestLockTimeoutIsHowLongOpenWaits opens a file that is already open elsewhere: Open
// waits for the timeout and not much longer.
func TestLockTimeoutIsHowLongOpenWaits(t *testing.T) {
	path := filepath.Join(need.FastDir(t), "db")
	openAt(t, path, withObjects())
	options := withObjects()
	options.LockTimeout = 100 * time.Millisecond
	start := time.Now()
	if _, err := stardust.Open(path, options); codeOf(err) != stardust.CodeInUse {
		t.Errorf("%v", err)
	}
	if waited := time.Since(start); waited < options.LockTimeout || waited > 10*time.Second {
		t.Errorf("waited %v", waited)
	}
}

func TestAnImportWithoutInodesRemovesWhatIsGone(t *testing.T) {
	tree := open(t).Tree()
	from := fstest.MapFS{"kept": {}, "gone": {}}
	options := &stardust.ImportOptions{Delete: true, IndexDir: t.TempDir(), Source: "source"}
	for removed := range int64(2) {
		report, err := tree.Import(t.Context(), from, "/", options)
		if err != nil || report.Removed != removed {
			t.Errorf("%+v, %v; want %d removed", report, err, removed)
		}
		delete(from, "gone")
	}
}

func TestAReaderSeesEachCommitOfWritersThatComeAndGo(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	writer := openAt(t, path, withObjects())
	options := withObjects()
	options.ReadOnly = true
	reader := openAt(t, path, options)
	for i := range 6 {
		_, err := writer.Tree().WriteFile("file", []byte{byte(i)}, nil)
		if i%2 == 1 {
			err = errors.Join(err, writer.Close())
			writer = openAt(t, path, withObjects())
		}
		for range 2 { // the second read is from the cache
			got, failed := reader.Tree().ReadFile("file")
			if err != nil || !bytes.Equal(got, []byte{byte(i)}) {
				t.Fatalf("commit %d: %v, %v, %v", i, got, err, failed)
			}
		}
	}
}

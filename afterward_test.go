package stardust

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/btree"
	"github.com/stardustdb/stardust/internal/chunk"
	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/need"
	"github.com/stardustdb/stardust/internal/noise"
)

// In these tests something goes wrong once, and the user carries on.

// user is somebody whose every step must succeed.
type user struct {
	*testing.T
	*DB
	path string
}

func newUser(t *testing.T, hook container.Hook) *user {
	u := &user{T: t, path: filepath.Join(need.FastDir(t), "db")}
	u.open(hook)
	t.Cleanup(func() { _ = u.Close() })
	return u
}

func (u *user) must(_ any, err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

func (u *user) open(hook container.Hook) {
	u.Helper()
	db, err := Open(u.path, &Options{Plugins: Plugins{Objects: &ObjectsPlugin{}}, hook: hook})
	u.must(nil, err)
	u.DB = db
}

func (u *user) put(name string, data []byte) {
	u.Helper()
	u.must(u.Tree().Put(name, bytes.NewReader(data), nil))
}

func (u *user) read(path string) []byte {
	u.Helper()
	data, err := os.ReadFile(path)
	u.must(nil, err)
	return data
}

// atRest closes the database and returns its bytes.
func (u *user) atRest() []byte {
	u.Helper()
	u.must(nil, u.Close())
	return u.read(u.path)
}

// salvageReport returns the files that salvage finds in these bytes, except for orphans.
func (u *user) salvageReport(file []byte, clonable bool) (map[string]Digest, *SalvageReport) {
	u.Helper()
	saved := user{T: u.T, path: filepath.Join(need.FastDir(u.T), "saved")}
	u.must(nil, os.WriteFile(u.path, file, 0o600))
	report, err := Salvage(u.Context(), u.path, saved.path, nil)
	u.must(nil, err)
	saved.open(nil)
	defer saved.Close()
	u.must(nil, checkClean(saved.DB))
	if clonable {
		u.must(nil, saved.replayLog())
	}
	files := treeOf(u.T, saved.DB)
	maps.DeleteFunc(files, func(path string, d Digest) bool { return strings.HasSuffix(path, d.String()) })
	return files, report
}

func (u *user) salvage(file []byte) map[string]Digest {
	u.Helper()
	files, _ := u.salvageReport(file, false)
	return files
}

// pagesEnd returns where the pages in use end, in a file that has them in one extent.
func pagesEnd(file []byte) int64 {
	pages, _ := btree.Header(file[firstPage:])
	return firstPage + pages*container.PageSize
}

const firstPage int64 = 3 * container.PageSize

// Before they think of salvage, people go on using a damaged file. Whichever page is hit,
// and whether their work fails or not, it must not cost them any content.
func TestWorkOnADamagedCatalogDestroysNoContent(t *testing.T) {
	need.NoRace(t)
	a := newArchive(t, 150)
	work := map[string]func(*DB){
		"put":     func(db *DB) { _, _ = db.Tree().Put("/new", bytes.NewReader(noise.Bytes(0, 5000)), nil) },
		"compact": func(db *DB) { _, _ = db.Compact(t.Context(), nil) },
		"forget and compact": func(db *DB) {
			_, _ = db.Forget(t.Context(), &ForgetOptions{KeepLast: 1, Unnamed: true})
			_, _ = db.Compact(t.Context(), nil)
		},
	}
	path := filepath.Join(need.FastDir(t), "db")
	for page := firstPage; page < pagesEnd(a.file); page += container.PageSize {
		for name, do := range work {
			damaged := bytes.Clone(a.file)
			damaged[page+2000] ^= 1
			if err := os.WriteFile(path, damaged, 0o600); err != nil {
				t.Fatal(err)
			}
			if db, err := Open(path, &Options{Plugins: Plugins{Objects: &ObjectsPlugin{}}}); err == nil {
				do(db)
				_ = db.Close()
			}
			after, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for file, d := range a.files {
				for _, s := range a.spans[d] {
					if s.End() > int64(len(after)) || !bytes.Equal(after[s.Offset:s.End()], a.file[s.Offset:s.End()]) {
						t.Fatalf("with the page at %d damaged, %s destroyed the content of %s", page, name, file)
					}
				}
			}
		}
	}
}

// A disk that loses a write leaves an older page, whose checksum is right.
func TestALostPageWriteCostsNoContent(t *testing.T) {
	for _, size := range []int{5000, 5 << 20} { // one chunk, and several
		u := newUser(t, nil)
		u.put("x", []byte("x"))
		before := u.atRest()
		u.open(nil)
		u.put("y", noise.Bytes(1, size))
		want, file := treeOf(t, u.DB), u.atRest()
		const chunks = 4 * container.PageSize // the table's only page
		copy(file[chunks:], before[chunks:][:container.PageSize])
		u.must(nil, os.WriteFile(u.path, file, 0o600))
		u.open(nil)
		_, put := u.Tree().Put("z", strings.NewReader("z"), nil)
		if backup := u.Backup(t.Context(), u.path+".backup", nil); !errors.Is(put, StatusEvaluationFailed) || !errors.Is(backup, StatusEvaluationFailed) {
			t.Errorf("put: %v; backup: %v", put, backup)
		}
		if got := u.salvage(u.atRest()); !maps.Equal(got, want) {
			t.Errorf("salvage finds %v", got)
		}
	}
}

// Pages that are free, or beyond the end after a compaction, once had rows that are no longer true.
func TestSalvageBringsBackNothingThatWasForgotten(t *testing.T) {
	need.NoRace(t)
	u := newUser(t, nil)
	for round := range 6 {
		source := fstest.MapFS{}
		for i := range 150 {
			file := &fstest.MapFile{Data: fmt.Append(nil, i)}
			source[fmt.Sprint("k", i)], source[fmt.Sprint("f", round, "-", i)] = file, file
		}
		u.must(u.Tree().Import(t.Context(), source, 0, &ImportOptions{Delete: true}))
	}
	unforgotten := u.atRest()
	u.open(nil)
	u.must(u.Forget(t.Context(), &ForgetOptions{KeepLast: 1}))
	want, forgotten := treeOf(t, u.DB), u.atRest()
	u.open(nil)
	u.must(u.Compact(t.Context(), nil))
	extent, compacted := u.engine.Container.Reserved()[1], u.atRest()
	earlier := bytes.Clone(compacted) // as earlier versions left it
	end := pagesEnd(earlier)
	copy(earlier[end:extent.End()], unforgotten[end:])
	forgotten[extent.Offset] ^= 1 // the first page says which are in use
	compacted[extent.Offset] ^= 1
	for name, file := range map[string][]byte{"forgotten": forgotten, "compacted": compacted, "earlier": earlier} {
		if got := u.salvage(file); !maps.Equal(got, want) {
			t.Errorf("%s: %d files are not the %d that it had", name, len(got), len(want))
		}
	}
}

func TestSalvageUsesTheLogThoughTheSecondNoteIsLost(t *testing.T) {
	u := newUser(t, nil)
	u.put("f", []byte("in the log"))
	want, file, log := treeOf(t, u.DB), u.read(u.path), u.read(u.path+"-wal")
	u.atRest()
	u.must(nil, os.WriteFile(u.path+"-wal", log, 0o600))
	file[bytes.LastIndex(file, []byte("SDnote"))] ^= 1
	if got := u.salvage(file); !maps.Equal(got, want) {
		t.Errorf("salvage finds %v", got)
	}
}

func TestATrailerThatMovedDespiteAnErrorOverwritesNothing(t *testing.T) {
	u := newUser(t, nil)
	u.atRest()
	var slots atomic.Int32
	u.open(func(op container.Op, do func() error) error {
		if !op.WAL && op.Kind == container.OpWrite && op.Offset < 2*container.PageSize && slots.Add(1) == 2 {
			return syscall.EIO // the copy of the new superblock
		}
		return do()
	})
	for i := uint64(0); slots.Load() < 2; i++ { // until the tables grow
		u.must(u.Tree().Put(fmt.Sprintf("%x", noise.Bytes(i, 1000)), strings.NewReader(""), nil))
	}
	u.put("f", noise.Bytes(1, 7000))
	u.atRest()
	u.open(nil)
	u.must(nil, checkClean(u.DB))
}

func TestAWriteAfterAFailedFinishIsRefusedOrCounts(t *testing.T) {
	need.Also32Bit(t)
	var full atomic.Bool
	u := newUser(t, func(op container.Op, do func() error) error {
		if op.Kind == container.OpWrite && full.Load() {
			return syscall.ENOSPC
		}
		return do()
	})
	for _, size := range []int{100, 4<<20 + 1000} {
		data := noise.Bytes(1, size+4)
		upload, err := u.Tree().Upload()
		u.must(nil, err)
		u.must(upload.Write(data[:size]))
		full.Store(true)
		if _, err := upload.Finish(); err == nil {
			t.Fatal("it finished on a full disk")
		}
		full.Store(false)
		n, _ := upload.Write(data[size:])
		published, err := upload.Finish()
		u.must(nil, errors.Join(err, upload.Close()))
		if got, err := load(u.DB, published.Digest); err != nil || !bytes.Equal(got, data[:size+n]) {
			t.Errorf("%d and %d bytes were written, %d are read: %v", size, n, len(got), err)
		}
	}
}

// The directory has the damaged content under an earlier name, so heal can still use it.
func TestAnExportThatFailsRemovesNoLastCopy(t *testing.T) {
	u, data := newUser(t, nil), noise.Bytes(1, 5000)
	u.put("new", data)
	file := u.atRest()
	file[bytes.Index(file, data)] ^= 1
	u.must(nil, os.WriteFile(u.path, file, 0o600))
	u.open(nil)
	for _, name := range []string{"old", "new/old"} {
		dir := need.FastDir(t)
		u.must(nil, os.CopyFS(dir, fstest.MapFS{name: {Data: data}}))
		if report, err := u.Tree().Export(t.Context(), 0, dir, &ExportOptions{Delete: true}); err != nil || report.Failed != 1 {
			t.Errorf("%+v, %v", report, err)
		}
		u.read(filepath.Join(dir, name))
	}
}

// The second session gives forgettable content a name again, and splits pages. Whichever of its
// page writes is lost, salvage finds every file, before and after an attempt to forget.
func TestNoLostPageWriteCostsAFile(t *testing.T) {
	need.NoRace(t)
	u, shared := newUser(t, nil), noise.Bytes(1, 20_000)
	u.put("x", shared)
	u.put("x", nil)
	before := u.atRest()
	u.open(nil)
	u.put("again", shared)
	for i := range 14 {
		u.put(fmt.Sprintf("%400d", i), []byte{byte(i)})
	}
	want, file := treeOf(t, u.DB), u.atRest()
	for page := firstPage; page < pagesEnd(file); page += container.PageSize {
		stale := bytes.Clone(file)
		copy(stale[page:], before[page:][:container.PageSize])
		first := u.salvage(stale)
		if db, err := Open(u.path, &Options{Plugins: Plugins{Objects: &ObjectsPlugin{}}}); err == nil {
			_, _ = db.Forget(t.Context(), &ForgetOptions{KeepLast: 1})
			_, _ = db.Compact(t.Context(), nil)
			_ = db.Close()
		}
		if second := u.salvage(u.read(u.path)); !maps.Equal(first, want) || !maps.Equal(second, want) {
			t.Errorf("the page at %d: %d and then %d files are not the %d that it had", page, len(first), len(second), len(want))
		}
	}
}

func TestADamagedPageOfPayloadsLeavesOtherFilesReadableAfterACrash(t *testing.T) {
	need.Also32Bit(t)
	u := newUser(t, nil)
	for i := range 100 {
		u.must(store(u.DB, []byte{byte(i)}))
	}
	file, first := append(u.atRest(), "the rest of a killed upload"...), digestOf([]byte{0})
	file[bytes.LastIndex(file, first[:])] ^= 1
	u.must(nil, os.WriteFile(u.path, file, 0o600))
	db, err := Open(u.path, &Options{ReadOnly: true, Plugins: Plugins{Objects: &ObjectsPlugin{}}})
	u.must(nil, err)
	defer db.Close()
	u.must(load(db, digestOf([]byte{99})))
}

func TestSalvageRefusesNewerTables(t *testing.T) {
	u := newUser(t, nil)
	conn, err := sqlite3.Open(u.engine.Container.DSN())
	u.must(nil, err)
	u.must(nil, errors.Join(conn.Exec(`PRAGMA user_version = 99`), conn.Close(), u.Close()))
	_, err = Salvage(t.Context(), u.path, u.path+".saved", nil)
	if e, ok := errors.AsType[*Error](err); !ok || e.Code != CodeNewerFormat {
		t.Error(err)
	}
}

// zeroed returns a file without the root pages of some of its tables.
func zeroed(file []byte, tables ...string) []byte {
	file = bytes.Clone(file)
	for _, table := range tables {
		clear(rootPage(file, table))
	}
	return file
}

// rootPage returns the page of a small table, which is where the schema made it.
func rootPage(file []byte, table string) []byte {
	number := map[string]int64{"chunk": 2, "node": 5, "log": 12}[table]
	return file[firstPage+(number-1)*container.PageSize:][:container.PageSize]
}

// twoChunks returns bytes whose second and last chunk has 500.
func twoChunks(seed uint64) []byte {
	data := noise.Bytes(seed, chunk.Max+500)
	return data[:chunk.Cut(data, true)+500]
}

func TestAnOlderPageWithAsManyChunksCostsNoContent(t *testing.T) {
	u := newUser(t, nil)
	u.put("file", twoChunks(1))
	before := u.atRest()
	u.open(nil)
	u.put("file", twoChunks(2))
	u.must(u.Forget(t.Context(), &ForgetOptions{KeepLast: 1}))
	want, file := treeOf(t, u.DB), u.atRest()
	copy(rootPage(file, "chunk"), rootPage(before, "chunk"))
	u.must(nil, os.WriteFile(u.path, file, 0o600))
	u.open(nil)
	if _, err := u.Compact(t.Context(), nil); !errors.Is(err, StatusEvaluationFailed) {
		t.Errorf("compact: %v", err)
	}
	if got := u.salvage(u.atRest()); !maps.Equal(got, want) {
		t.Errorf("salvage finds %v", got)
	}
}

func TestSalvageShowsWholePayloadsWhoseNamesAreLost(t *testing.T) {
	need.Also32Bit(t)
	u, small, large := newUser(t, nil), []byte("small"), twoChunks(1)
	u.put("small", small)
	u.put("large", large)
	_, report := u.salvageReport(zeroed(u.atRest(), "node", "log"), false)
	if len(report.Orphans) != 2 || !slices.Contains(report.Orphans, digestOf(small)) || !slices.Contains(report.Orphans, digestOf(large)) {
		t.Errorf("%+v", report)
	}
}

func TestSalvageFindsALastChunkThatIsASmallFileToo(t *testing.T) {
	u, large := newUser(t, nil), twoChunks(1)
	u.put("so that chunks and payloads have different ids", twoChunks(2))
	u.put("tail", large[len(large)-500:])
	u.put("large", large)
	want := treeOf(t, u.DB)
	if got := u.salvage(zeroed(u.atRest(), "chunk")); !maps.Equal(got, want) {
		t.Errorf("salvage finds %v", got)
	}
}

func TestARefusalBesideLeftOverSharedMemoryNamesTheDamageAndKeepsThat(t *testing.T) {
	u := newUser(t, nil)
	u.put("file", nil)
	u.must(nil, errors.Join(os.WriteFile(u.path, zeroed(u.atRest(), "log"), 0o600), os.WriteFile(u.path+"-shm", nil, 0o600)))
	if _, err := Open(u.path, nil); !errors.Is(err, StatusEvaluationFailed) || errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
	u.read(u.path + "-shm")
}

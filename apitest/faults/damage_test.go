package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/btree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// user is somebody whose every step must succeed.
type user struct {
	*testing.T
	*stardust.DB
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
	db, err := stardust.Open(u.path, hooked(hook))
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
func (u *user) salvageReport(file []byte, clonable bool) (map[string]stardust.Digest, *stardust.SalvageReport) {
	u.Helper()
	saved := user{T: u.T, path: filepath.Join(need.FastDir(u.T), "saved")}
	u.must(nil, os.WriteFile(u.path, file, 0o600))
	report, err := stardust.Salvage(u.Context(), u.path, saved.path, nil)
	u.must(nil, err)
	saved.open(nil)
	defer saved.Close()
	u.must(nil, checkClean(saved.DB))
	if clonable {
		u.must(nil, saved.replayLog())
	}
	files := treeOf(u.T, saved.DB)
	maps.DeleteFunc(files, func(path string, d stardust.Digest) bool { return strings.HasSuffix(path, d.String()) })
	return files, report
}

func (u *user) salvage(file []byte) map[string]stardust.Digest {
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

// Before they think of salvage, people go on using a damaged file. Whichever page is hit,
// and whether their work fails or not, it must not cost them any content.
func TestWorkOnADamagedCatalogDestroysNoContent(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	a := newArchive(t, 110)
	for _, spans := range a.spans {
		if len(spans) > 0 && spans[0].Offset < pagesEnd(a.file) {
			t.Fatal("the tables have more than one extent")
		}
	}
	work := map[string]func(*stardust.DB){
		"put":     func(db *stardust.DB) { _, _ = db.Tree().Put("/new", bytes.NewReader(noise.Bytes(0, 5000)), nil) },
		"compact": func(db *stardust.DB) { _, _ = db.Compact(t.Context(), nil) },
		"forget and compact": func(db *stardust.DB) {
			_, _ = db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1, Unnamed: true})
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
			if db, err := stardust.Open(path, withObjects()); err == nil {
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

func TestADamagedPageOfPayloadsLeavesOtherFilesReadableAfterACrash(t *testing.T) {
	need.Also32Bit(t)
	u := newUser(t, nil)
	for i := range 100 {
		u.must(store(u.DB, []byte{byte(i)}))
	}
	file, first := append(u.atRest(), "the rest of a killed upload"...), digestOf([]byte{0})
	file[bytes.LastIndex(file, first[:])] ^= 1
	u.must(nil, os.WriteFile(u.path, file, 0o600))
	db, err := stardust.Open(u.path, &stardust.Options{ReadOnly: true, Plugins: withObjects().Plugins})
	u.must(nil, err)
	defer db.Close()
	u.must(load(db, digestOf([]byte{99})))
}

func TestARefusalBesideLeftOverSharedMemoryNamesTheDamageAndKeepsThat(t *testing.T) {
	need.NotOnWindows(t, "there a refused open does not put shared memory back, since a reader may have locked it")
	u := newUser(t, nil)
	u.put("file", nil)
	u.must(nil, errors.Join(os.WriteFile(u.path, zeroed(u.atRest(), "log"), 0o600), os.WriteFile(u.path+"-shm", nil, 0o600)))
	if _, err := stardust.Open(u.path, nil); !errors.Is(err, stardust.StatusEvaluationFailed) || errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
	u.read(u.path + "-shm")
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
		if backup := u.Backup(t.Context(), u.path+".backup", nil); !errors.Is(put, stardust.StatusEvaluationFailed) || !errors.Is(backup, stardust.StatusEvaluationFailed) {
			t.Errorf("put: %v; backup: %v", put, backup)
		}
		if got := u.salvage(u.atRest()); !maps.Equal(got, want) {
			t.Errorf("salvage finds %v", got)
		}
	}
}

// The second session gives forgettable content a name again, and splits pages. Whichever of its
// page writes is lost, salvage finds every file, before and after an attempt to forget.
func TestNoLostPageWriteCostsAFile(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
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
		if db, err := stardust.Open(u.path, withObjects()); err == nil {
			_, _ = db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
			_, _ = db.Compact(t.Context(), nil)
			_ = db.Close()
		}
		if second := u.salvage(u.read(u.path)); !maps.Equal(first, want) || !maps.Equal(second, want) {
			t.Errorf("the page at %d: %d and then %d files are not the %d that it had", page, len(first), len(second), len(want))
		}
	}
}

func TestAnOlderPageWithAsManyChunksCostsNoContent(t *testing.T) {
	u := newUser(t, nil)
	u.put("file", twoChunks(1))
	before := u.atRest()
	u.open(nil)
	u.put("file", twoChunks(2))
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	want, file := treeOf(t, u.DB), u.atRest()
	copy(rootPage(file, "chunk"), rootPage(before, "chunk"))
	u.must(nil, os.WriteFile(u.path, file, 0o600))
	u.open(nil)
	if _, err := u.Compact(t.Context(), nil); !errors.Is(err, stardust.StatusEvaluationFailed) {
		t.Errorf("compact: %v", err)
	}
	if got := u.salvage(u.atRest()); !maps.Equal(got, want) {
		t.Errorf("salvage finds %v", got)
	}
}

func openSession(t *testing.T) *session {
	t.Helper()
	s := newSession(filepath.Join(need.FastDir(t), "db"))
	if err := s.open(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.close() })
	return s
}

// chunkOf returns the row of a chunk.
func chunkOf(t *testing.T, db *stardust.DB, digest stardust.Digest) (c catalog.Chunk) {
	t.Helper()
	err := access.Engine(db).Catalog.Read(t.Context(), catalog.LatestRevision, func(v *catalog.View) (err error) {
		var found bool
		c, found, err = v.ChunkByDigest(digest)
		if err == nil && !found {
			err = errors.New("no such chunk")
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// flip changes the last byte of a chunk on the disk.
func flip(t *testing.T, path string, c catalog.Chunk) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	// The record's header precedes its data, so this is a data byte.
	at := payload.RecordLocation(&c).End() - 1
	if _, err := f.WriteAt([]byte{data[at] ^ 1}, at); err != nil {
		t.Fatal(err)
	}
}

// TestADamagedChunkIsReportedAndHealedByUploadingItAgain damages a stored chunk: every
// kind of read reports evaluation_failed, even on a stream that verified it earlier,
// and uploading the same bytes heals it for open streams.
func TestADamagedChunkIsReportedAndHealedByUploadingItAgain(t *testing.T) {
	s := openSession(t)
	data := noise.Bytes(1, 200<<10)
	digest := digestOf(data)
	if _, err := store(s.db, data); err != nil {
		t.Fatal(err)
	}
	before, err := s.db.Tree().Open(digest)
	if err != nil {
		t.Fatal(err)
	}
	defer before.Close()
	if _, err := io.Copy(io.Discard, before); err != nil {
		t.Fatal(err)
	}
	flip(t, s.path, chunkOf(t, s.db, digest))

	if _, err := load(s.db, digest); !errors.Is(err, stardust.StatusEvaluationFailed) {
		t.Errorf("read: %v", err)
	}
	p := make([]byte, 10)
	if n, err := before.ReadAt(p, int64(len(data)-10)); n != 0 || !errors.Is(err, stardust.StatusEvaluationFailed) {
		t.Errorf("a stream that verified the chunk before: %d bytes, %v", n, err)
	}
	if _, err := before.ReadAt(p, 0); err != nil {
		t.Logf("another block of the chunk: %v", err) // either is right
	}
	report, err := s.db.Check(t.Context(), nil)
	if err != nil || report.Damaged != 1 {
		t.Errorf("check: %+v, %v", report, err)
	}
	if err := s.db.Backup(t.Context(), s.path+"2", nil); !errors.Is(err, stardust.StatusEvaluationFailed) {
		t.Errorf("backup: %v", err)
	}

	published, err := store(s.db, data)
	if err != nil || !published.Deduplicated {
		t.Fatalf("upload of the same bytes: %+v, %v", published, err)
	}
	if got, err := load(s.db, digest); err != nil || !bytes.Equal(got, data) {
		t.Errorf("after healing: %d bytes, %v", len(got), err)
	}
	if _, err := before.ReadAt(p, int64(len(data)-10)); err != nil || !bytes.Equal(p, data[len(data)-10:]) {
		t.Errorf("after healing, on the open stream: %v", err)
	}
	if err := errors.Join(checkClean(s.db), s.close(), s.open(), checkClean(s.db)); err != nil {
		t.Error(err)
	}
}

// publishManifest writes a payload's rows, right or wrong, as they are.
func publishManifest(t *testing.T, db *stardust.DB, digest stardust.Digest, size int64, entries ...catalog.ChunkRef) {
	t.Helper()
	err := access.Engine(db).Catalog.Write(t.Context(), func(tx *catalog.Tx) error {
		return tx.PutPayload(&catalog.Payload{Digest: digest, Size: size}, func(yield func(catalog.ChunkRef) bool) {
			for _, e := range entries {
				if !yield(e) {
					return
				}
			}
		})
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestAManifestThatPromisesMoreThanItsChunksHave checks that reads never hang, panic or
// return nonexistent bytes.
func TestAManifestThatPromisesMoreThanItsChunksHave(t *testing.T) {
	s := openSession(t)
	data := noise.Bytes(1, 1000)
	if _, err := store(s.db, data); err != nil {
		t.Fatal(err)
	}
	row := chunkOf(t, s.db, digestOf(data)).ID
	for i, c := range []struct {
		what    string
		size    int64
		entries []catalog.ChunkRef
	}{
		{"one chunk, longer", 1100, []catalog.ChunkRef{{Chunk: row, Size: 1100}}},
		{"one chunk, shorter", 900, []catalog.ChunkRef{{Chunk: row, Size: 900}}},
		{"one chunk, vast", 1 << 60, []catalog.ChunkRef{{Chunk: row, Size: 1 << 60}}},
		{"two chunks, the second longer", 2100, []catalog.ChunkRef{{Chunk: row, Size: 1000}, {Chunk: row, Size: 1100}}},
		{"two chunks, the second vast", 1<<60 + 1000, []catalog.ChunkRef{{Chunk: row, Size: 1000}, {Chunk: row, Size: 1 << 60}}},
		{"a size beyond the chunks", 5000, []catalog.ChunkRef{{Chunk: row, Size: 1000}, {Chunk: row, Size: 1000}}},
		{"a size below the chunks", 1500, []catalog.ChunkRef{{Chunk: row, Size: 1000}, {Chunk: row, Size: 1000}}},
		{"a chunk that is not there", 2000, []catalog.ChunkRef{{Chunk: row, Size: 1000}, {Chunk: 77, Size: 1000}}},
		{"no chunks at all", 10, nil},
	} {
		digest := stardust.Digest{byte(i + 1)}
		publishManifest(t, s.db, digest, c.size, c.entries...)
		if _, err := s.db.Objects().Manifest(digest.String()); !errors.Is(err, stardust.StatusEvaluationFailed) {
			t.Errorf("%s: manifest: %v", c.what, err)
		}
		got, err := load(s.db, digest)
		if !errors.Is(err, stardust.StatusEvaluationFailed) || !bytes.HasPrefix(append(bytes.Clone(data), data...), got) {
			t.Errorf("%s: read: %d bytes, %v", c.what, len(got), err)
		}
		reader, err := s.db.Tree().Open(digest)
		if err != nil {
			if !errors.Is(err, stardust.StatusEvaluationFailed) {
				t.Errorf("%s: open: %v", c.what, err)
			}
			continue
		}
		p := make([]byte, 50)
		if _, err := reader.ReadAt(p, c.size-50); c.what != "one chunk, shorter" && !errors.Is(err, stardust.StatusEvaluationFailed) {
			t.Errorf("%s: read at the end: %v", c.what, err)
		}
		if err := reader.Close(); err != nil {
			t.Error(err)
		}
	}
	report, err := s.db.Check(t.Context(), nil)
	if err != nil || report.Damaged < 9 {
		t.Errorf("check: %d problems, %v", report.Damaged, err)
	}
}

// TestOffsetsBeyond32Bits reads around offsets 2^31 and 2^32 in a payload made of one
// repeated chunk.
func TestOffsetsBeyond32Bits(t *testing.T) {
	s := openSession(t)
	data := noise.Bytes(1, 1<<20-3)
	if _, err := store(s.db, data); err != nil {
		t.Fatal(err)
	}
	c := chunkOf(t, s.db, digestOf(data))
	const times = 4200
	entries := make([]catalog.ChunkRef, times)
	for i := range entries {
		entries[i] = catalog.ChunkRef{Chunk: c.ID, Size: c.Size}
	}
	digest := stardust.Digest{1}
	publishManifest(t, s.db, digest, times*c.Size, entries...)
	reader, err := s.db.Tree().Open(digest)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	p := make([]byte, 100)
	for _, at := range []int64{0, 1<<31 - 50, 1 << 31, 1<<32 - 50, 1 << 32, 1024 * c.Size, 1024*c.Size - 50, times*c.Size - 100} {
		want := make([]byte, len(p))
		for i := range want {
			want[i] = data[(at+int64(i))%c.Size]
		}
		if _, err := reader.ReadAt(p, at); err != nil || !bytes.Equal(p, want) {
			t.Errorf("read at %d: %v", at, err)
		}
		if position, err := reader.Seek(at, io.SeekStart); err != nil || position != at {
			t.Errorf("seek to %d: %d, %v", at, position, err)
		}
		if _, err := io.ReadFull(reader, p); err != nil || !bytes.Equal(p, want) {
			t.Errorf("read from %d: %v", at, err)
		}
	}
	if err := checkManifestCount(t.Context(), s.db, digest, times); err != nil {
		t.Error(err)
	}
}

func checkManifestCount(ctx context.Context, db *stardust.DB, digest stardust.Digest, want int) error {
	n := 0
	for _, err := range core.Tree(db.Tree().WithContext(ctx)).Chunks(digest) {
		if err != nil {
			return err
		}
		n++
	}
	if n != want {
		return fmt.Errorf("%d chunks, want %d", n, want)
	}
	return nil
}

// TestWalksAndExportsGoOnPastDamage damages each catalog page in turn. For every file,
// a walk either shows it correctly or returns an error naming it or its incomplete
// directory; an export writes what the walk shows.
func TestWalksAndExportsGoOnPastDamage(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	a := newArchive(t, 1500)
	dir := need.FastDir(t)
	path := filepath.Join(dir, "db")
	shown, all, opened := 0, 0, 0
	for _, at := range a.pages[1:] {
		for off := at[0]; off < at[1]; off += 4096 * int64(stepOf(7, 1)) {
			p := bytes.Clone(a.file)
			p[off+2000] ^= 1
			if err := os.WriteFile(path, p, 0o600); err != nil {
				t.Fatal(err)
			}
			db, err := stardust.Open(path, &stardust.Options{ReadOnly: true, Plugins: withObjects().Plugins})
			if err != nil {
				continue // the schema, or what every open reads
			}
			opened++
			files, lost := make(map[string]stardust.Digest), make(map[string]bool)
			for entry, err := range db.Tree().Walk("/") {
				name := strings.Trim(entry.Path, "/")
				switch {
				case errors.Is(err, stardust.StatusEvaluationFailed):
					lost[name] = true
				case err != nil:
					t.Fatal(err)
				case entry.Record.Kind == stardust.KindFile:
					files[name] = entry.Record.Digest
				}
			}
			for name, d := range files {
				if a.files[name] != d {
					t.Errorf("page at %d: %s is wrong", off, name)
				}
			}
			for name := range a.files {
				all++
				if _, ok := files[name]; ok {
					shown++
				} else if !named(lost, name) {
					t.Errorf("page at %d: %s is missing and nothing says so", off, name)
				}
			}
			if opened%10 == 0 {
				a.exportDamaged(t, db, filepath.Join(dir, "out"), files)
			}
			if err := db.Close(); err != nil {
				t.Error(err)
			}
		}
	}
	t.Logf("%d pages, %.2f %% of the files shown", opened, 100*float64(shown)/float64(all))
	if shown < all*8/10 {
		t.Error("a page costs more than its own files")
	}
}

func stepOf(short, long int) int {
	if longTests() {
		return long
	}
	return short
}

// named reports whether an error names a file or a directory containing it.
func named(lost map[string]bool, name string) bool {
	for {
		if lost[name] {
			return true
		}
		i := strings.LastIndexByte(name, '/')
		if i < 0 {
			return lost[""]
		}
		name = name[:i]
	}
}

// exportDamaged exports a damaged database and checks that everything a walk shows is written.
func (a *archive) exportDamaged(t *testing.T, db *stardust.DB, to string, files map[string]stardust.Digest) {
	t.Helper()
	defer os.RemoveAll(to)
	report, err := db.Tree().Export(t.Context(), "/", to, nil)
	if err != nil {
		t.Fatal(err)
	}
	there := int64(0)
	for name, d := range files {
		data, err := os.ReadFile(filepath.Join(to, filepath.FromSlash(name)))
		if err == nil && digestOf(data) == d {
			there++
		}
	}
	if missing := int64(len(files)) - there; missing > report.Failed || there < report.Created {
		t.Errorf("%d of %d files are there, the report says %+v", there, len(files), report)
	}
}

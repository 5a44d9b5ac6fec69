package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// archive is a database at rest with many files, and the locations of their bytes.
type archive struct {
	file     []byte
	files    map[string]stardust.Digest
	payloads map[stardust.Digest]bool
	spans    map[stardust.Digest][]heap.Location
	pages    [][2]int64 // ranges of the catalog's pages
}

// newArchive creates an archive with a history: content is replaced, files are moved
// and removed, and attributes are set.
func newArchive(t *testing.T, count int) *archive {
	t.Helper()
	path := filepath.Join(need.FastDir(t), "db")
	db, err := stardust.Open(path, withObjects())
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(1, 1))
	content := func(i int) []byte {
		size := 100 + random.IntN(2000)
		if i%1000 == 7 {
			size = 2 << 20 // of several chunks
		}
		if i%2 == 0 {
			return append(fmt.Appendf(nil, "file %d ", i), halves(uint64(i), size)...)
		}
		return append(fmt.Appendf(nil, "file %d ", i), noise.Bytes(uint64(i), size)...)
	}
	put := func(path string, data []byte) stardust.Record {
		record, err := db.Tree().Put(path, bytes.NewReader(data), &stardust.PutOptions{Parents: true})
		if err != nil {
			t.Fatal(err)
		}
		return record
	}
	for i := range count {
		record := put(fmt.Sprintf("/dir %d/of/files/file %05d.txt", i/100, i), content(i))
		switch i % 10 {
		case 3:
			put(fmt.Sprintf("/dir %d/of/files/file %05d.txt", i/100, i), content(i+count))
		case 5:
			_, err = db.Tree().Move(record.Entity, record.Parent, fmt.Sprintf("moved %05d", i), 0, false)
		case 6:
			err = db.Tree().Remove(record.Entity, 0)
		case 8:
			patch, parseErr := stardust.Parse([]byte(`{color red}`), stardust.DUST)
			if parseErr != nil {
				t.Fatal(parseErr)
			}
			_, err = db.Patch(record.Entity, patch, 0)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	a := &archive{files: treeOf(t, db), payloads: make(map[stardust.Digest]bool), spans: make(map[stardust.Digest][]heap.Location)}
	err = access.Engine(db).Catalog.Read(t.Context(), catalog.LatestRevision, func(v *catalog.View) error {
		return v.Transactions(0, func(tr *catalog.Transaction) bool {
			for _, f := range tr.Facts {
				if f.Value.Kind == catalog.DigestValue {
					a.payloads[f.Value.Digest] = true
				}
			}
			return true
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	for d := range a.payloads {
		for c, err := range core.Tree(db.Tree()).Chunks(d) {
			if err != nil {
				t.Fatal(err)
			}
			row := chunkRow(t, db, c.Digest)
			a.spans[d] = append(a.spans[d], payload.RecordLocation(&row))
		}
	}
	for _, e := range access.Engine(db).Container.ReservedRanges() {
		a.pages = append(a.pages, [2]int64{e.Offset, e.End()})
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if a.file, err = os.ReadFile(path); err != nil {
		t.Fatal(err)
	}
	return a
}

func chunkRow(t *testing.T, db *stardust.DB, d stardust.Digest) (c catalog.Chunk) {
	t.Helper()
	err := access.Engine(db).Catalog.Read(t.Context(), catalog.LatestRevision, func(v *catalog.View) (err error) {
		c, _, err = v.ChunkByDigest(d)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// treeOf returns the digests of all files by their paths.
func treeOf(t *testing.T, db *stardust.DB) map[string]stardust.Digest {
	t.Helper()
	files := make(map[string]stardust.Digest)
	for entry, err := range db.Tree().Walk("/") {
		if err != nil {
			t.Fatal(err)
		}
		if entry.Record.Kind == stardust.KindFile {
			files[strings.Trim(entry.Path, "/")] = entry.Record.Digest
		}
	}
	return files
}

// harm simulates a media failure at a random place in a file and returns which bytes it
// changed.
func (a *archive) harm(p []byte, random *rand.Rand) (begin, end int64) {
	at := random.Int64N(int64(len(p)))
	if random.IntN(2) == 0 { // the catalog is far smaller than the chunks but matters more
		e := a.pages[random.IntN(len(a.pages))]
		at = min(int64(len(p))-1, e[0]+random.Int64N(e[1]-e[0]))
	}
	switch random.IntN(6) {
	case 0:
		p[at] ^= 1 << random.IntN(8)
		return at, at + 1
	case 1:
		return at, overwrite(p, at/512*512, make([]byte, 512))
	case 2:
		at = at / 4096 * 4096
		return at, overwrite(p, at, make([]byte, 4096))
	case 3:
		at = at / 4096 * 4096
		return at, overwrite(p, at, noise.Bytes(uint64(random.IntN(256)), 4096))
	case 4:
		at = at / 4096 * 4096
		from := random.Int64N(int64(len(p))/4096) * 4096
		return at, overwrite(p, at, bytes.Clone(p[from:from+4096]))
	}
	return at, overwrite(p, at, noise.Bytes(uint64(random.IntN(256)), 64))
}

func overwrite(p []byte, at int64, data []byte) int64 { return at + int64(copy(p[at:], data)) }

// hit reports whether a payload has bytes in a range.
func (a *archive) hit(d stardust.Digest, begin, end int64) bool {
	for _, s := range a.spans[d] {
		if s.Offset < end && begin < s.End() {
			return true
		}
	}
	return false
}

// TestSalvageBringsBackWhatIsNotHit damages a database in every way and salvages it.
// Undamaged data is recovered, and nothing is recovered incorrectly: no file has
// anything but its latest content, unless the report says that it has an earlier version.
func TestSalvageBringsBackWhatIsNotHit(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	count, trials := 400, 40
	if longTests() {
		count, trials = 11_112, 1000 // a tenth is removed again, which leaves 10,000
	}
	if n, err := strconv.Atoi(os.Getenv("STARDUST_TRIALS")); err == nil {
		trials = n
	}
	a := newArchive(t, count)
	dir := need.FastDir(t)
	from, to := filepath.Join(dir, "damaged"), filepath.Join(dir, "salvaged")
	var back, whole, worst float64 = 0, 0, 1
	refused := 0
	for trial := range trials {
		random := rand.New(rand.NewPCG(uint64(trial), 7))
		p := bytes.Clone(a.file)
		var places [][2]int64
		for range 1 + random.IntN(3) {
			begin, end := a.harm(p, random)
			places = append(places, [2]int64{begin, end})
		}
		if err := errors.Join(os.RemoveAll(to), os.WriteFile(from, p, 0o600)); err != nil {
			t.Fatal(err)
		}
		report, err := stardust.Salvage(t.Context(), from, to, nil)
		if err != nil {
			t.Fatalf("trial %d, damage at %v: %v", trial, places, err)
		}
		if after, err := os.ReadFile(from); err != nil || !bytes.Equal(after, p) {
			t.Fatalf("trial %d: the damaged file was changed", trial)
		}
		got := a.compare(t, to, trial, report)
		here, unhit := 0., 0.
		for path, d := range a.files {
			if slices.ContainsFunc(places, func(at [2]int64) bool { return a.hit(d, at[0], at[1]) }) {
				continue
			}
			unhit++
			if got[path] == d {
				here++
			} else if !longTests() {
				t.Logf("trial %d, damage at %v: %s did not come back: %+v", trial, places, path, report)
			}
		}
		back, whole, worst = back+here, whole+unhit, min(worst, here/unhit)
		if report.Lossless() {
			refused++
		}
	}
	t.Logf("%d files, %d trials: %.4f %% of what was not hit came back, %.2f %% in the worst trial; %d trials lost nothing",
		len(a.files), trials, 100*back/whole, 100*worst, refused)
	if back/whole < 0.99 {
		t.Error("less than 99 % came back")
	}
}

// compare checks a salvaged file for errors.
func (a *archive) compare(t *testing.T, path string, trial int, report *stardust.SalvageReport) map[string]stardust.Digest {
	t.Helper()
	db, err := stardust.Open(path, &stardust.Options{ReadOnly: true, Plugins: withObjects().Plugins})
	if err != nil {
		t.Fatalf("trial %d: %v", trial, err)
	}
	defer db.Close()
	got := treeOf(t, db)
	if int64(len(got)) != report.Files {
		t.Errorf("trial %d: %d files, the report says %d", trial, len(got), report.Files)
	}
	for path, d := range got {
		hasFallenBack := slices.ContainsFunc(report.LostFiles, func(lost stardust.LostFile) bool { return lost.Path == "/"+path && lost.Earlier != 0 })
		if want, ok := a.files[path]; ok && want != d && !(hasFallenBack && a.payloads[d]) || !ok && !strings.HasPrefix(path, "lost+found/") {
			t.Errorf("trial %d: %s is wrong", trial, path)
		}
	}
	if report.LogWhole && report.Doubt == nil {
		missing := maps.Clone(a.files)
		for path := range got {
			delete(missing, path)
		}
		for _, lost := range report.LostFiles {
			delete(missing, strings.Trim(lost.Path, "/"))
		}
		for path := range missing {
			t.Errorf("trial %d: %s is lost, and not listed", trial, path)
		}
	}
	checked, err := db.Check(t.Context(), nil)
	if err != nil || checked.Damaged > 0 {
		t.Errorf("trial %d: check: %v %v", trial, err, checked.Problems)
	}
	return got
}

// TestSalvageOfWhatIsLeft loses more than a page: the head, all of the catalog, the
// end.
func TestSalvageOfWhatIsLeft(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	a := newArchive(t, 300)
	for _, test := range []struct {
		name string
		harm func(p []byte) []byte
		good func(r *stardust.SalvageReport, got map[string]stardust.Digest) bool
	}{
		{"nothing is damaged", func(p []byte) []byte { return p }, func(r *stardust.SalvageReport, got map[string]stardust.Digest) bool {
			return r.Lossless() && maps.Equal(got, a.files)
		}},
		{"both slots and the first note", func(p []byte) []byte { clear(p[:12288]); return p }, func(r *stardust.SalvageReport, got map[string]stardust.Digest) bool {
			return maps.Equal(got, a.files)
		}},
		{"the whole catalog", func(p []byte) []byte {
			for _, at := range a.pages {
				clear(p[at[0]:at[1]])
			}
			return p
		}, func(r *stardust.SalvageReport, got map[string]stardust.Digest) bool {
			return r.Doubt != nil && len(r.Orphans) == len(got) && len(got) > len(a.files)
		}},
		{"the end of the file", func(p []byte) []byte { return p[:len(p)*3/4] }, func(r *stardust.SalvageReport, got map[string]stardust.Digest) bool {
			for path, d := range a.files {
				if !a.hit(d, int64(len(a.file)*3/4), int64(len(a.file))) && got[path] != d {
					return false
				}
			}
			return !r.Lossless()
		}},
		{"every second page", func(p []byte) []byte {
			for _, at := range a.pages[1:] {
				for off := at[0]; off < at[1]; off += 8192 {
					p[off+100] ^= 1
				}
			}
			return p
		}, func(r *stardust.SalvageReport, got map[string]stardust.Digest) bool {
			return !r.Lossless() && len(got) > len(a.files)/2
		}},
	} {
		dir := need.FastDir(t)
		from, to := filepath.Join(dir, "damaged"), filepath.Join(dir, "salvaged")
		if err := os.WriteFile(from, test.harm(bytes.Clone(a.file)), 0o600); err != nil {
			t.Fatal(err)
		}
		report, err := stardust.Salvage(t.Context(), from, to, nil)
		if err != nil {
			t.Errorf("%s: %v", test.name, err)
			continue
		}
		if got := a.compare(t, to, 0, report); !test.good(report, got) {
			t.Errorf("%s: %d files of %d, %+v", test.name, len(got), len(a.files), report)
		}
	}
}

// TestSalvageRefusals checks that a refused salvage leaves no new file behind.
func TestSalvageRefusals(t *testing.T) {
	dir := need.FastDir(t)
	path := func(name string, data []byte) string {
		p := filepath.Join(dir, name)
		if err := os.WriteFile(p, data, 0o600); err != nil {
			t.Fatal(err)
		}
		return p
	}
	held := filepath.Join(dir, "held")
	db, err := stardust.Open(held, &stardust.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	fresh := filepath.Join(dir, "fresh")
	for _, test := range []struct {
		name, from, to string
		status         stardust.Status
		code           string
	}{
		{"text", path("text", []byte("hello")), fresh, stardust.StatusInvalidArgument, stardust.CodeNotDatabase},
		{"empty", path("empty", nil), fresh, stardust.StatusInvalidArgument, stardust.CodeNotDatabase},
		{"missing", filepath.Join(dir, "missing"), fresh, stardust.StatusNotFound, ""},
		{"in use", held, fresh, stardust.StatusConflict, stardust.CodeInUse},
		{"there already", path("a", []byte("a")), path("b", []byte("b")), stardust.StatusConflict, ""},
	} {
		_, err := stardust.Salvage(t.Context(), test.from, test.to, nil)
		var e *stardust.Error
		if !errors.As(err, &e) || e.Status != test.status || e.Code != test.code {
			t.Errorf("%s: %v", test.name, err)
		}
		for _, left := range []string{fresh, fresh + ".partial"} {
			if _, err := os.Lstat(left); err == nil {
				t.Errorf("%s: %s is there", test.name, left)
			}
		}
	}
}

// TestSalvageReattachesWhatTheRootDoesNotReach salvages files whose log is whole but breaks
// the rules of the tree, as the log of a faulty writer may.
func TestSalvageReattachesWhatTheRootDoesNotReach(t *testing.T) {
	const outer, inner, file = 1, 2, 4
	for name, c := range map[string]struct {
		facts []catalog.Fact
		want  string
	}{
		"a removed parent": {
			[]catalog.Fact{catalog.Retract(outer, catalog.AttributeParent), catalog.Retract(outer, catalog.AttributeName)},
			"lost+found/inner/leaf",
		},
		"a file as parent": {[]catalog.Fact{catalog.IntFact(inner, catalog.AttributeParent, file)}, "lost+found/inner/leaf"},
		"a loop":           {[]catalog.Fact{catalog.IntFact(outer, catalog.AttributeParent, inner)}, "lost+found/outer/inner/leaf"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := need.FastDir(t)
			broken, saved := newSession(filepath.Join(dir, "broken")), newSession(filepath.Join(dir, "saved"))
			broken.options.Encryption, saved.options.Encryption = nil, nil
			content := `digest {#sha256 "` + digestOf([]byte("x")).String() + `"}`
			for _, step := range []step{
				stepOpen(), stepUpload([]byte("x")),
				stepCreate(`[{name outer} {name inner under 1} {name leaf under 2 ` + content + `} {name file ` + content + `}]`),
				stepUnchecked(c.facts), stepClose(),
			} {
				if err := step.run(broken); err != nil {
					t.Fatalf("%s: %v", step.name, err)
				}
			}
			report, err := stardust.Salvage(t.Context(), broken.path, saved.path, nil)
			if err := errors.Join(err, saved.open()); err != nil {
				t.Fatal(err)
			}
			if len(report.Unsure) != 1 || report.Files != 2 || report.Replica {
				t.Errorf("%+v", report)
			}
			_, err = nodes.Resolve(saved.db.Tree(), c.want)
			if err := errors.Join(err, checkClean(saved.db), saved.close()); err != nil {
				t.Error(err)
			}
		})
	}
}

// stepUnchecked commits facts without asking whether the tree allows them.
func stepUnchecked(facts []catalog.Fact) step {
	return step{"unchecked commit", func(s *session) error {
		_, err := access.Engine(s.db).Queue.Commit(context.Background(), commit.Write{Plan: func(p *commit.Plan) error {
			return p.Replay(&catalog.Transaction{ID: p.NextID(), Time: time.Unix(1, 0), Facts: facts})
		}})
		return err
	}}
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
		u.must(u.Tree().Import(t.Context(), source, "/", &stardust.ImportOptions{Delete: true}))
	}
	unforgotten := u.atRest()
	u.open(nil)
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	want, forgotten := treeOf(t, u.DB), u.atRest()
	u.open(nil)
	u.must(u.Compact(t.Context(), nil))
	extent, compacted := access.Engine(u.DB).Container.ReservedRanges()[1], u.atRest()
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

// The disk drops a write of the log, and the commits that are lost with it leave no row in another table.
func TestSalvageMissesNoHoleBehindAnOlderPageOfTheLog(t *testing.T) {
	u := newUser(t, nil)
	name := func(i int) []byte { return fmt.Appendf(nil, "tag-%03d-%s", i, strings.Repeat("x", 50)) }
	tag := func(first, end int) []byte {
		for i := first; i < end; i++ {
			u.must(nil, u.SetTag(u.Context(), string(name(i)), 0))
		}
		return u.atRest()
	}
	u.put("f", []byte("content"))
	earlier := tag(0, 60)
	u.open(nil)
	olderRoot := tag(60, 240)
	olderLeaf := bytes.Clone(olderRoot)
	copy(rootPage(olderRoot, "log"), rootPage(earlier, "log"))
	for at := 0; at < len(olderRoot); at += container.PageSize {
		end := min(at+container.PageSize, len(olderRoot))
		if bytes.Contains(olderRoot[at:end], name(150)) {
			clear(olderRoot[at:end])
		}
		if bytes.Contains(olderLeaf[at:end], name(60)) {
			copy(olderLeaf[at:end], earlier[at:])
		}
	}
	for damage, file := range map[string][]byte{"an older root": olderRoot, "an older leaf": olderLeaf} {
		_, report := u.salvageReport(file, false)
		if report.Lossless() {
			t.Errorf("%s has lost a tag, but the report is %+v", damage, report)
		}
	}
}

func TestSalvageRefusesNewerTables(t *testing.T) {
	u := newUser(t, nil)
	conn, err := sqlite3.Open(access.Engine(u.DB).Container.DSN())
	u.must(nil, err)
	u.must(nil, errors.Join(conn.Exec(`PRAGMA user_version = 99`), conn.Close(), u.Close()))
	_, err = stardust.Salvage(t.Context(), u.path, u.path+".saved", nil)
	if e, ok := errors.AsType[*stardust.Error](err); !ok || e.Code != stardust.CodeNewerFormat {
		t.Error(err)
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

func TestAFileWhoseLatestContentIsLostGetsItsLastWholeVersion(t *testing.T) {
	u := newUser(t, nil)
	versions := [][]byte{noise.Bytes(1, 5000), noise.Bytes(2, 5000), noise.Bytes(3, 5000), noise.Bytes(4, 5000)}
	u.put("forgotten", versions[0])
	u.put("forgotten", versions[3])
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	u.put("f", versions[0])
	whole, err := u.Tree().WriteFile("f", versions[1], nil)
	u.must(nil, err)
	u.put("f", versions[2])
	u.put("f", versions[3])
	file := u.atRest()
	for _, lost := range versions[2:] {
		file[bytes.Index(file, lost)] ^= 1
	}
	files, report := u.salvageReport(file, true)
	if len(files) != 1 || files["f"] != whole.Digest {
		t.Errorf("the files are %v", files)
	}
	lost := report.LostFiles
	if report.Lossless() || len(lost) != 2 || lost[0].Earlier != 0 || lost[1].Earlier != whole.Revision || lost[1].Digest != digestOf(versions[3]) {
		t.Errorf("lost: %+v", lost)
	}
}

// The commit of the second version is lost, so the commits that follow it do not say what content the file had.
func TestAnEarlierVersionIsNamedByARevisionThatHadItsContent(t *testing.T) {
	u, padding := newUser(t, nil), strings.Repeat("x", 50)
	fillLog := func(prefix string) {
		for i := range 100 {
			u.must(nil, u.SetTag(u.Context(), fmt.Sprint(prefix, i, padding), 0))
		}
	}
	first, err := u.Tree().WriteFile("f", noise.Bytes(1, 5000), nil)
	u.must(nil, err)
	fillLog("early")
	second := noise.Bytes(2, 5000)
	u.put("f", second)
	fillLog("late")
	u.must(u.Tree().Rename("f", "g", nil))
	u.must(u.Tree().Rename("g", "h", nil))
	extent, file, lost := access.Engine(u.DB).Container.ReservedRanges()[1], u.atRest(), digestOf(second)
	nodes := bytes.Clone(rootPage(file, "node"))
	for page := range slices.Chunk(file[extent.Offset:min(extent.End(), pagesEnd(file))], container.PageSize) {
		isOfLog := bytes.Contains(page, []byte(padding))
		if !isOfLog || bytes.Contains(page, lost[:]) {
			clear(page)
		}
	}
	copy(rootPage(file, "node"), nodes)
	files, report := u.salvageReport(file, false)
	if files["h"] != first.Digest || len(report.LostFiles) != 1 || report.LostFiles[0].Earlier != first.Revision {
		t.Errorf("want revision %d, but the files are %v, and lost are %+v", first.Revision, files, report.LostFiles)
	}
}

// TestSimulationOfSalvage reuses a few names over and over, forgets now and then, and loses
// pages or their last writes. Salvage must always make a sound file, and the same tree
// whenever it says that nothing was lost.
func TestSimulationOfSalvage(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.SlowUnderWine(t)
	for seed := range need.Seeds(t, 6, 300) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			u, random := newUser(t, nil), rand.New(rand.NewPCG(seed, 3))
			forgets := seed%3 > 0
			past := versions{}
			u.shuffle(random, 60, forgets, past)
			wasBefore, earlier := treeOf(t, u.DB), u.atRest()
			u.open(nil)
			u.shuffle(random, 40, forgets, past)
			want, extent, file := treeOf(t, u.DB), access.Engine(u.DB).Container.ReservedRanges()[1], u.atRest()
			pages := min(extent.Size, pagesEnd(file)-firstPage) / container.PageSize
			for trial := range 20 {
				damaged, stale := bytes.Clone(file), trial%2 == 1
				for range (trial + 1) / 2 {
					at := extent.Offset + container.PageSize*random.Int64N(pages)
					if damaged[at] = ^file[at]; stale {
						copy(damaged[at:], earlier[at:][:container.PageSize])
					}
				}
				several := stale && trial > 1 // docs/repair.md has the two limits of this case
				got, report := u.salvageReport(damaged, !forgets && !several)
				// If the log and the nodes both went back, they agree on the earlier tree.
				same := maps.Equal(got, want) || several && maps.Equal(got, wasBefore)
				if report.Lossless() && !same || trial == 0 && !report.Lossless() {
					t.Errorf("trial %d: same tree %v, %d pages damaged, doubt %v", trial, same, report.DamagedPages, report.Doubt)
				}
				for path, d := range got {
					if !stale && !strings.HasPrefix(path, "lost+found") && past.promised(report, path, want[path]) != d {
						t.Errorf("trial %d: %s is wrong", trial, strings.ReplaceAll(path, " ", ""))
					}
				}
			}
		})
	}
}

// versions are the digests that nodes have had, by entity and revision.
type versions map[[2]int64]stardust.Digest

// promised returns what a salvaged file must have: its latest content, or the earlier version that the report names.
func (v versions) promised(report *stardust.SalvageReport, path string, latest stardust.Digest) stardust.Digest {
	for _, lost := range report.LostFiles {
		if lost.Path == "/"+path && lost.Earlier != 0 {
			return v[[2]int64{lost.Entity, lost.Earlier}]
		}
	}
	return latest
}

// shuffle makes random calls, some of which the tree refuses. Long names fill many pages.
func (u *user) shuffle(random *rand.Rand, calls int, forgets bool, past versions) {
	for range calls {
		var all []stardust.Entry
		for entry, err := range u.Tree().Walk("/") {
			u.must(nil, err)
			all = append(all, entry)
			past[[2]int64{entry.Record.Entity, entry.Record.Revision}] = entry.Record.Digest
		}
		node, in := all[random.IntN(len(all))].Record, all[random.IntN(len(all))]
		if in.Record.Kind == stardust.KindFile {
			in = all[0]
		}
		name := fmt.Sprintf("%300d", random.IntN(4))
		switch n := random.IntN(40); {
		case n < 12:
			_, _ = u.Tree().Put(path.Join(in.Path, name), strings.NewReader(fmt.Sprint(random.Uint64())), nil)
		case n < 18:
			_, _, _ = nodes.MakeDirectories(u.Tree(), path.Join(in.Path, name))
		case n < 30:
			_, _ = u.Tree().Move(node.Entity, in.Record.Entity, name, 0, true)
		case n < 33:
			_ = u.Tree().Remove(node.Entity, 0)
		case n < 36:
			patch, err := stardust.Parse(fmt.Appendf(nil, "{size %d}", n), stardust.DUST)
			u.must(nil, err)
			_, _ = u.Patch(node.Entity, patch, 0)
		case n < 38:
			_ = u.SetTag(u.Context(), fmt.Sprint("tag", n), node.Revision)
		case n < 39:
			_, _, _ = nodes.MakeDirectories(u.Tree(), "lost+found")
		case forgets:
			u.must(u.Forget(u.Context(), &stardust.ForgetOptions{KeepLast: 1 + random.IntN(3)}))
		}
	}
}

// replayLog applies the log to empty tables, as a clone does.
func (u *user) replayLog() error {
	to, err := catalog.Open("file::memory:", catalog.Options{Terms: tree.Terms})
	if err != nil {
		return err
	}
	defer to.Close()
	return access.Engine(u.DB).Catalog.Read(u.Context(), catalog.LatestRevision, func(v *catalog.View) error {
		return to.Write(u.Context(), func(tx *catalog.Tx) error {
			var all []error
			ok := func(err error) bool { all = append(all, err); return err == nil }
			ok(v.Payloads(0, func(p *catalog.Payload) bool {
				return ok(tx.InsertReplicatedContent(nil, []catalog.Manifest{{Row: p.ID, Digest: p.Digest}}))
			}))
			ok(v.Transactions(0, func(tr *catalog.Transaction) bool { return ok(tx.Apply(tr)) }))
			return errors.Join(all...)
		})
	})
}

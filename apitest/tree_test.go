package apitest

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// TestHugeDirectoriesListInBoundedMemory lists a directory of a few thousand nodes, or
// a million if STARDUST_LONG is set.
func TestHugeDirectoriesListInBoundedMemory(t *testing.T) {
	batches := 4
	if longTests() {
		batches = 1_000_000/stardust.MaxNodes + 1
	}
	db := openFast(t, withObjects())
	for batch := range batches {
		var text strings.Builder
		text.WriteByte('[')
		for i := range stardust.MaxNodes {
			text.WriteString("{name node-" + itoa(int64(batch*stardust.MaxNodes+i)) + "} ")
		}
		create(t, db, text.String()+"]")
	}
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	n, last := 0, ""
	for r, err := range db.Tree().Children(0) {
		if err != nil || r.Name <= last {
			t.Fatalf("%q after %q, %v", r.Name, last, err)
		}
		n, last = n+1, r.Name
	}
	runtime.ReadMemStats(&after)
	if n != batches*stardust.MaxNodes {
		t.Errorf("listed %d nodes of %d", n, batches*stardust.MaxNodes)
	}
	if grown := int64(after.Sys) - int64(before.Sys); grown > 64<<20 {
		t.Errorf("listing took %d bytes of memory", grown)
	}
}

// A listing shows one revision, regardless of concurrent writes.
func TestAListingShowsOneRevision(t *testing.T) {
	need.Also32Bit(t)
	db := openFast(t, withObjects())
	var text strings.Builder
	for i := range 1500 { // three pages
		text.WriteString("{name n" + itoa(int64(10_000+i)) + "} ")
	}
	create(t, db, "["+text.String()+"]")
	n := 0
	for r, err := range db.Tree().Children(0) {
		if err != nil {
			t.Fatal(err)
		}
		if n%500 == 0 {
			if err := db.Objects().Remove(r.Entity+600, 0); n < 900 && err != nil {
				t.Fatal(err)
			}
			create(t, db, "[{name zz"+itoa(int64(n))+"} {name n1x"+itoa(int64(n))+"}]")
		}
		n++
	}
	if n != 1500 {
		t.Errorf("listed %d nodes, want the 1500 of the beginning", n)
	}
}

func TestTwoSpellingsOfOneNameAreTwoFilesToTheEnd(t *testing.T) {
	db := openFast(t, withObjects())
	from := fstest.MapFS{"\u00e9": {Data: []byte("composed")}, "e\u0301": {Data: []byte("decomposed")}}
	report, err := db.Tree().Import(t.Context(), from, "/", nil)
	if err != nil || report.Created != 2 || report.Failed != 0 {
		t.Fatalf("%+v, %v", report, err)
	}
	dir := t.TempDir()
	report, err = db.Tree().Export(t.Context(), "/", dir, nil)
	if err != nil || report.Created+report.Failed != 2 {
		t.Fatalf("%+v, %v", report, err)
	}
	if report.Failed > 0 {
		t.Skip("this file system folds names, and the export said so")
	}
	for name, file := range from {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != string(file.Data) {
			t.Errorf("%q: %q, %v", name, got, err)
		}
	}
}

// A directory and its contents are removed in one commit or not at all.
func TestRemoveAllIsOneCommit(t *testing.T) {
	db := open(t)
	tree := db.Tree()
	digest := upload(t, db, []byte("x"))
	created := []stardust.NewNode{{Name: "top"}, {Name: "other"}}
	for i := range 100 {
		created = append(created, stardust.NewNode{Name: fmt.Sprintf("dir%d", i), Under: 1}, stardust.NewNode{Name: "file", Under: len(created) + 1, Digest: &digest})
	}
	made, err := tree.Create(created...)
	if err != nil {
		t.Fatal(err)
	}
	before := made[0].Revision
	if err := tree.RemoveAll(made[1].Entity, 1_000_000); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("one of them is not there: %v", err)
	}
	if _, err := tree.Get(made[1].Entity); err != nil {
		t.Errorf("a refused removal removed: %v", err)
	}
	// A node may be listed along with its ancestor, in either order.
	if err := tree.RemoveAll(made[3].Entity, made[0].Entity, made[2].Entity); err != nil {
		t.Fatal(err)
	}
	for child, err := range tree.Children(0) {
		if err != nil || child.Name != "other" {
			t.Errorf("left: %+v, %v", child, err)
		}
	}
	for _, record := range made[2:] {
		if _, err := tree.Get(record.Entity); !errors.Is(err, stardust.StatusNotFound) {
			t.Fatalf("entity %d: %v", record.Entity, err)
		}
	}
	commits := 0
	for transaction, err := range db.Tree().Commits(before + 1) {
		if err != nil {
			t.Fatal(err)
		}
		if commits++; transaction.ID != before+1 {
			t.Errorf("a commit %d", transaction.ID)
		}
	}
	if commits != 1 {
		t.Errorf("%d commits", commits)
	}
	past, err := db.AsOf(before)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := nodes.Resolve(past.Tree(), "top/dir99/file"); err != nil || got.Digest != digest {
		t.Errorf("the past: %+v, %v", got, err)
	}
	if report, err := db.Check(t.Context(), nil); err != nil || len(report.Problems) != 0 {
		t.Errorf("check: %+v, %v", report, err)
	}
}

// importTiny stores distinct tiny files, fifty to a directory, beneath a path.
func importTiny(t *testing.T, db *stardust.DB, top string, count int) {
	t.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for i := range count {
		name := fmt.Sprintf("%s/%03d/%05d", top, i/50, i)
		_ = w.WriteHeader(&tar.Header{Name: name, Size: int64(len(name)), Mode: 0o644})
		_, _ = w.Write([]byte(name))
	}
	_ = w.Close()
	if report, err := db.Tree().ImportTar(t.Context(), &archive, "/", nil); err != nil || report.Failed > 0 {
		t.Fatal(report, err)
	}
}

// recordsAt returns all that is at and beneath a path.
func recordsAt(t *testing.T, tree stardust.Tree, path string) map[string]stardust.Record {
	t.Helper()
	all := make(map[string]stardust.Record)
	top, err := nodes.Resolve(tree, path)
	if err != nil {
		return all
	}
	for entry, err := range nodes.Walk(tree, top.Entity) {
		if err != nil {
			t.Fatal(err)
		}
		all[entry.Path] = entry.Record
	}
	return all
}

// changeAtRandom writes, moves or removes something with a short name. Many tries are refused.
func changeAtRandom(r *rand.Rand, tree stardust.Tree) {
	somewhere := func() string {
		names := []string{"top"}
		for range r.IntN(4) {
			names = append(names, []string{"a", "a!", "z"}[r.IntN(3)])
		}
		return strings.Join(names, "/")
	}
	node, absent := nodes.Resolve(tree, somewhere())
	to, _ := nodes.Resolve(tree, somewhere())
	switch choice := r.IntN(6); {
	case choice < 3 || absent != nil || node.Name == "top":
		_, _ = tree.Put(somewhere(), strings.NewReader(itoa(r.Int64N(3))), &stardust.PutOptions{Parents: true})
	case choice < 5:
		_, _ = tree.Move(node.Entity, to.Entity, []string{"a", "z"}[r.IntN(2)], 0, true)
	default:
		_ = tree.RemoveAll(node.Entity)
	}
}

// The unchanged files in the middle of the walk let the log overtake it.
func TestCompareFindsWhatTwoWalksFind(t *testing.T) {
	t.Parallel()
	db, r := open(t), rand.New(rand.NewPCG(1, 2))
	importTiny(t, db, "top/m", 400)
	var trees []stardust.Tree
	for i := range 10 {
		for range 12 {
			changeAtRandom(r, db.Tree())
		}
		now, err := db.Snapshot()
		if err == nil {
			err = db.SetTag(t.Context(), "t"+itoa(int64(i)), now.Revision())
		}
		if err != nil {
			t.Fatal(err)
		}
		trees = append(trees, now.Tree())
	}
	compareAll := func() {
		for i := range trees {
			compareWithWalks(t, trees[i], trees[r.IntN(len(trees))], "")
			compareWithWalks(t, trees[i], trees[(i+1)%len(trees)], "top")
		}
	}
	compareAll()
	if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}); err != nil {
		t.Fatal(err)
	}
	compareAll()
}

func compareWithWalks(t *testing.T, before, after stardust.Tree, path string) {
	t.Helper()
	old, now := recordsAt(t, before, path), recordsAt(t, after, path)
	paths := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(now))
	slices.SortFunc(paths, treepath.Compare)
	var got, want []string
	for _, p := range slices.Compact(paths) {
		if old[p] != now[p] {
			want = append(want, fmt.Sprint(p, old[p], now[p]))
		}
	}
	for pair, err := range nodes.Compare(after, before, path) {
		if err != nil {
			t.Fatal(err)
		}
		var was, is stardust.Record
		if pair.Before != nil {
			was = *pair.Before
		}
		if pair.After != nil {
			is = *pair.After
		}
		got = append(got, fmt.Sprint(pair.Path, was, is))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("in %q:\n%s\nwant\n%s", path, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestUsageCountsASharedChunkOnceInEachDirectory(t *testing.T) {
	t.Parallel()
	const small, large = 100, 5 << 20 // of one chunk, and of several
	db := open(t)
	for path, size := range map[string]int{
		"a/1": small, "a/deep/2": small, "a/3": large, "a/4": large, "a/empty": 0, "b": small, "c/1": small, "c/2": large, "d": 7,
	} {
		if _, err := db.Tree().Put(path, bytes.NewReader(noise.Bytes(uint64(size), size)), &stardust.PutOptions{Parents: true}); err != nil {
			t.Fatal(err)
		}
	}
	total, directories, err := core.Tree(db.Tree()).Usage(0)
	want := []core.Usage{
		{Path: "a", Files: 5, Logical: 2*small + 2*large, Unique: small + large, Stored: small + large},
		{Path: "c", Files: 2, Logical: small + large, Unique: small + large, Stored: small + large},
		{Files: 9, Logical: 4*small + 3*large + 7, Unique: small + large + 7, Stored: small + large + 7},
	}
	if got := append(directories, total); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

package apitest

import (
	"archive/tar"
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/treepath"
)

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
	if report, err := db.Tree().ImportTar(t.Context(), &archive, 0, nil); err != nil || report.Failed > 0 {
		t.Fatal(report, err)
	}
}

// recordsAt returns all that is at and beneath a path.
func recordsAt(t *testing.T, tree stardust.Tree, path string) map[string]stardust.Record {
	t.Helper()
	all := make(map[string]stardust.Record)
	top, err := tree.Resolve(path)
	if err != nil {
		return all
	}
	for entry, err := range tree.Walk(top.Entity) {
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
	node, absent := tree.Resolve(somewhere())
	to, _ := tree.Resolve(somewhere())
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
	for pair, err := range after.Compare(before, path) {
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

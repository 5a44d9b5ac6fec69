package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
	"github.com/stardustdb/stardust/slatedb/slatetest"
)

// segmentedDatabase returns a directory whose "up" has the database "db". Its root segment has one
// SST, and its other segments two, four and eight.
func segmentedDatabase(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	write := func(path objectstore.Path, data []byte) {
		name := filepath.Join(dir, "up", string(path))
		if err := os.MkdirAll(filepath.Dir(name), 0o777); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, data, 0o666); err != nil {
			t.Fatal(err)
		}
	}
	tree := func(ssts int) (tree slatedb.Tree) {
		for i := range ssts {
			id := ulid.ULID{byte(ssts), 15: byte(i)}
			tree.L0 = append(tree.L0, slatedb.SSTView{ID: id, SST: &slatedb.SST{ID: id}})
			write(slatedb.Name{Root: "db", Kind: slatedb.KindCompacted, SST: id}.Path(), []byte("sst"))
		}
		return tree
	}
	write(slatedb.ManifestPath("db", 1), slatetest.EncodeManifest(&slatedb.Manifest{
		FormatVersion: 2, Root: tree(1), SegmentExtractor: "day", Segments: []slatedb.Segment{
			{Prefix: []byte("20250101"), Tree: tree(2)}, {Prefix: []byte("20260101"), Tree: tree(4)}, {Prefix: []byte{0xff, 1}, Tree: tree(8)},
		},
	}))
	return dir
}

func TestSegmentChoosesWhatIsMirrored(t *testing.T) {
	for want, flags := range map[string][]string{
		"15 objects local": nil,
		"1 object local":   {"--segment="},
		"4 objects local":  {"--segment=2026"},
		"6 objects local":  {"--segment=202"},
		"9 objects local":  {"--segment=0xFF", "--segment="},
		"0 objects local":  {"--segment=202601011"},
	} {
		args := append([]string{"mirror", "warm", "--upstream", "./up", "--dir", "m", "--policy", "slatedb", "--root", "db"}, flags...)
		if code, stdout, stderr := stardustCommand(t, segmentedDatabase(t), args...); code != 0 || !strings.HasPrefix(stdout, want) {
			t.Errorf("%q: %d, %s%s", flags, code, stdout, stderr)
		}
	}
	ownKeys(t)
	s := serve(t, segmentedDatabase(t), "--upstream", "./up", "--policy", "slatedb", "--root", "db", "--segment", "2025")
	s.waitReady()
	if status := s.status(); status.Objects != 2 {
		t.Errorf("%+v", status)
	}
}

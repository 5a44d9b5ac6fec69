package slatedb_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/objectstore"
)

var record = flag.Bool("record", false, "write the fixtures in "+fixtures+" and "+sstFixtures)

const (
	fixtures    = "../../slatedb/testdata/e-0.17"
	sstFixtures = "../../slatedb/testdata/f-ssts"
)

// codecs checks that the Inspector accepts an SST of each codec. With -record, they become its fixtures.
func codecs(r *rig) {
	w := r.direct()
	for name, codec := range map[string]any{"none": nil, "snappy": "Snappy", "zlib": "Zlib", "lz4": "Lz4", "zstd": "Zstd"} {
		settings := quietSettings()
		settings["compression_codec"], settings["min_filter_keys"] = codec, 1
		w.open(name, settings).do("put", args{"from": 0, "to": 60, "generation": 1, "size": 64})
		w.do("flush", nil)
		w.shutdown()
		root := objectstore.Path(name)
		data, _, err := objectstore.ReadAll(r.Context(), r.store, slateformat.SSTPath(root, r.manifest(root).SSTs()[0]))
		r.must(err)
		if err := (slateformat.Inspector{}).Inspect(bytes.NewReader(data), int64(len(data))); err != nil {
			r.Errorf("%s: %v", name, err)
		}
		if *record {
			r.must(os.WriteFile(filepath.Join(sstFixtures, name+".sst"), data, 0o644))
		}
	}
}

// compareFormats checks that we read in the metadata of a closed database what SlateDB reads.
// With -record, the newest of each kind become the fixtures of a name.
func (r *rig) compareFormats(w *worker, root, fixture string) {
	r.Helper()
	for object, err := range r.store.List(r.Context(), &objectstore.ListOptions{Prefix: root + "/"}) {
		r.must(err)
		name, _ := slateformat.ParseName(object.Path)
		if name.Kind != slateformat.KindManifest && name.Kind != slateformat.KindCompactions {
			continue
		}
		data, _, err := objectstore.ReadAll(r.Context(), r.store, object.Path)
		r.must(err)
		theirs := w.do("describe", at(root, args{"kind": name.Kind.String(), "number": name.Number}))
		wantDescription(r.T, string(object.Path), data, theirs.Text)
		if *record {
			file := filepath.Join(fixtures, fixture+"."+name.Kind.String())
			r.must(errors.Join(os.WriteFile(file, data, 0o644), os.WriteFile(file+".txt", []byte(theirs.Text), 0o644)))
		}
	}
}

func TestTheFixturesOfVersion2AreReadAsSlateDBReadThem(t *testing.T) {
	for _, name := range []string{"compacted.manifest", "compacted.compactions", "clone.manifest", "union.manifest", "segments.manifest"} {
		data, err := os.ReadFile(filepath.Join(fixtures, name))
		want, wantErr := os.ReadFile(filepath.Join(fixtures, name+".txt"))
		if err := errors.Join(err, wantErr); err != nil {
			t.Fatal(err)
		}
		wantDescription(t, name, data, string(want))
	}
}

// wantDescription compares an object of version 2 with what worker.py says of it.
func wantDescription(t *testing.T, name string, data []byte, want string) {
	t.Helper()
	describe := describeCompactions
	if strings.HasSuffix(name, ".manifest") {
		describe = describeManifest
	}
	lines, err := describe(data)
	slices.Sort(lines)
	got := strings.Join(lines, "\n") + "\n"
	if err != nil || got != want || !bytes.HasPrefix(data, []byte{0, 2}) {
		t.Errorf("%s, of version %.2x: %v; we read\n%sand SlateDB\n%s", name, data, err, got, want)
	}
}

func describeManifest(data []byte) ([]string, error) {
	m, err := slateformat.DecodeManifest(data)
	if err != nil {
		return nil, err
	}
	lines := []string{fmt.Sprintf("epochs %d %d, sequence %d", m.WriterEpoch, m.CompactorEpoch, m.LastL0Seq)}
	for prefix, tree := range m.Trees() {
		for view := range tree.SSTViews() {
			extent := "all"
			if view.Visible != nil {
				extent = "part"
			}
			lines = append(lines, fmt.Sprintf("segment '%s': %s of %s, index at %d", prefix, extent, view.SST.ID, view.SST.Info.IndexOffset))
		}
	}
	for _, parent := range m.ExternalDBs {
		for _, id := range parent.SSTIDs {
			lines = append(lines, fmt.Sprintf("borrows %s from %s", id, parent.Path))
		}
	}
	for _, checkpoint := range m.Checkpoints {
		lines = append(lines, fmt.Sprintf("checkpoint %s of %d", checkpoint.ID, checkpoint.ManifestID))
	}
	return lines, nil
}

func describeCompactions(data []byte) ([]string, error) {
	all, err := slateformat.DecodeCompactions(data)
	if err != nil {
		return nil, err
	}
	lines := []string{fmt.Sprintf("epoch %d", all.CompactorEpoch)}
	for _, c := range all.Recent {
		lines = append(lines, fmt.Sprintf("%s is %s", c.ID, strings.ToLower(c.Status.String())))
	}
	return lines, nil
}

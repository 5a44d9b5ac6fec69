package slatedb_test

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/slatetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestTheLatestManifestAndCompactionsAreFound(t *testing.T) {
	for _, f := range fixtures(t) {
		t.Run(f.Set+"/"+f.Name, func(t *testing.T) {
			store := fixtureStore(t, f.Set)
			m, err := slateformat.LatestManifest(t.Context(), store, f.Root())
			if err != nil {
				t.Fatal(err)
			}
			equal(t, "latest", m.ID, f.Expected.LatestManifestID)

			cs, err := slateformat.LatestCompactions(t.Context(), store, f.Root())
			if err != nil {
				t.Fatal(err)
			}
			if len(f.Expected.Compactions) == 0 {
				equal(t, "no compactions", cs == nil, true)
			} else {
				equal(t, "latest compactions", cs.ID, f.Expected.Compactions[len(f.Expected.Compactions)-1].ID)
			}
		})
	}
}

func TestListsHaveEveryNumberOnceAscending(t *testing.T) {
	f := fixtureNamed(t, "a-small", "db")
	store := fixtureStore(t, f.Set)
	// Neither another database's nor foreign objects are listed.
	put(t, store, "db/manifest/boundary", nil)
	put(t, store, "db/manifest/x/manifest/00000000000000000099.manifest", nil)
	put(t, store, "db2/manifest/00000000000000000099.manifest", nil)

	var got, want []uint64
	for stored, err := range slateformat.ListManifests(t.Context(), store, "db") {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, stored.ID)
		equal(t, "path", stored.Meta.Path, slateformat.ManifestPath("db", stored.ID))
	}
	for _, m := range f.Expected.Manifests {
		want = append(want, m.ID)
	}
	equalSlices(t, "manifests", got, want)

	got, want = nil, nil
	for stored, err := range slateformat.ListCompactions(t.Context(), store, "db") {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, stored.ID)
	}
	for _, c := range f.Expected.Compactions {
		want = append(want, c.ID)
	}
	equalSlices(t, "compactions", got, want)
}

func TestNoDatabaseIsAnErrorThatNamesTheRoot(t *testing.T) {
	store := memory.New(nil)
	_, err := slateformat.LatestManifest(t.Context(), store, "no/db")
	if !errors.Is(err, slateformat.ErrNoDatabase) || !strings.Contains(err.Error(), "no/db") {
		t.Error(err)
	}
	if _, err := slateformat.Usage(t.Context(), store, "no/db", time.Now()); !errors.Is(err, slateformat.ErrNoDatabase) {
		t.Error(err)
	}
	if cs, err := slateformat.LatestCompactions(t.Context(), store, "no/db"); cs != nil || err != nil {
		t.Error(cs, err)
	}
}

func TestErrorsNameTheObject(t *testing.T) {
	store := memory.New(nil)
	put(t, store, "db/manifest/00000000000000000001.manifest", []byte("\x00\x01junk"))
	put(t, store, "db/compactions/00000000000000000001.compactions", []byte("\x00\x09"))
	_, err := slateformat.ReadManifest(t.Context(), store, "db", 1)
	if _, ok := errors.AsType[*slateformat.DecodeError](err); !ok || !strings.Contains(err.Error(), "db/manifest/00000000000000000001.manifest") {
		t.Error(err)
	}
	if _, err = slateformat.ReadCompactions(t.Context(), store, "db", 1); !errors.Is(err, slateformat.ErrUnsupportedVersion) ||
		!strings.Contains(err.Error(), "00000000000000000001.compactions") {
		t.Error(err)
	}
	if _, err = slateformat.ReadManifest(t.Context(), store, "db", 2); !errors.Is(err, objectstore.ErrNotFound) {
		t.Error(err)
	}
}

// collectingStore deletes an object right after it is listed, once, and writes its
// successor, as a concurrent writer and collector would.
type collectingStore struct {
	objectstore.Store
	collect func()
}

func (s *collectingStore) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		for meta, err := range s.Store.List(ctx, options) {
			if !yield(meta, err) {
				return
			}
		}
		if s.collect != nil {
			s.collect()
			s.collect = nil
		}
	}
}

func TestTheLatestManifestIsFoundWhileACollectorRuns(t *testing.T) {
	inner := memory.New(nil)
	manifest := func(id uint64) {
		put(t, inner, string(slateformat.ManifestPath("db", id)), slatetest.EncodeManifest(&slateformat.Manifest{FormatVersion: 1, WriterEpoch: id}))
	}
	manifest(1)
	store := &collectingStore{inner, func() {
		manifest(2)
		if err := inner.Delete(t.Context(), slateformat.ManifestPath("db", 1)); err != nil {
			t.Error(err)
		}
	}}
	m, err := slateformat.LatestManifest(t.Context(), store, "db")
	if err != nil || m.ID != 2 || m.WriterEpoch != 2 {
		t.Errorf("%+v, %v", m, err)
	}
}

func TestActiveCheckpointsOfFixturesAreThoseExpected(t *testing.T) {
	for _, f := range fixtures(t) {
		if f.ReferenceTime.Unix() == 0 {
			continue
		}
		t.Run(f.Set+"/"+f.Name, func(t *testing.T) {
			m, err := slateformat.LatestManifest(t.Context(), fixtureStore(t, f.Set), f.Root())
			if err != nil {
				t.Fatal(err)
			}
			var live []string
			for _, c := range m.ActiveCheckpoints(f.ReferenceTime) {
				live = append(live, c.ID.String())
			}
			equalSlices(t, "active checkpoints", live, f.Expected.AtReferenceTime.Live)
		})
	}
}

func TestACheckpointHoldsThroughTheSecondItExpiresAt(t *testing.T) {
	c := slateformat.Checkpoint{ExpireTime: time.Unix(100, 0)}
	for at, want := range map[time.Time]bool{
		time.Unix(99, 0): true, time.Unix(100, 999_999_999): true, time.Unix(101, 0): false,
	} {
		equal(t, at.String(), c.Active(at), want)
	}
	never := slateformat.Checkpoint{}
	equal(t, "without expiry", never.Active(time.Unix(1<<40, 0)), true)
}

func TestUsageCountsEveryObjectOnce(t *testing.T) {
	for _, f := range fixtures(t) {
		t.Run(f.Set+"/"+f.Name, func(t *testing.T) {
			store := fixtureStore(t, f.Set)
			// At time zero no checkpoint has expired.
			u, err := slateformat.Usage(t.Context(), store, f.Root(), time.Unix(0, 0))
			if err != nil {
				t.Fatal(err)
			}
			latest := f.Expected.Manifests[len(f.Expected.Manifests)-1]
			foreign := toSet(f.Expected.ForeignSSTs)
			live := toSet(latest.SSTsReferenced)
			var want slateformat.UsageReport
			count := func(a *slateformat.Amount, size int64) { a.Objects++; a.Bytes += size }
			for file, size := range f.Expected.Files["compacted"] {
				id := strings.TrimSuffix(file, path.Ext(file))
				switch {
				case live[id]:
					count(&want.Live, size)
				case toSet(f.Expected.AllSSTs)[id]:
					count(&want.Retained, size)
				default:
					count(&want.Garbage, size)
				}
			}
			equal(t, "live", u.Live, want.Live)
			equal(t, "retained", u.Retained, want.Retained)
			equal(t, "garbage", u.Garbage, want.Garbage)
			equal(t, "garbage objects", u.Garbage.Objects, int64(len(f.Expected.UnreferencedSSTs)))
			equal(t, "external", u.External.Objects, int64(len(foreign)))
			equal(t, "missing", len(u.Missing), 0)
			equal(t, "manifest", u.ManifestID, f.Expected.LatestManifestID)
		})
	}
}

func TestUsageJudgesCheckpointsByTheTimeGiven(t *testing.T) {
	f := fixtureNamed(t, "b-checkpoints", "db")
	store := fixtureStore(t, f.Set)
	farFuture := time.Unix(1<<33, 0)
	u, err := slateformat.Usage(t.Context(), store, f.Root(), farFuture)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "retained", u.Retained.Objects, 0)
	equal(t, "garbage", u.Garbage.Objects, 4)
}

func TestUsageTellsInFlightAndMissingSSTs(t *testing.T) {
	store := memory.New(nil)
	live, gone, running, failed := ulid.ULID{1}, ulid.ULID{2}, ulid.ULID{3}, ulid.ULID{4}
	put(t, store, string(slateformat.ManifestPath("", 1)), slatetest.EncodeManifest(manifestOf(1, live, gone)))
	put(t, store, string(slateformat.CompactionsPath("", 1)), slatetest.EncodeCompactions(&slateformat.Compactions{
		FormatVersion: 2,
		Recent: []slateformat.Compaction{
			{Status: slateformat.StatusRunning, Spec: slateformat.CompactionSpec{Kind: slateformat.SpecTiered}, Outputs: []slateformat.SST{{ID: running}}},
			{Status: slateformat.StatusFailed, Spec: slateformat.CompactionSpec{Kind: slateformat.SpecTiered}, Outputs: []slateformat.SST{{ID: failed}}},
		},
	}))
	for id, size := range map[ulid.ULID]int{live: 10, running: 20, failed: 30} {
		path := string(slateformat.SSTPath("", id))
		put(t, store, path, contents(path, size))
	}
	u, err := slateformat.Usage(t.Context(), store, "", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "live", u.Live, slateformat.Amount{Objects: 1, Bytes: 10})
	equal(t, "in flight", u.InFlight, slateformat.Amount{Objects: 1, Bytes: 20})
	equal(t, "garbage", u.Garbage, slateformat.Amount{Objects: 1, Bytes: 30})
	equalSlices(t, "missing", u.Missing, []objectstore.Path{slateformat.SSTPath("", gone)})
}

func TestTheJSONViewIsThatOfTheCommand(t *testing.T) {
	f := fixtureNamed(t, "c-clone", "clone")
	m, err := slateformat.LatestManifest(t.Context(), fixtureStore(t, f.Set), f.Root())
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(m.View())
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "JSON", string(text), `{"id":6,"format_version":1,`+
		`"ssts":["01M8TRDCR2A9HWSJDYX97N6X28","01M8TRDCR2ZVJDK2A0FTK7YDK3","01M8TRDECEZY01E71GEY279FBK","01M8TRDNN9SY50RKQBGQZBPX6A"],`+
		`"checkpoints":[],"external_dbs":[{"path":"parent","sst_ids":`+
		`["01M8TRDCR2A9HWSJDYX97N6X28","01M8TRDCR2ZVJDK2A0FTK7YDK3","01M8TRDECEZY01E71GEY279FBK"]}],"segments":[]}`)

	f = fixtureNamed(t, "c-clone", "parent")
	m, err = slateformat.LatestManifest(t.Context(), fixtureStore(t, f.Set), f.Root())
	if err != nil {
		t.Fatal(err)
	}
	text, err = json.Marshal(m.View().Checkpoints[1:])
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "JSON", string(text), `[{"id":"e4522c97-f221-4fdc-86b1-e813d7eeac89","manifest_id":12,"expire_time_s":1796194655,"name":null},`+
		`{"id":"6edb781f-fcc4-47b8-9447-260d6861f0af","manifest_id":12,"expire_time_s":null,"name":null},`+
		`{"id":"e3620601-16a6-4ce6-93c4-f7372806c2fd","manifest_id":14,"expire_time_s":null,"name":"nightly"}]`)
}

func TestViewsOfSegmentsShowAnyPrefix(t *testing.T) {
	m := &slateformat.Manifest{Segments: []slateformat.Segment{
		{Prefix: []byte("day"), SortedRuns: []slateformat.SortedRun{{ID: 3}}},
		{Prefix: []byte{0xff}},
	}}
	text, err := json.Marshal(m.View().Segments)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "JSON", string(text), `[{"prefix":"day","prefix_hex":"646179","l0":[],"sorted_runs":[{"id":3,"ssts":[]}]},`+
		`{"prefix_hex":"ff","l0":[],"sorted_runs":[]}]`)
}

func TestDiffOfNeighborsIsWhatAWriterDid(t *testing.T) {
	store := fixtureStore(t, "a-small")
	read := func(id uint64) *slateformat.Manifest {
		m, err := slateformat.ReadManifest(t.Context(), store, "db", id)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	// A flush adds one L0 SST.
	d := slateformat.Diff(read(4), read(5))
	equalSlices(t, "added", idStrings(d.AddedSSTs), []string{"01M8TR9XM0FVAS1VPKRMXQVP39"})
	equal(t, "removed", len(d.RemovedSSTs), 0)

	// From the first to the last: everything, and the other way round.
	d = slateformat.Diff(read(1), read(18))
	back := slateformat.Diff(read(18), read(1))
	equalSlices(t, "added and removed", d.AddedSSTs, back.RemovedSSTs)
	equal(t, "added SSTs", len(d.AddedSSTs), 6)
	equal(t, "added checkpoints", len(d.AddedCheckpoints), 2)
	equal(t, "fields", len(d.Fields), len(back.Fields))

	// Nothing differs from itself, whatever the format.
	d = slateformat.Diff(read(18), read(18))
	v2, err := slateformat.ReadManifest(t.Context(), fixtureStore(t, "d-v2"), "db", 18)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range []*slateformat.ManifestDiff{d, slateformat.Diff(read(18), v2)} {
		equal(t, "SSTs", len(d.AddedSSTs)+len(d.RemovedSSTs), 0)
	}
}

func TestDiffTellsAChangedCheckpoint(t *testing.T) {
	a, b := manifestOf(1), manifestOf(2)
	a.Checkpoints = []slateformat.Checkpoint{{ManifestID: 1, ExpireTime: time.Unix(5, 0)}}
	b.Checkpoints = []slateformat.Checkpoint{{ManifestID: 1, ExpireTime: time.Unix(6, 0)}}
	d := slateformat.Diff(a, b)
	if len(d.ChangedCheckpoints) != 1 || *d.ChangedCheckpoints[0].ExpireTimeS != 6 || len(d.AddedCheckpoints) != 0 {
		t.Errorf("%+v", d)
	}
}

// manifestOf returns a manifest with the given SSTs as its L0.
func manifestOf(id uint64, ssts ...ulid.ULID) *slateformat.Manifest {
	m := &slateformat.Manifest{ID: id, FormatVersion: 1, Initialized: true}
	for _, sst := range ssts {
		m.Root.L0 = append(m.Root.L0, slateformat.SSTView{ID: sst, SST: &slateformat.SST{ID: sst, FormatVersion: 1}})
	}
	return m
}

func toSet(list []string) map[string]bool {
	set := make(map[string]bool, len(list))
	for _, item := range list {
		set[item] = true
	}
	return set
}

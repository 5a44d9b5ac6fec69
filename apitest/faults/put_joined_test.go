package faults

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// putInParts uploads data in parts of the given sizes and joins them.
func putInParts(t *testing.T, db *stardust.DB, data []byte, sizes ...int) stardust.Manifest {
	t.Helper()
	var parts []stardust.Digest
	rest := data
	for _, size := range sizes {
		if _, err := store(db, rest[:size]); err != nil {
			t.Fatal(err)
		}
		parts, rest = append(parts, digestOf(rest[:size])), rest[size:]
	}
	record, err := db.Tree().PutJoined("joined", parts, nil)
	if err != nil || record.Digest != digestOf(data) || record.Size != int64(len(data)) {
		t.Fatalf("parts of %v: %+v, %v", sizes, record, err)
	}
	m, err := db.Tree().Manifest(record.Digest)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestJoinedChunksHaveTheSizesOfTheSpecification(t *testing.T) {
	need.Also32Bit(t)
	s := openSession(t)
	const least = chunk.Min
	for i, sizes := range [][]int{{}, {0, 0}, {1, 0, 2}, {least - 1, 1}, {least, 1}, {1, least, least, 5}, {7, 3 * least, least - 1, 2}} {
		total := 0
		for _, size := range sizes {
			total += size
		}
		data := noise.Bytes(uint64(i), total)
		for _, c := range putInParts(t, s.db, data, sizes...).Chunks {
			if c.Digest != digestOf(data[:c.Size]) || c.Size < least && c.Size != int64(len(data)) {
				t.Errorf("parts of %v: a wrong chunk of %d bytes, %d before the end", sizes, c.Size, len(data))
			}
			data = data[c.Size:]
		}
		if len(data) > 0 {
			t.Errorf("parts of %v: %d bytes are in no chunk", sizes, len(data))
		}
	}
	if _, err := s.db.Tree().PutJoined("other", []stardust.Digest{{1}}, nil); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("a part that is not published: %v", err)
	}
}

// Equal bytes store nothing new and heal, also when they are cut in other places.
func TestJoiningTakesAllItsBuffersFromTheBudget(t *testing.T) {
	for budget, want := range map[int64]error{chunk.Max + chunk.Min/2: stardust.StatusOutOfMemory, chunk.Max + 2*chunk.Min: nil} {
		db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Plugins: withObjects().Plugins, MemoryBudget: budget})
		if err != nil {
			t.Fatal(err)
		}
		part := []byte("part")
		if _, err := store(db, part); err != nil {
			t.Fatal(err)
		}
		_, err = db.Tree().PutJoined("joined", []stardust.Digest{digestOf(part), digestOf(part)}, nil)
		if held := access.Engine(db).Payloads.MemoryInUse(); !errors.Is(err, want) || held != 0 {
			t.Errorf("a budget of %d bytes: %v, want %v; %d bytes are still in use", budget, err, want, held)
		}
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestAJoinedPayloadIsHealedByItsBytes(t *testing.T) {
	need.Also32Bit(t)
	s := openSession(t)
	data := noise.Bytes(1, 3<<20)
	m := putInParts(t, s.db, data, 300<<10, 724<<10, 2<<20)
	damage := func() {
		for _, c := range m.Chunks {
			flip(t, s.path, chunkOf(t, s.db, c.Digest))
		}
	}
	mustBeWhole := func() {
		t.Helper()
		if report, err := s.db.Check(t.Context(), nil); err != nil || report.Damaged > 0 {
			t.Fatalf("%+v, %v", report, err)
		}
	}
	before, err := s.db.Info()
	if err != nil {
		t.Fatal(err)
	}
	damage()
	if _, err := s.db.Tree().PutJoined("other", []stardust.Digest{m.Digest, m.Digest}, nil); !errors.Is(err, stardust.StatusEvaluationFailed) {
		t.Errorf("a damaged part: %v", err)
	}
	if _, err := store(s.db, data); err != nil {
		t.Fatal(err)
	}
	mustBeWhole()
	if after, err := s.db.Info(); err != nil || after.Chunks != before.Chunks {
		t.Errorf("%d chunks became %d: %v", before.Chunks, after.Chunks, err)
	}
	damage()
	putInParts(t, s.db, data, 1500<<10, 1572<<10)
	mustBeWhole()
}

func TestHealingAPayloadThatIsForgottenMeanwhileLeavesNoChunk(t *testing.T) {
	need.Also32Bit(t)
	s, ctx := openSession(t), t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	forgetAll := func() {
		must(s.db.Tree().Put("joined", bytes.NewReader(nil), nil))
		must(s.db.Forget(ctx, &stardust.ForgetOptions{KeepLast: 1, Unnamed: true}))
	}
	data := noise.Bytes(1, 600<<10)
	flip(t, s.path, chunkOf(t, s.db, putInParts(t, s.db, data, 300<<10, 300<<10).Chunks[0].Digest))
	u, err := access.Engine(s.db).Payloads.NewUpload(ctx)
	must(u, err)
	must(u.Write(ctx, data))
	must(u.Finish(ctx, func(d *payload.Draft) error {
		forgetAll()
		return access.Engine(s.db).Publish(ctx, d)
	}))
	forgetAll()
	if info, err := s.db.Info(); err != nil || info.Chunks != 0 {
		t.Errorf("%d chunks are left: %v", info.Chunks, err)
	}
}

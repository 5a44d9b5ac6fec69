package catalog

import (
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

func TestAChunkKeepsItsCompressedSize(t *testing.T) {
	c := openTest(t)
	plain := Chunk{Digest: sha256.Sum256([]byte("plain")), Offset: 64, Size: 4 << 20, StoredSize: 4 << 20}
	packed := Chunk{Digest: sha256.Sum256([]byte("packed")), Offset: 128, Size: 4 << 20, StoredSize: 100}
	write(t, c, func(tx *Tx) error { return tx.PutChunk(&plain) })
	write(t, c, func(tx *Tx) error { return errors.Join(tx.MoveChunk(plain.ID, 192, 7), tx.PutChunk(&packed)) })
	plain.Offset, plain.StoredSize = 192, 7
	err := c.Read(t.Context(), LatestRevision, func(v *View) error {
		for _, want := range []Chunk{plain, packed} {
			got, err := v.Chunk(want.ID)
			if err != nil || got != want {
				t.Errorf("%+v, %v; want %+v", got, err, want)
			}
		}
		totals, err := v.ChunkTotals()
		if want := (ChunkTotals{Chunks: 2, Bytes: 8 << 20, StoredBytes: 107}); totals != want {
			t.Errorf("totals %+v, want %+v", totals, want)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	for _, wrong := range []Chunk{{Size: 5}, {Size: 5, StoredSize: 6}, {Size: 5, StoredSize: -1}, {Size: 1 << 33, StoredSize: 1 << 33}} {
		wrong.Offset = 64
		if err := c.Write(t.Context(), func(tx *Tx) error { return tx.PutChunk(&wrong) }); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%+v: %v", wrong, err)
		}
	}
}

// TestSizesThatCannotBeAreDamage checks that a row's column is validated when decoded.
func TestSizesThatCannotBeAreDamage(t *testing.T) {
	for _, column := range []int64{0, -1, 5 << 32, 5<<32 | 5, 6<<32 | 5, -5<<32 | 7} {
		var c Chunk
		if c.setSizes(column) {
			t.Errorf("%#x: %d bytes, %d stored", column, c.Size, c.StoredSize)
		}
	}
}

func TestSettingsAreOfTheFile(t *testing.T) {
	c := openTest(t)
	for _, want := range []string{"", "none", "zstd"} {
		if want != "" {
			err := c.Write(context.Background(), func(tx *Tx) error { return tx.SetSetting(SettingCompression, want) })
			if err != nil {
				t.Fatal(err)
			}
		}
		err := c.Read(t.Context(), LatestRevision, func(v *View) error {
			got, err := v.Setting(SettingCompression)
			if got != want {
				t.Errorf("%q, want %q", got, want)
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
	err := c.Write(context.Background(), func(tx *Tx) error {
		return tx.conn.sqlite.Exec(`UPDATE setting SET value = CAST('none' AS BLOB) WHERE name = CAST('compression' AS BLOB)`)
	})
	if err != nil {
		t.Fatal(err)
	}
	err = c.Read(t.Context(), LatestRevision, func(v *View) error {
		_, err := v.Setting(SettingCompression)
		return err
	})
	if !errors.Is(err, ErrCorrupt) {
		t.Errorf("a changed setting: %v", err)
	}
	problems := 0
	err = c.Read(t.Context(), LatestRevision, func(v *View) error {
		_, err := v.Check(t.Context(), func(error) { problems++ })
		return err
	})
	if problems != 1 || err != nil {
		t.Errorf("a check found %d problems, %v", problems, err)
	}
}

func TestTheSharersOfAChunkAreFoundAmongFewManifests(t *testing.T) {
	const payloads = 2000
	c, random := openTest(t), rand.New(rand.NewPCG(1, 71))
	want := map[int64][]int64{}
	add := func(from int64) {
		write(t, c, func(tx *Tx) (err error) {
			for id := from; id < from+payloads/2 && err == nil; id++ {
				entries := []ChunkRef{{10 * id, 1}, {10 * max(1, id-random.Int64N(20)), 1}, {10*id + 1, 1}}
				if id%500 == 0 {
					entries[2].Chunk = 10
				}
				for _, e := range entries {
					want[e.Chunk] = append(want[e.Chunk], id)
				}
				err = tx.PutPayload(&Payload{Digest: digest.Digest{byte(id), byte(id >> 8)}, Size: 3}, slices.Values(entries))
			}
			return err
		})
	}
	// cost checks the sharers of a chunk, and returns SQLite's instructions for them.
	cost := func(chunk int64) (steps int) {
		read(t, c, LatestRevision, func(v *View) error {
			var got []int64
			err := v.eachManifestUse(map[int64]bool{chunk: true}, func(payload, _ int64) { got = append(got, payload) })
			if !slices.Equal(got, want[chunk]) {
				t.Errorf("chunk %d is in %v, not %v", chunk, got, want[chunk])
			}
			for s := range maps.Values(v.conn.stmts) {
				steps += s.Status(sqlite3.STMTSTATUS_VM_STEP, true)
			}
			return err
		})
		return steps
	}
	add(1)
	clear(c.manifestIndex.payloadRangeByBlock) // those were of an earlier writer
	all := cost(20)
	add(1 + payloads/2)
	cost(10)
	for chunk := int64(100); chunk < 10*payloads; chunk += 130 {
		if steps := cost(chunk); steps > all/10 {
			t.Fatalf("chunk %d takes %d steps, and half of the manifests %d", chunk, steps, all)
		}
	}
}

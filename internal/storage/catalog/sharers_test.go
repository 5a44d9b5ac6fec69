package catalog

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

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
		read(t, c, Live, func(v *View) error {
			var got []int64
			err := v.eachSharer(map[int64]bool{chunk: true}, func(payload, _ int64) { got = append(got, payload) })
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
	clear(c.sharers.blocks) // those were of an earlier writer
	all := cost(20)
	add(1 + payloads/2)
	cost(10)
	for chunk := int64(100); chunk < 10*payloads; chunk += 130 {
		if steps := cost(chunk); steps > all/10 {
			t.Fatalf("chunk %d takes %d steps, and half of the manifests %d", chunk, steps, all)
		}
	}
}

package catalog

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

func TestRunsHoldTheirEntitiesAfterAnyEdits(t *testing.T) {
	c, random, want := openTest(t), rand.New(rand.NewPCG(1, 1)), make(map[int64]bool)
	for round := range 300 {
		write(t, c, func(tx *Tx) error {
			for range []int{1, 2, 50, 600}[random.IntN(4)] {
				entity, row := 1+random.Int64N(int64(20*round+1)), &AttributeRow{Name: "a", Value: []byte("term"), Until: forever}
				var err error
				if want[entity] {
					delete(want, entity)
					err = tx.indexAttribute(entity, row, nil)
				} else {
					want[entity] = true
					err = tx.indexAttribute(entity, nil, row)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
		read(t, c, LatestRevision, func(v *View) error {
			var got []int64
			runs := 0
			err := v.Runs(valuekey.Only("term"), false, func(_ string, entities []int64) bool {
				got, runs = append(got, entities...), runs+1
				return true
			})
			if !slices.Equal(got, slices.Sorted(maps.Keys(want))) || runs > 3+len(got)/(runBytes/8) {
				t.Fatalf("round %d: %d runs have %d entities, want %d", round, runs, len(got), len(want))
			}
			return err
		})
	}
}

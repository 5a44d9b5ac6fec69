package importer

import "testing"

func TestCommitsGrowWithTheDatabaseWithinBounds(t *testing.T) {
	for _, c := range []struct {
		entities         int64
		attributes, want int
	}{
		{0, 100, 1024},
		{120_000, 100, 10_000},
		{10_000_000, 100, maxBatchItems},
		{10_000_000, 2048, 2048},
		{10_000_000, 8 << 10, 1024},
		{10_000_000, 64 << 10, 256},
	} {
		im := importer{lastEntity: c.entities}
		item := &Item{Attributes: make([]byte, c.attributes)}
		var next nextCommit
		for !im.isBatchFull(&next) {
			next.add(item)
		}
		if len(next.items) != c.want {
			t.Errorf("beside %d entities, with attributes of %d bytes: %d items, want %d", c.entities, c.attributes, len(next.items), c.want)
		}
	}
}

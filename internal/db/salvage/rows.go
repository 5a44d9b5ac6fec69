package salvage

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Rows are the row ids of the new file's chunks and payloads.
//
// Replicas refer to chunks by row id, and compare only their last rows to see whether one
// continues another. A salvaged file must therefore be the old one row for row, or share
// no row with it: anything between would be pushed, and corrupt the bucket.
type Rows struct {
	Chunks, Payloads map[digest.Digest]int64
	// Kept reports that they are the old file's.
	Kept bool
}

// number gives the plan its rows.
func (plan *Plan) number(f *Found) {
	old := Rows{make(map[digest.Digest]int64), make(map[digest.Digest]int64), true}
	var chunk, payload int64 // the last ids
	for id, c := range f.Chunks {
		old.Chunks[c.Digest], chunk = id, max(chunk, id)
	}
	for id, p := range f.Payloads {
		old.Payloads[p.Digest], payload = id, max(payload, id)
	}
	complete := f.LogWhole && len(plan.Incomplete) == 0 && len(plan.Transactions) == len(f.Log) &&
		int64(len(old.Chunks)) == chunk && int64(len(old.Payloads)) == payload

	// New ids begin beyond those of lost rows, and at random, so that two salvages of one
	// database do not pass for each other either.
	chunk += int64(len(f.Stored)) + rand.Int64N(1<<8)
	payload += int64(len(plan.Payloads)) + rand.Int64N(1<<20)
	fresh := Rows{make(map[digest.Digest]int64), make(map[digest.Digest]int64), false}
	for _, p := range plan.Payloads {
		payload++
		fresh.Payloads[p.Digest] = payload
		for _, c := range p.Chunks {
			if fresh.Chunks[c] == 0 {
				chunk++
				fresh.Chunks[c] = chunk
			}
		}
	}

	plan.Rows = fresh
	anyID := func(int64, int64) bool { return true }
	if complete && maps.EqualFunc(old.Chunks, fresh.Chunks, anyID) && maps.EqualFunc(old.Payloads, fresh.Payloads, anyID) {
		plan.Rows = old
		// Tables that are filled in the order of their ids have full pages.
		slices.SortFunc(plan.Payloads, func(a, b *Payload) int { return cmp.Compare(old.Payloads[a.Digest], old.Payloads[b.Digest]) })
	}
}

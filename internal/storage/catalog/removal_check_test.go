package catalog

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// openForRemovals returns tables with the directories /a (1) and /a/b (2), and the file /a/b/f (3). The file /x (5)
// has taken the name of a removed one (4). Payload 1 has one chunk. Payload 2 has the chunks 2 and 3, and no file.
func openForRemovals(t *testing.T) *Catalog {
	t.Helper()
	c := openTest(t)
	content := publish(t, c, 1)
	write(t, c, func(tx *Tx) error {
		first, second := Chunk{Digest: digest.Digest{2}, Offset: 128, Size: 10, StoredSize: 10}, Chunk{Digest: digest.Digest{3}, Offset: 192, Size: 10, StoredSize: 10}
		err := errors.Join(tx.PutChunk(&first), tx.PutChunk(&second))
		return errors.Join(err, tx.PutPayload(&Payload{Digest: digest.Digest{4}, Size: 20}, slices.Values([]ChunkRef{{first.ID, 10}, {second.ID, 10}})))
	})
	file := func(entity, parent int64, name string) []Fact {
		return append(node(entity, parent, name), DigestFact(entity, AttributeDigest, content))
	}
	apply(t, c, 6, slices.Concat(node(1, Root, "a"), node(2, 1, "b"), file(3, 2, "f"), file(4, Root, "x"))...)
	apply(t, c, 7, slices.Concat(NodeRemoval(&Node{Entity: 4, File: true}), file(5, Root, "x"))...)
	return c
}

func TestARemovalThatBreaksTheTablesIsRefused(t *testing.T) {
	replace := func(entity int64, facts ...Fact) Removal {
		return Removal{Edits: []TransactionEdit{{Transaction: 6, Entities: []int64{entity}, Facts: facts}}}
	}
	content := DigestFact(2, AttributeDigest, digest.Digest{1})
	for name, c := range map[string]struct {
		removal Removal
		want    string
	}{
		"a file is purged":                     {replace(3), ""},
		"a past file had a name that is taken": {replace(4, node(4, Root, "x")...), ""},
		"unused content goes":                  {Removal{Payloads: []int64{2}, Chunks: []int64{2, 3}}, ""},
		"a directory with children goes":       {replace(2), "is not a directory"},
		"a directory becomes a file":           {replace(2, append(node(2, 1, "b"), content)...), "is not a directory"},
		"a parent is missing":                  {replace(3, node(3, 4, "f")...), "is not a directory"},
		"a directory is inside itself":         {replace(1, node(1, 2, "a")...), "not reachable"},
		"a name is given twice":                {replace(3, node(3, Root, "x")...), "same name"},
		"the payload of a file goes":           {Removal{Payloads: []int64{1}}, "a file has it"},
		"the only chunk of a payload goes":     {Removal{Chunks: []int64{1}}, "payload"},
		"one of a payload's two chunks goes":   {Removal{Chunks: []int64{3}}, "payload"},
	} {
		t.Run(name, func(t *testing.T) {
			tables := openForRemovals(t)
			err := tables.Write(t.Context(), func(tx *Tx) error {
				to, err := tx.Position()
				to.Forgets++
				return errors.Join(err, tx.ApplyRemoval(t.Context(), &c.removal, to, func([]Payload, []Chunk) error { return nil }, func() error { return nil }))
			})
			isAsWanted := c.want == "" && err == nil || c.want != "" && errors.Is(err, ErrCorrupt) && strings.Contains(err.Error(), c.want)
			if !isAsWanted {
				t.Errorf("got %v, want %q", err, c.want)
			}
			problems := check(t, tables)
			if len(problems) > 0 {
				t.Error(problems)
			}
		})
	}
}

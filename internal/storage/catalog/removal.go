package catalog

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"time"
)

// Removal is what some forgets did to the rows that a replica has. It says which rows change,
// not why, so a replica needs no rule: the tree's tables follow from the log.
type Removal struct {
	ID ForgetID // of the last of these forgets
	// Purge says that paths were purged, so that no byte of what is gone should stay anywhere.
	Purge bool
	// All removes every transaction, in place of Edits. It is never encoded.
	All   bool
	Edits []Edit // ascending
	// Payloads and Chunks are rows, ascending. A replica may never have had some of them.
	Payloads, Chunks []int64
	Gaps             Gaps // all that there are afterward
}

// Ranges returns the first and the last revision of each gap in which a transaction was edited.
func (r *Removal) Ranges() (ranges [][2]int64) {
	for _, g := range r.Gaps {
		i, _ := slices.BinarySearchFunc(r.Edits, g.first, func(e Edit, id int64) int { return cmp.Compare(e.Transaction, id) })
		if i < len(r.Edits) && r.Edits[i].Transaction <= g.last {
			ranges = append(ranges, [2]int64{g.first, g.last})
		}
	}
	return ranges
}

// Edit replaces what a transaction says about some entities.
type Edit struct {
	Transaction int64
	Gone        bool    // nothing is left of it
	Entities    []int64 // ascending
	Facts       []Fact  // what it says about them from now on
}

// Apply returns a transaction's facts after the edit.
func (e *Edit) Apply(facts []Fact) (out []Fact) {
	now := make(map[int64][]Fact)
	for group := range ByEntity(e.Facts) {
		now[group[0].Entity] = group
	}
	for group := range ByEntity(facts) {
		if _, edited := slices.BinarySearch(e.Entities, group[0].Entity); edited {
			group = now[group[0].Entity]
		}
		out = append(out, group...)
	}
	return out
}

// ByEntity yields the facts of one entity after the other.
func ByEntity(facts []Fact) func(yield func([]Fact) bool) {
	return func(yield func([]Fact) bool) {
		for rest := facts; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].Entity == rest[0].Entity {
				n++
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// RemovalSince returns what this file has forgotten since it was at a position, or nil if the
// journal does not reach back that far.
func (v *View) RemovalSince(at Position) (*Removal, error) {
	last, listed, err := v.lastForget()
	if err != nil || !listed && last.last != at.Forgets {
		return nil, err
	}
	r, edited, reached := &Removal{ID: last.id}, make(map[int64][]int64), last.last
	err = v.journal(func(e *journalEntry) (bool, error) {
		if reached <= at.Forgets || e.last != reached || e.first == e.last || e.through < at.Transaction {
			return false, nil
		}
		c, err := decodeChanges(e.changes)
		if err != nil {
			return false, err
		}
		for _, record := range c.records {
			if record.id <= at.Transaction {
				edited[record.id] = append(edited[record.id], record.entities...)
			}
		}
		r.Payloads, r.Chunks, r.Purge = append(r.Payloads, c.payloads...), append(r.Chunks, c.chunks...), r.Purge || c.purge
		reached = e.first
		return true, nil
	})
	if err != nil || reached > at.Forgets {
		return nil, err
	}
	r.Payloads, r.Chunks = sortedSet(r.Payloads), sortedSet(r.Chunks)
	for _, id := range slices.Sorted(maps.Keys(edited)) {
		edit, err := v.edit(id, sortedSet(edited[id]))
		if err != nil {
			return nil, err
		}
		r.Edits = append(r.Edits, edit)
	}
	r.Gaps, err = v.Gaps()
	return r, err
}

func sortedSet(ids []int64) []int64 {
	slices.Sort(ids)
	return slices.Compact(ids)
}

// edit returns what a transaction says now about some entities.
func (v *View) edit(id int64, entities []int64) (Edit, error) {
	e := Edit{Transaction: id, Gone: true, Entities: entities}
	past := View{v.conn, id}
	err := past.Transactions(id, func(t *Transaction) bool {
		e.Gone = false
		for _, f := range t.Facts {
			if _, edited := slices.BinarySearch(entities, f.Entity); edited {
				e.Facts = append(e.Facts, f)
			}
		}
		return false
	})
	return e, err
}

// Before returns the gaps that end before a revision.
func (g Gaps) Before(revision int64) Gaps {
	n, _ := slices.BinarySearchFunc(g, revision, func(g gap, r int64) int { return cmp.Compare(g.last, r) })
	return g[:n:n]
}

// AppendRemoval appends the one encoding of a removal.
func AppendRemoval(out []byte, r *Removal) []byte {
	out = append(append(out, r.ID[:]...), flagByte(r.Purge))
	out = binary.AppendUvarint(AppendIDs(AppendIDs(out, r.Payloads), r.Chunks), uint64(len(r.Gaps)))
	for _, g := range r.Gaps {
		out = binary.AppendVarint(binary.AppendUvarint(binary.AppendUvarint(out, uint64(g.first)), uint64(g.last)), g.time.UnixNano())
	}
	for i := range r.Edits {
		e := &r.Edits[i]
		out = AppendIDs(append(out, flagByte(e.Gone)), e.Entities)
		out = appendBytes(out, AppendRecord(nil, &Transaction{ID: e.Transaction, Time: time.Unix(0, 0), Facts: e.Facts}))
	}
	return out
}

func flagByte(set bool) byte {
	if set {
		return 1
	}
	return 0
}

func (d *recordDecoder) flag() bool {
	b := d.byte()
	d.bad = d.bad || b > 1
	return b == 1
}

// DecodeRemoval is the reverse of AppendRemoval. Its error wraps ErrCorrupt.
func DecodeRemoval(b []byte) (*Removal, error) {
	d, r := recordDecoder{b: b}, new(Removal)
	copy(r.ID[:], d.take(uint64(len(r.ID))))
	r.Purge, r.Payloads, r.Chunks = d.flag(), d.ids(), d.ids()
	for n, last := d.uvarint(), int64(0); n > 0 && !d.bad; n-- {
		g := gap{d.id(), d.id(), time.Unix(0, d.varint()).UTC()}
		d.bad = d.bad || g.first <= last || g.last < g.first
		r.Gaps, last = append(r.Gaps, g), g.last+1
	}
	for last := int64(0); len(d.b) > 0 && !d.bad; {
		e := Edit{Gone: d.flag(), Entities: d.ids()}
		t, err := DecodeRecord(d.take(d.uvarint()))
		if d.bad = d.bad || err != nil || t.ID <= last || t.Time.UnixNano() != 0 || e.Gone && len(t.Facts) > 0; d.bad {
			break
		}
		if e.Transaction, last = t.ID, t.ID; len(t.Facts) > 0 {
			e.Facts = t.Facts
		}
		r.Edits = append(r.Edits, e)
	}
	if d.bad {
		return nil, corrupt("malformed removal")
	}
	return r, nil
}

package catalog

import (
	"cmp"
	"maps"
	"slices"
)

// Forgetting takes from the tables what no kept revision shows. It must cost what goes, not what
// stays, and must free nothing on the word of a damaged row.
//
// Invariants:
//
//   - Every kept revision reads as it did, except for what Also names.
//   - A payload stays while a node or a kept version references it, and a chunk while a payload has it.
//
// Steps:
//
//  1. Extend the gaps over the revisions that go (findGaps).
//  2. Find the versions that no kept revision shows (findVersions). Each was ended by a
//     transaction between a revision that goes and the next kept one, so only those are read.
//  3. Find their payloads and chunks that nothing else uses (forget_content.go).
//  4. Remove the rows (forget_rows.go), and rewrite the transactions that wrote them (forget_log.go).

// Forgetting lists what is removed when all revisions but some are forgotten: the
// versions that no kept revision shows, the payloads that only these versions
// referenced, and the chunks that only these payloads had.
type Forgetting struct {
	Versions     int64 // of nodes
	Payloads     []Payload
	PayloadBytes int64
	Chunks       []Chunk
	ChunkBytes   int64
	Transactions int64   // removed entirely
	Shared       int64   // payloads of purged files that other files keep
	Spared       []int64 // rows of the payloads that stay only for Exceptions.Spare
	// Keepers has the payloads that stay and have chunks of purged files, by row, with those chunks.
	Keepers map[int64]map[int64]bool

	keep     []int64 // ascending
	dropped  []int64 // the revisions that go, ascending
	gaps     Gaps    // as they will be; nil if they do not change
	also     Also
	versions []VersionID    // that go, ascending
	affected map[int64]bool // their entities
	ofPurged map[int64]bool // the payloads of purged files
	// edited has, for each transaction whose facts may change, the entities concerned.
	edited map[int64]map[int64]bool
	// changes has the attribute facts of the entities with many rows, by transaction.
	changes map[int64]map[int64][]Fact
}

// Exceptions change what a forget does with payloads that no kept version references.
type Exceptions struct {
	Unnamed bool    // those that no file ever referenced go
	Loose   bool    // so do the chunks that no payload has, as of unfinished uploads and pushes
	Release []int64 // these rows go too
	// Spare, if not nil, selects rows that stay all the same, unless a purged file had them.
	Spare func(payload int64) bool
}

// AttributePurge is written to the root directory by the commit of a purge, which changes the
// tree without a fact about it.
const AttributePurge = "stardust/purge"

// Also is what goes although kept revisions show it.
type Also struct {
	// Entities go from all revisions, the latest included. No other node may ever have been in one.
	Entities map[int64]bool
	// Versions are earlier ones of files. The version before each, if any, has the same place.
	Versions map[VersionID]bool
	// Notes get other values.
	Notes map[NoteID][]byte
}

// VersionID names a version of a node.
type VersionID struct{ Entity, Revision int64 }

// rewrites reports whether kept revisions change.
func (a *Also) rewrites() bool { return len(a.Entities)+len(a.Versions)+len(a.Notes) > 0 }

// stays reports whether an entity's version for the range [from, until) is kept.
func (f *Forgetting) stays(entity, from, until int64) bool {
	return !f.also.Entities[entity] && !f.also.Versions[VersionID{entity, from}] && f.keeps(from, until)
}

// removes reports whether a version is among those that go.
func (f *Forgetting) removes(id VersionID) bool {
	_, found := slices.BinarySearchFunc(f.versions, id, func(a, b VersionID) int {
		return cmp.Or(cmp.Compare(a.Entity, b.Entity), cmp.Compare(a.Revision, b.Revision))
	})
	return found
}

// keeps reports whether a kept revision is in the range [from, until).
func (f *Forgetting) keeps(from, until int64) bool {
	i, _ := slices.BinarySearch(f.keep, from)
	return i < len(f.keep) && f.keep[i] < until
}

// Forgetting computes what would be removed if only these revisions were kept:
// ascending, each a transaction's and readable, the last one among them. It fails while rows that
// say what is in use are damaged.
func (v *View) Forgetting(keep []int64, except Exceptions, also Also) (*Forgetting, error) {
	f := &Forgetting{
		keep: keep, also: also, affected: make(map[int64]bool), ofPurged: make(map[int64]bool),
		edited: make(map[int64]map[int64]bool), changes: make(map[int64]map[int64][]Fact),
	}
	if len(keep) == 0 { // nothing was ever committed
		f.keep = []int64{0}
	}
	if err := v.findGaps(f); err != nil {
		return nil, err
	}
	candidates := make(map[int64]bool) // payloads
	if err := v.findVersions(f, candidates); err != nil {
		return nil, err
	}
	if err := v.findContent(f, candidates, except); err != nil {
		return nil, err
	}
	return f, nil
}

// findGaps joins the existing gaps with the transactions that are not kept.
// When nothing is added, f.gaps stays nil.
func (v *View) findGaps(f *Forgetting) error {
	old, err := v.Gaps()
	if err != nil {
		return err
	}
	starts := slices.Clone(old)
	err = v.readableHeads(old, func(h *recordHead) {
		if _, kept := slices.BinarySearch(f.keep, h.id); !kept {
			starts = append(starts, gap{h.id, h.id, h.at})
			f.dropped = append(f.dropped, h.id)
		}
	})
	if err != nil || f.dropped == nil {
		return err
	}
	slices.Sort(f.dropped)
	slices.SortFunc(starts, func(a, b gap) int { return cmp.Compare(a.first, b.first) })
	for _, s := range starts {
		i, _ := slices.BinarySearch(f.keep, s.first)
		if i == len(f.keep) {
			return corrupt("revision %d is later than the last one", s.first)
		}
		s.last = f.keep[i] - 1
		if n := len(f.gaps); n == 0 || f.gaps[n-1].last != s.last {
			f.gaps = append(f.gaps, s)
		}
	}
	return nil
}

// findVersions finds the versions to remove, their nodes, and the payloads they reference.
func (v *View) findVersions(f *Forgetting, payloads map[int64]bool) error {
	entities, err := v.changedAfterDropped(f)
	if err != nil {
		return err
	}
	maps.Copy(entities, f.also.Entities)
	for id := range f.also.Versions {
		entities[id.Entity] = true
	}
	for _, entity := range slices.Sorted(maps.Keys(entities)) {
		all, err := v.wholeHistory(entity, f.keep[len(f.keep)-1])
		if err != nil {
			return err
		}
		for _, one := range all {
			if f.stays(entity, one.Revision, cmp.Or(one.Until, Live)) {
				continue
			}
			f.versions = append(f.versions, VersionID{entity, one.Revision})
			f.affected[entity] = true
			f.edit(entity, one.Revision, one.Until)
			if one.File {
				payloads[one.Payload] = true
			}
			if one.File && f.also.Entities[entity] {
				f.ofPurged[one.Payload] = true
			}
		}
	}
	f.Versions = int64(len(f.versions))
	return nil
}

// changedAfterDropped returns the nodes that were changed or removed between a revision that goes
// and the next kept one.
func (v *View) changedAfterDropped(f *Forgetting) (map[int64]bool, error) {
	entities := make(map[int64]bool)
	read := int64(0) // the last transaction that was
	for _, dropped := range f.dropped {
		if dropped < read {
			continue
		}
		read = dropped
		next := f.gaps.KeptFrom(dropped)
		err := v.Transactions(dropped+1, func(t *Transaction) bool {
			for i := range t.Facts {
				// A higher id was new in this transaction, which so ended no version of it.
				if entity := t.Facts[i].Entity; entity != Root && entity < read {
					entities[entity] = true
				}
			}
			read = t.ID
			return t.ID < next
		})
		if err != nil {
			return nil, err
		}
	}
	return entities, nil
}

// wholeHistory returns the versions of a node, the oldest first. It refuses versions that do not
// follow each other, or reach beyond the last revision, as a page that is out of date leaves them.
func (v *View) wholeHistory(entity, last int64) (all []Version, err error) {
	err = v.History(entity, func(one *Version) bool {
		all = append(all, *one)
		return true
	})
	if err != nil {
		return nil, err
	}
	for i, one := range all {
		leads := one.Removed || one.Until == 0
		if i+1 < len(all) {
			next := all[i+1].Revision
			leads = one.Until == next || one.Removed && one.Until < next
		}
		if !leads || max(one.Revision, one.Until) > last {
			return nil, corrupt("version %d of node %d does not lead to the next", one.Revision, entity)
		}
	}
	return all, nil
}

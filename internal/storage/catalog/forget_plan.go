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
//  4. Find the notes that go or get a new end (forget_notes.go).
//  5. Remove the rows (forget_apply.go), and rewrite the transactions that wrote them (forget_log.go).
//
// The first four only read. So a forget can be planned on a snapshot, and made in short commits
// (forget_steps.go). No step reads more than the rows around those that go, except to find unnamed content.
// So a page that is out of date could mislead them: the caller makes sure that the tables are sound.

// Forgetting lists what is removed when all revisions but some are forgotten: the
// versions that no kept revision shows, the payloads that only these versions
// referenced, and the chunks that only these payloads had.
type Forgetting struct {
	Versions     int64 // of nodes
	Payloads     []Payload
	PayloadBytes int64
	Chunks       []Chunk
	ChunkBytes   int64
	Shared       int64   // payloads of purged files that other files keep
	Spared       []int64 // rows of the payloads that stay only for Exceptions.Spare
	// Keepers has the payloads that stay and have chunks of purged files, by row, with those chunks.
	Keepers map[int64]map[int64]bool

	keep     []int64 // the revisions that stay, ascending
	dropped  Gaps    // one for each revision that goes, up to the next readable one; ascending
	gaps     Gaps    // as they will be
	also     Also
	versions []goneVersion // ascending
	notes    []noteEnd
	noted    map[string]span // the first and last transaction that wrote a note, of those that findVersions read
	ofPurged map[int64]bool  // the payloads of purged files
	resumes  bool            // it is a step after the first
	leaves   content         // what a step was to remove, or a later one, but stays
}

// goneVersion is a version that goes.
type goneVersion struct {
	VersionID
	until   int64 // zero if it is current
	payload int64 // zero for a directory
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

// AttributePurged is the note in which each purge records its paths. A forget keeps its last
// keptPurges values, although no kept revision may show them.
const (
	AttributePurged = "stardust/purged"
	keptPurges      = 1024
)

// Also is what goes although kept revisions show it.
type Also struct {
	// Entities go from all revisions, the latest included. No version that stays may lie in one.
	// They make the forget a purge, even if no node has them.
	Entities map[int64]bool
	// Cut are versions of files that a purge takes besides. Their revisions then lack those files.
	Cut map[VersionID]bool
	// Versions are earlier ones of files. The version before each, if any, has the same place.
	Versions map[VersionID]bool
	// Notes get other values.
	Notes map[NoteID][]byte
}

// VersionID names a version of a node.
type VersionID struct{ Entity, Revision int64 }

// rewrites reports whether kept revisions change.
func (a *Also) rewrites() bool { return len(a.Entities)+len(a.Versions)+len(a.Notes) > 0 }

// Purges reports whether a purge takes a version.
func (a *Also) Purges(id VersionID) bool { return a.Entities[id.Entity] || a.Cut[id] }

// stays reports whether an entity's version for the range [from, until) is kept.
func (f *Forgetting) stays(entity, from, until int64) bool {
	id := VersionID{entity, from}
	return !f.also.Purges(id) && !f.also.Versions[id] && f.keeps(from, until)
}

// removes reports whether a version is among those that go.
func (f *Forgetting) removes(id VersionID) bool {
	_, found := slices.BinarySearchFunc(f.versions, id, func(a goneVersion, b VersionID) int {
		return cmp.Or(cmp.Compare(a.Entity, b.Entity), cmp.Compare(a.Revision, b.Revision))
	})
	return found
}

// keeps reports whether a kept revision is in the range [from, until). from is a transaction's id.
func (f *Forgetting) keeps(from, until int64) bool { return f.gaps.KeptFrom(from) < until }

// changesHistory reports whether more goes than content.
func (f *Forgetting) changesHistory() bool {
	return len(f.dropped)+len(f.versions)+len(f.notes) > 0 || f.also.rewrites()
}

// Empty reports whether nothing goes.
func (f *Forgetting) Empty() bool { return !f.changesHistory() && len(f.Payloads)+len(f.Chunks) == 0 }

// Forgetting computes what would be removed if only some revisions were kept, and all after the
// last of them. They ascend, and each is a transaction's and readable. Without any, all stay.
// It fails while rows that say what is in use are damaged.
func (v *View) Forgetting(keep []int64, except Exceptions, also Also) (*Forgetting, error) {
	f := &Forgetting{keep: keep, also: also, noted: make(map[string]span), ofPurged: make(map[int64]bool)}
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
	return f, v.findNotes(f)
}

// ExpiringFiles calls fn with the last version of each removed file, if that goes when only some revisions are kept.
// They are as for [View.Forgetting], and it too costs only what goes.
func (v *View) ExpiringFiles(keep []int64, fn func(*Version) error) error {
	f := &Forgetting{keep: keep, noted: make(map[string]span)}
	if err := v.findGaps(f); err != nil {
		return err
	}
	entities, err := v.changedAfterDropped(f)
	if err != nil {
		return err
	}
	for entity := range entities {
		last, err := v.versionBefore(entity, Live)
		if err == nil && last.File && last.Removed && !f.keeps(last.Revision, last.Until) {
			err = fn(&last)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findGaps joins the existing gaps with the transactions that are not kept.
func (v *View) findGaps(f *Forgetting) error {
	old, err := v.Gaps()
	if err != nil || len(f.keep) == 0 {
		f.gaps = old
		return err
	}
	last := f.keep[len(f.keep)-1]
	if old.After(last) {
		return corrupt("revision %d is later than the last one", old[len(old)-1].first)
	}
	next := last // the readable revision after the one at hand
	seen := false
	err = v.At(last).readableHeads(old, func(h *recordHead) {
		_, kept := slices.BinarySearch(f.keep, h.id)
		if !kept {
			f.dropped = append(f.dropped, gap{h.id, next - 1, h.at})
		}
		next, seen = h.id, seen || h.id == last
	})
	if err != nil {
		return err
	}
	if last != 0 && !seen {
		return corrupt("revision %d is to be kept, but is not in the log", last)
	}
	slices.Reverse(f.dropped)
	f.gaps = old.with(f.dropped)
	return nil
}

// findVersions finds the versions to remove, and the payloads they reference.
func (v *View) findVersions(f *Forgetting, payloads map[int64]bool) error {
	last, err := v.LastRevision()
	if err != nil {
		return err
	}
	entities, err := v.changedAfterDropped(f)
	if err != nil {
		return err
	}
	maps.Copy(entities, f.also.Entities)
	for id := range f.also.Versions {
		entities[id.Entity] = true
	}
	for id := range f.also.Cut {
		entities[id.Entity] = true
	}
	through := Live // all later versions stay
	if len(f.keep) > 0 && len(f.also.Entities)+len(f.also.Versions) == 0 {
		through = f.keep[len(f.keep)-1]
	}
	for _, entity := range slices.Sorted(maps.Keys(entities)) {
		all, err := v.historyThrough(entity, through, last)
		if err != nil {
			return err
		}
		for _, one := range all {
			if f.stays(entity, one.Revision, cmp.Or(one.Until, Live)) {
				continue
			}
			f.versions = append(f.versions, goneVersion{VersionID{entity, one.Revision}, one.Until, one.Payload})
			if one.File {
				payloads[one.Payload] = true
			}
			if one.File && f.also.Purges(VersionID{entity, one.Revision}) {
				f.ofPurged[one.Payload] = true
			}
		}
	}
	f.Versions = int64(len(f.versions))
	return nil
}

// changedAfterDropped returns the nodes that were changed or removed between a revision that goes
// and the next kept one. It sets noted.
func (v *View) changedAfterDropped(f *Forgetting) (map[int64]bool, error) {
	entities := make(map[int64]bool)
	read := int64(0) // the last transaction that was
	for _, g := range f.dropped {
		dropped := g.first
		if dropped < read {
			continue
		}
		read = dropped
		next := f.gaps.KeptFrom(dropped)
		err := v.Transactions(dropped+1, func(t *Transaction) bool {
			for i := range t.Facts {
				entity, name := t.Facts[i].Entity, t.Facts[i].Attribute
				if entity == Root {
					f.noted[name] = span{cmp.Or(f.noted[name].from, t.ID), t.ID}
				} else if entity < read { // a higher id was new in this transaction, which so ended no version of it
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

// historyThrough returns the versions of a node, the oldest first, up to the first one after a revision. It refuses
// versions that do not follow each other, or reach beyond the last revision, as a page that is out of date leaves them.
func (v *View) historyThrough(entity, through, last int64) (all []Version, err error) {
	err = v.History(entity, func(one *Version) bool {
		all = append(all, *one)
		return one.Revision <= through
	})
	if err != nil {
		return nil, err
	}
	for i, one := range all {
		leads := one.Removed || one.Until == 0 || one.Revision > through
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

package catalog

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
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
//  3. Find their payloads and chunks that nothing else uses (forget_plan.go).
//  4. Find the notes that go or get a new end (forget_plan.go).
//  5. Remove the rows (forget_apply.go), and rewrite the transactions that wrote them (forget_apply.go).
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
	Exempt       []int64 // rows of the payloads that stay only for Exceptions.Keep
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
	Keep func(payload int64) bool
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
	Notes map[AnnotationID][]byte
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

// findContent lists those of some payloads that nothing references any more, and those of their
// chunks that no other payload has.
func (v *View) findContent(f *Forgetting, going map[int64]bool, except Exceptions) error {
	for _, id := range except.Release {
		going[id] = true
	}
	if except.Unnamed {
		if err := v.findUnnamed(going); err != nil {
			return err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(going)) {
		named, err := v.namedStill(f, id)
		if err != nil {
			return err
		}
		switch {
		case named && f.ofPurged[id]:
			f.Shared++
			delete(going, id)
		case named:
			delete(going, id)
		case !f.ofPurged[id] && except.Keep != nil && except.Keep(id):
			f.Exempt = append(f.Exempt, id)
			delete(going, id)
		}
	}
	if err := v.findPayloads(f, going); err != nil {
		return err
	}
	if err := v.findChunks(f, going, except.Loose); err != nil {
		return err
	}
	return v.findKeepers(f, going)
}

// findUnnamed adds the payloads that neither a node nor a version references.
func (v *View) findUnnamed(payloads map[int64]bool) error {
	return v.conn.query(`SELECT id FROM payload
		EXCEPT SELECT payload FROM node NOT INDEXED EXCEPT SELECT payload FROM version NOT INDEXED`,
		func(s *sqlite3.Stmt) (bool, error) {
			payloads[s.ColumnInt64(0)] = true
			return true, nil
		})
}

// Unnamed returns the payloads that nothing references, after all that a file got up to a revision. Each is
// true unless it is temporary.
func (v *View) Unnamed(revision int64) (map[digest.Digest]bool, error) {
	rows := make(map[int64]bool)
	last, err := v.conn.number(`SELECT max(payload) FROM
		(SELECT payload, revision FROM node UNION ALL SELECT payload, revision FROM version) WHERE revision <= ?`, revision)
	if err := cmp.Or(err, v.findUnnamed(rows)); err != nil {
		return nil, err
	}
	maps.DeleteFunc(rows, func(row int64, _ bool) bool { return row <= last })
	unnamed := make(map[digest.Digest]bool)
	for row := range rows {
		p, _, errFind := v.FindPayload(row)
		temporary, err := v.IsTemporary(p.Digest)
		if err := cmp.Or(errFind, err); err != nil {
			return nil, err
		}
		unnamed[p.Digest] = !temporary
	}
	return unnamed, nil
}

// namedStill reports whether a node or a kept version references a payload.
func (v *View) namedStill(f *Forgetting, payload int64) (named bool, err error) {
	err = v.conn.query(`SELECT entity, revision FROM node WHERE payload = ?`, func(s *sqlite3.Stmt) (bool, error) {
		named = !f.also.Purges(VersionID{s.ColumnInt64(0), s.ColumnInt64(1)})
		return !named, nil
	}, payload)
	if err != nil || named {
		return named, err
	}
	err = v.conn.query(`SELECT entity, revision, until FROM version WHERE payload = ?`, func(s *sqlite3.Stmt) (bool, error) {
		named = f.stays(s.ColumnInt64(0), s.ColumnInt64(1), s.ColumnInt64(2))
		return !named, nil
	}, payload)
	return named, err
}

// findPayloads lists the rows of the payloads that go.
func (v *View) findPayloads(f *Forgetting, going map[int64]bool) error {
	for _, id := range slices.Sorted(maps.Keys(going)) {
		p, found, err := v.FindPayload(id)
		if err != nil || !found {
			return cmp.Or(err, corrupt("payload row %d is missing", id))
		}
		f.Payloads = append(f.Payloads, p)
		f.PayloadBytes += p.Size
	}
	return nil
}

// findChunks lists the chunks that only the payloads that go have. With loose, the chunks that no
// payload has go too.
func (v *View) findChunks(f *Forgetting, going map[int64]bool, loose bool) error {
	chunks := make(map[int64]bool)
	if loose {
		// Most chunks are a payload's only one.
		err := v.conn.query(`SELECT id FROM chunk EXCEPT SELECT chunk FROM payload`, func(s *sqlite3.Stmt) (bool, error) {
			chunks[s.ColumnInt64(0)] = true
			return true, nil
		})
		if err != nil {
			return err
		}
	}
	// Two payloads that are the same one chunk would be one payload. So the chunk of a small
	// file can be shared only with a manifest.
	withSingles := false
	for i := range f.Payloads {
		p := &f.Payloads[i]
		withSingles = withSingles || p.Chunk == 0 && p.Size > 0
		if err := v.eachEntry(p, func(chunk int64) { chunks[chunk] = true }); err != nil {
			return err
		}
	}
	err := v.eachUse(chunks, withSingles, func(payload, chunk int64) {
		if !going[payload] {
			delete(chunks, chunk)
		}
	})
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(chunks)) {
		c, err := v.Chunk(id)
		if err != nil {
			return err
		}
		f.Chunks = append(f.Chunks, c)
		f.ChunkBytes += c.Kept()
	}
	return nil
}

// LooseBytes returns the size of the chunks that no payload has.
func (v *View) LooseBytes() (size int64, _ error) {
	var f Forgetting
	err := v.findChunks(&f, nil, true)
	for i := range f.Chunks {
		size += f.Chunks[i].Size
	}
	return size, err
}

// findKeepers finds the payloads that stay and have chunks of purged files.
func (v *View) findKeepers(f *Forgetting, going map[int64]bool) error {
	chunks := make(map[int64]bool)
	for id := range f.ofPurged {
		p, found, err := v.FindPayload(id)
		if err != nil || !found {
			return cmp.Or(err, corrupt("payload row %d is missing", id))
		}
		if err := v.eachEntry(&p, func(chunk int64) { chunks[chunk] = true }); err != nil {
			return err
		}
	}
	f.Keepers = make(map[int64]map[int64]bool)
	return v.eachUse(chunks, true, func(payload, chunk int64) {
		if !going[payload] {
			addTo(f.Keepers, payload, chunk)
		}
	})
}

// addTo adds a member to one of several sets.
func addTo(sets map[int64]map[int64]bool, key, member int64) {
	if sets[key] == nil {
		sets[key] = make(map[int64]bool)
	}
	sets[key][member] = true
}

// eachUse calls fn with each of some chunks and each manifest's payload that has it. With singles
// it also finds the payloads that are just that chunk. fn may delete from chunks.
func (v *View) eachUse(chunks map[int64]bool, singles bool, fn func(payload, chunk int64)) error {
	if len(chunks) == 0 {
		return nil
	}
	err := v.eachSharer(chunks, fn)
	if err != nil || !singles {
		return err
	}
	for id := range chunks {
		c, err := v.Chunk(id)
		if err != nil {
			return err
		}
		// Such a payload has its chunk's digest.
		err = v.conn.query(`SELECT id FROM payload `+byDigest+` AND chunk = ?2`, func(s *sqlite3.Stmt) (bool, error) {
			fn(s.ColumnInt64(0), id)
			return true, nil
		}, c.Digest[:], id)
		if err != nil {
			return err
		}
	}
	return nil
}

// eachEntry calls fn with the row of every chunk of a payload.
func (v *View) eachEntry(p *Payload, fn func(chunk int64)) error {
	for at := int64(0); at < p.Size; {
		segment, err := v.Segment(p, at)
		if err != nil {
			return err
		}
		for _, e := range segment.Entries {
			fn(e.Chunk)
		}
		at = segment.End()
	}
	return nil
}

// KeptFrom is [View.KeptFrom] after the forgetting.
func (f *Forgetting) KeptFrom(revision int64) int64 { return f.gaps.KeptFrom(revision) }

// Namer returns a version that references a payload and that a forgetting keeps, and whether there
// is one. It prefers a present file.
func (v *View) Namer(f *Forgetting, payload int64) (id VersionID, found bool, err error) {
	err = v.conn.query(`SELECT entity, revision, ?2 FROM node WHERE payload = ?1
		UNION ALL SELECT entity, revision, until FROM version WHERE payload = ?1`,
		func(s *sqlite3.Stmt) (bool, error) {
			id = VersionID{s.ColumnInt64(0), s.ColumnInt64(1)}
			found = f.stays(id.Entity, id.Revision, s.ColumnInt64(2))
			return !found, nil
		}, payload, Live)
	return id, found, err
}

// noteEnd is a note that goes, or that extends to its next kept value.
type noteEnd struct {
	AnnotationID
	until int64 // where it ends, or will end
	goes  bool
}

// findNotes finds the notes that no kept revision shows. Each kept note extends to the next kept
// one, if no other value came in between. Notes about versions that go are left to forgetNotes.
// The transaction that ended such a note, or began that next one, is among those of noted.
func (v *View) findNotes(f *Forgetting) error {
	for _, name := range slices.Sorted(maps.Keys(f.noted)) {
		version, ofVersion := VersionOfAnnotation(name)
		if ofVersion && f.removes(version) {
			continue
		}
		err := v.findEndsOfNote(f, name, f.noted[name])
		if err != nil {
			return err
		}
	}
	return nil
}

// findEndsOfNote is findNotes for the values of one note that begin within a span, and those before it up to a kept one.
func (v *View) findEndsOfNote(f *Forgetting, name string, within span) error {
	version, err := v.conn.version()
	if err != nil {
		return err
	}
	next := int64(0) // the revision of the next kept value
	purges := 0
	return v.conn.query(attributesOfEntity+`AND name = ? AND revision <= ? ORDER BY revision DESC`, func(s *sqlite3.Stmt) (bool, error) {
		a, err := scanAttribute(s, Root)
		if err != nil {
			return false, err
		}
		id := AnnotationID{a.Name, a.Revision}
		if name == AttributePurged && purges < keptPurges {
			purges++
			next = a.Revision
			return true, nil
		}
		if !f.keeps(a.Revision, a.Until) {
			f.notes = append(f.notes, noteEnd{id, a.Until, true})
			return true, nil
		}
		if next != 0 && a.Until != next && !f.keeps(a.Until, next) {
			f.notes = append(f.notes, noteEnd{id, next, false})
		}
		next = a.Revision
		return a.Revision >= within.from, nil
	}, Root, []byte(shortName(name, version)), within.until)
}

// forgetNotes gives notes their new values and ends, and removes those that go.
func (r *rewriting) forgetNotes() error {
	for id, value := range r.f.also.Notes {
		err := r.replaceNote(id, value)
		if err != nil {
			return err
		}
	}
	for _, end := range r.f.notes {
		err := r.endNote(end)
		if err != nil {
			return err
		}
	}
	return r.forgetVersionNotes()
}

// noteAt returns the last row of a note that begins at or before a revision, or the zero row.
func (t *Tx) noteAt(name string, revision int64) (AttributeRow, error) {
	stored, err := t.keptAttribute(AttributeRow{Name: name})
	if err != nil {
		return AttributeRow{}, err
	}
	return t.lastNote(stored.Name, revision)
}

// plannedNote returns the row of a note that the plan has seen.
func (r *rewriting) plannedNote(id AnnotationID) (AttributeRow, error) {
	row, err := r.noteAt(id.Name, id.Revision)
	if err == nil && row.Revision != id.Revision {
		err = corrupt("the note %q of revision %d is missing", id.Name, id.Revision)
	}
	return row, err
}

func (r *rewriting) replaceNote(id AnnotationID, value []byte) error {
	row, err := r.plannedNote(id)
	if err != nil {
		return err
	}
	r.edit(Root, row.Revision)
	err = r.dropAttribute(Root, &row)
	if err != nil {
		return err
	}
	row.Value = value
	return r.putAttribute(Root, &row)
}

func (r *rewriting) endNote(end noteEnd) error {
	row, err := r.plannedNote(end.AnnotationID)
	if err != nil {
		return err
	}
	if end.goes {
		return r.dropNote(&row)
	}
	r.edit(Root, row.Until, end.until)
	extended := row
	extended.Until = end.until
	return r.moveAttribute(Root, &row, &extended)
}

func (r *rewriting) dropNote(row *AttributeRow) error {
	r.edit(Root, row.Revision, row.Until)
	return r.dropAttribute(Root, row)
}

// forgetVersionNotes removes the notes about the versions that go. They may be younger than the plan.
func (r *rewriting) forgetVersionNotes() error {
	some := false
	err := r.AttributeRows(Root, versionNotes, func(*AttributeRow) bool {
		some = true
		return false
	})
	if err != nil || !some {
		return err
	}
	var rows []AttributeRow
	for _, version := range r.f.versions {
		err := r.AttributeRows(Root, version.AnnotationName(""), func(a *AttributeRow) bool {
			rows = append(rows, *a)
			return true
		})
		if err != nil {
			return err
		}
	}
	for i := range rows {
		err := r.dropNote(&rows[i])
		if err != nil {
			return err
		}
	}
	return nil
}

// noteFacts is factsLeft for the notes. A forget gives no transaction a note that it did not speak of.
func (r *rewriting) noteFacts(group []Fact, transaction int64) (facts []Fact, _ error) {
	var names []string
	for i := range group {
		names = append(names, group[i].Attribute)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		row, err := r.noteAt(name, transaction)
		switch {
		case err != nil:
			return nil, err
		case row.Revision == transaction:
			facts = append(facts, Raw(Root, name, row.Value))
		case row.Until == transaction:
			facts = append(facts, Retract(Root, name))
		}
	}
	return facts, nil
}

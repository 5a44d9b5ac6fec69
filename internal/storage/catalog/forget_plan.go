package catalog

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// A forget deletes from the tables everything that no kept revision contains. Its cost must depend on how much is
// deleted, not on how much is kept. It must never free anything on the evidence of a damaged row.
//
// Invariants:
//
//   - Every kept revision reads the same afterwards, except for ForgetPlan.extraRemovals.
//   - A payload is kept while a node or a kept version references it. A chunk is kept while a payload contains it.
//
// Steps:
//
//  1. Extend the gaps over the dropped revisions (findGaps).
//  2. Find the versions that no kept revision contains (findVersions). Each was ended by a transaction between a
//     dropped revision and the next kept revision, so only those transactions are read.
//  3. Find the payloads and chunks that only those versions use (findUnusedContent).
//  4. Find the annotation values to delete or to extend (findAnnotationChanges).
//  5. Delete the rows, and rewrite the transactions that wrote them (Tx.Forget).
//
// The first four steps only read. So a forget can be planned on a snapshot, and carried out in short commits; see
// [ForgetSteps]. Each step reads only the rows near the deleted rows, except for the search for unreferenced content. A
// stale page could therefore mislead the plan, so the caller must first check that the tables are intact.

// ForgetPlan is the plan of a forget. It lists the versions that no kept revision contains, the payloads that only
// those versions reference, and the chunks that only those payloads contain.
type ForgetPlan struct {
	Versions       int64 // the number of node versions to delete
	Payloads       []Payload
	PayloadBytes   int64
	Chunks         []Chunk
	ChunkBytes     int64
	SharedPayloads int64   // the number of payloads of purged files that other files still reference
	ExemptPayloads []int64 // row ids of the payloads that are kept only because of ForgetContentOptions.IsExempt
	// PurgedChunkUsers maps the row id of each kept payload that contains chunks of purged files to the set of those chunks.
	PurgedChunkUsers map[int64]map[int64]bool

	keptRevisions    []int64 // the kept revisions, ascending
	droppedRevisions Gaps    // one range per dropped revision, up to the next readable revision; ascending
	gaps             Gaps    // all forgotten ranges after the forget
	extraRemovals    ExtraRemovals
	versions         []deletedVersion // the versions to delete, ascending
	annotations      []annotationChange
	// By annotation name, the first and last transaction that wrote it, among those that findVersions read.
	annotationRanges map[string]revisionRange
	purgedPayloads   map[int64]bool // row ids of the payloads of purged files
	isLaterStep      bool           // this is a step of a forget, and not the first step
	retainedContent  contentSet     // content that this step or a later step was to delete, but that must be kept
}

// deletedVersion is a node version that a forget deletes.
type deletedVersion struct {
	VersionID
	until   int64 // zero if the version is current
	payload int64 // zero for a directory
}

// ForgetContentOptions adjusts which unreferenced content a forget deletes.
type ForgetContentOptions struct {
	DeleteUnreferenced bool    // also delete the payloads that no file ever referenced
	DeleteOrphanChunks bool    // also delete the chunks that belong to no payload, as left by unfinished uploads and pushes
	ReleasedPayloads   []int64 // row ids of further payloads to delete, unless a file references them
	// IsExempt, if not nil, selects payloads by row id that are kept although nothing references them. It does not
	// protect the payloads of purged files.
	IsExempt func(payload int64) bool
}

// AttributePurge is the annotation that identifies the commit of a purge. A purge changes the tree without any fact
// that describes the change.
const AttributePurge = "stardust/purge"

// AttributePurged is the annotation in which each purge records its paths. A forget keeps the annotation's last
// keptPurges values, even if no kept revision contains them.
const (
	AttributePurged = "stardust/purged"
	keptPurges      = 1024
)

// ExtraRemovals lists what a forget deletes or changes even in the revisions that it keeps.
type ExtraRemovals struct {
	// Entities are the nodes to delete from all revisions, including the latest. No kept version may have one of
	// them as its parent. If the set is not empty, the forget is a purge, even if no node has these entities.
	Entities map[int64]bool
	// Cut lists further file versions that a purge deletes. The file is then absent from the revisions that such a
	// version covered.
	Cut map[VersionID]bool
	// Versions lists past file versions to delete. The preceding version, if there is one, takes over their
	// revisions, and must have the same parent and name.
	Versions map[VersionID]bool
	// Notes maps stored annotation values to the values that replace them.
	Notes map[AnnotationID][]byte
}

// VersionID identifies a version of a node, by the node's entity and the revision at which the version begins.
type VersionID struct{ Entity, Revision int64 }

// changesKeptRevisions reports whether the forget changes revisions that it keeps.
func (a *ExtraRemovals) changesKeptRevisions() bool {
	return len(a.Entities)+len(a.Versions)+len(a.Notes) > 0
}

// Purges reports whether the purge deletes the version id.
func (a *ExtraRemovals) Purges(id VersionID) bool { return a.Entities[id.Entity] || a.Cut[id] }

// keepsVersion reports whether the forget keeps the version of an entity that covers the revisions [from, until).
func (f *ForgetPlan) keepsVersion(entity, from, until int64) bool {
	id := VersionID{entity, from}
	return !f.extraRemovals.Purges(id) && !f.extraRemovals.Versions[id] && f.keepsRevisionIn(from, until)
}

// deletesVersion reports whether the forget deletes the version id.
func (f *ForgetPlan) deletesVersion(id VersionID) bool {
	_, found := slices.BinarySearchFunc(f.versions, id, func(a deletedVersion, b VersionID) int {
		return cmp.Or(cmp.Compare(a.Entity, b.Entity), cmp.Compare(a.Revision, b.Revision))
	})
	return found
}

// versionsOf returns the versions of one entity that the forget deletes.
func (f *ForgetPlan) versionsOf(entity int64) []deletedVersion {
	byEntity := func(v deletedVersion, entity int64) int { return cmp.Compare(v.Entity, entity) }
	first, _ := slices.BinarySearchFunc(f.versions, entity, byEntity)
	end, _ := slices.BinarySearchFunc(f.versions, entity+1, byEntity)
	return f.versions[first:end]
}

// keepsRevisionIn reports whether the range [from, until) contains a kept revision. from must be a transaction's
// id.
func (f *ForgetPlan) keepsRevisionIn(from, until int64) bool {
	return f.gaps.FirstKeptAtOrAfter(from) < until
}

// changesHistory reports whether the forget changes anything besides payloads and chunks.
func (f *ForgetPlan) changesHistory() bool {
	return len(f.droppedRevisions)+len(f.versions)+len(f.annotations) > 0 || f.extraRemovals.changesKeptRevisions()
}

// Empty reports whether the forget changes nothing.
func (f *ForgetPlan) Empty() bool { return !f.changesHistory() && len(f.Payloads)+len(f.Chunks) == 0 }

// PlanForget plans a forget that keeps the revisions in keep, and all revisions after the last of them. keep must
// ascend, and each element must be the id of a readable transaction. If keep is empty, all revisions are kept. It
// fails if a row that determines what is in use is damaged.
func (v *View) PlanForget(keep []int64, except ForgetContentOptions, also ExtraRemovals) (*ForgetPlan, error) {
	f := &ForgetPlan{keptRevisions: keep, extraRemovals: also, annotationRanges: make(map[string]revisionRange), purgedPayloads: make(map[int64]bool)}
	if err := v.findGaps(f); err != nil {
		return nil, err
	}
	candidates := make(map[int64]bool) // row ids of the payloads that may become unreferenced
	if err := v.findVersions(f, candidates); err != nil {
		return nil, err
	}
	if err := v.findUnusedContent(f, candidates, except); err != nil {
		return nil, err
	}
	return f, v.findAnnotationChanges(f)
}

// ExpiringFiles calls fn with the last version of each removed file, if a forget would delete that version. keep
// lists the kept revisions, as for [View.PlanForget]. The cost depends only on the dropped revisions.
func (v *View) ExpiringFiles(keep []int64, fn func(*Version) error) error {
	f := &ForgetPlan{keptRevisions: keep, annotationRanges: make(map[string]revisionRange)}
	if err := v.findGaps(f); err != nil {
		return err
	}
	entities, err := v.nodesChangedInDroppedRanges(f)
	if err != nil {
		return err
	}
	for entity := range entities {
		last, err := v.versionBefore(entity, LatestRevision)
		if err == nil && last.File && last.Removed && !f.keepsRevisionIn(last.Revision, last.Until) {
			err = fn(&last)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findGaps sets f.droppedRevisions to the readable revisions that are not kept, and f.gaps to their union with the
// existing gaps.
func (v *View) findGaps(f *ForgetPlan) error {
	old, err := v.Gaps()
	if err != nil || len(f.keptRevisions) == 0 {
		f.gaps = old
		return err
	}
	last := f.keptRevisions[len(f.keptRevisions)-1]
	if old.HasAfter(last) {
		return corrupt("revision %d is later than the last one", old[len(old)-1].first)
	}
	next := last // the readable revision that follows the one being visited
	seen := false
	err = v.At(last).readableRecordHeaders(old, func(h *recordHeader) {
		_, kept := slices.BinarySearch(f.keptRevisions, h.id)
		if !kept {
			f.droppedRevisions = append(f.droppedRevisions, revisionGap{h.id, next - 1, h.at})
		}
		next, seen = h.id, seen || h.id == last
	})
	if err != nil {
		return err
	}
	if last != 0 && !seen {
		return corrupt("revision %d is to be kept, but is not in the log", last)
	}
	slices.Reverse(f.droppedRevisions)
	f.gaps = old.union(f.droppedRevisions)
	return nil
}

// findVersions lists the versions to delete in f, and adds the payloads that they reference to payloads.
func (v *View) findVersions(f *ForgetPlan, payloads map[int64]bool) error {
	last, err := v.LastRevision()
	if err != nil {
		return err
	}
	entities, err := v.nodesChangedInDroppedRanges(f)
	if err != nil {
		return err
	}
	maps.Copy(entities, f.extraRemovals.Entities)
	for id := range f.extraRemovals.Versions {
		entities[id.Entity] = true
	}
	for id := range f.extraRemovals.Cut {
		entities[id.Entity] = true
	}
	through := LatestRevision // all versions after this revision are kept
	if len(f.keptRevisions) > 0 && len(f.extraRemovals.Entities)+len(f.extraRemovals.Versions) == 0 {
		through = f.keptRevisions[len(f.keptRevisions)-1]
	}
	for _, entity := range slices.Sorted(maps.Keys(entities)) {
		all, err := v.historyThrough(entity, through, last)
		if err != nil {
			return err
		}
		for _, one := range all {
			if f.keepsVersion(entity, one.Revision, cmp.Or(one.Until, LatestRevision)) {
				continue
			}
			f.versions = append(f.versions, deletedVersion{VersionID{entity, one.Revision}, one.Until, one.Payload})
			if one.File {
				payloads[one.Payload] = true
			}
			if one.File && f.extraRemovals.Purges(VersionID{entity, one.Revision}) {
				f.purgedPayloads[one.Payload] = true
			}
		}
	}
	f.Versions = int64(len(f.versions))
	return nil
}

// nodesChangedInDroppedRanges returns the nodes that were changed or removed between a dropped revision and the next
// kept revision. It also fills f.annotationRanges.
func (v *View) nodesChangedInDroppedRanges(f *ForgetPlan) (map[int64]bool, error) {
	entities := make(map[int64]bool)
	read := int64(0) // the last transaction that was read
	for _, g := range f.droppedRevisions {
		dropped := g.first
		if dropped < read {
			continue
		}
		read = dropped
		next := f.gaps.FirstKeptAtOrAfter(dropped)
		err := v.Transactions(dropped+1, func(t *Transaction) bool {
			for i := range t.Facts {
				entity, name := t.Facts[i].Entity, t.Facts[i].Attribute
				if entity == Root {
					f.annotationRanges[name] = revisionRange{cmp.Or(f.annotationRanges[name].from, t.ID), t.ID}
				} else if entity < read { // a higher entity was created by this transaction, so it had no version to end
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

// historyThrough returns the versions of a node, the oldest first, up to the first version after the revision
// through. It reports corruption if the versions are not contiguous, or extend beyond the revision last. A stale
// page can cause either.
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

// findUnusedContent lists in f the candidate payloads that nothing references after the forget, and the chunks that
// only those payloads contain. It removes the payloads that are kept from deleted, the set of candidates.
func (v *View) findUnusedContent(f *ForgetPlan, deleted map[int64]bool, except ForgetContentOptions) error {
	for _, id := range except.ReleasedPayloads {
		deleted[id] = true
	}
	if except.DeleteUnreferenced {
		if err := v.findUnreferenced(deleted); err != nil {
			return err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(deleted)) {
		named, err := v.isStillReferenced(f, id)
		if err != nil {
			return err
		}
		switch {
		case named && f.purgedPayloads[id]:
			f.SharedPayloads++
			delete(deleted, id)
		case named:
			delete(deleted, id)
		case !f.purgedPayloads[id] && except.IsExempt != nil && except.IsExempt(id):
			f.ExemptPayloads = append(f.ExemptPayloads, id)
			delete(deleted, id)
		}
	}
	if err := v.findPayloads(f, deleted); err != nil {
		return err
	}
	if err := v.findChunks(f, deleted, except.DeleteOrphanChunks); err != nil {
		return err
	}
	return v.findPurgedChunkUsers(f, deleted)
}

// findUnreferenced adds to payloads the row id of every payload that no node and no past version references.
func (v *View) findUnreferenced(payloads map[int64]bool) error {
	return v.conn.query(`SELECT id FROM payload
		EXCEPT SELECT payload FROM node NOT INDEXED EXCEPT SELECT payload FROM version NOT INDEXED`,
		func(s *sqlite3.Stmt) (bool, error) {
			payloads[s.ColumnInt64(0)] = true
			return true, nil
		})
}

// UnreferencedPayloads returns the digests of the payloads that no file references. It omits the payloads that are older than
// the newest payload that a file got up to revision. A digest maps to false if its payload is temporary, and to
// true otherwise.
func (v *View) UnreferencedPayloads(revision int64) (map[digest.Digest]bool, error) {
	rows := make(map[int64]bool)
	last, err := v.conn.queryInt(`SELECT max(payload) FROM
		(SELECT payload, revision FROM node UNION ALL SELECT payload, revision FROM version) WHERE revision <= ?`, revision)
	if err := cmp.Or(err, v.findUnreferenced(rows)); err != nil {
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

// isStillReferenced reports whether a node or a version that f keeps references a payload.
func (v *View) isStillReferenced(f *ForgetPlan, payload int64) (named bool, err error) {
	err = v.conn.query(`SELECT entity, revision FROM node WHERE payload = ?`, func(s *sqlite3.Stmt) (bool, error) {
		named = !f.extraRemovals.Purges(VersionID{s.ColumnInt64(0), s.ColumnInt64(1)})
		return !named, nil
	}, payload)
	if err != nil || named {
		return named, err
	}
	err = v.conn.query(`SELECT entity, revision, until FROM version WHERE payload = ?`, func(s *sqlite3.Stmt) (bool, error) {
		named = f.keepsVersion(s.ColumnInt64(0), s.ColumnInt64(1), s.ColumnInt64(2))
		return !named, nil
	}, payload)
	return named, err
}

// findPayloads loads the rows of the payloads in deleted into f.Payloads.
func (v *View) findPayloads(f *ForgetPlan, deleted map[int64]bool) error {
	f.Payloads = slices.Grow(f.Payloads, len(deleted))
	for _, id := range slices.Sorted(maps.Keys(deleted)) {
		p, found, err := v.FindPayload(id)
		if err != nil || !found {
			return cmp.Or(err, corrupt("payload row %d is missing", id))
		}
		f.Payloads = append(f.Payloads, p)
		f.PayloadBytes += p.Size
	}
	return nil
}

// findChunks lists in f the chunks that only the payloads in deleted contain. If loose is set, it also lists the
// chunks that belong to no payload.
func (v *View) findChunks(f *ForgetPlan, deleted map[int64]bool, loose bool) error {
	chunks := make(map[int64]bool)
	if loose {
		// Most chunks are the only chunk of a payload, so rule those out first.
		err := v.conn.query(`SELECT id FROM chunk EXCEPT SELECT chunk FROM payload`, func(s *sqlite3.Stmt) (bool, error) {
			chunks[s.ColumnInt64(0)] = true
			return true, nil
		})
		if err != nil {
			return err
		}
	}
	// Two payloads that consist of the same single chunk would be one payload. So the chunk of a single-chunk
	// payload can be shared only with payloads that have a manifest.
	withSingles := false
	for i := range f.Payloads {
		p := &f.Payloads[i]
		withSingles = withSingles || p.SingleChunkID == 0 && p.Size > 0
		if err := v.eachChunkOf(p, func(chunk int64) { chunks[chunk] = true }); err != nil {
			return err
		}
	}
	err := v.eachChunkUse(chunks, withSingles, func(payload, chunk int64) {
		if !deleted[payload] {
			delete(chunks, chunk)
		}
	})
	if err != nil {
		return err
	}
	f.Chunks = slices.Grow(f.Chunks, len(chunks))
	for _, id := range slices.Sorted(maps.Keys(chunks)) {
		c, err := v.Chunk(id)
		if err != nil {
			return err
		}
		f.Chunks = append(f.Chunks, c)
		f.ChunkBytes += c.LocalBytes()
	}
	return nil
}

// OrphanChunkBytes returns the total size of the chunks that belong to no payload.
func (v *View) OrphanChunkBytes() (size int64, _ error) {
	var f ForgetPlan
	err := v.findChunks(&f, nil, true)
	for i := range f.Chunks {
		size += f.Chunks[i].Size
	}
	return size, err
}

// findPurgedChunkUsers finds the kept payloads that contain chunks of purged files, and records them in f.
func (v *View) findPurgedChunkUsers(f *ForgetPlan, deleted map[int64]bool) error {
	chunks := make(map[int64]bool)
	for id := range f.purgedPayloads {
		p, found, err := v.FindPayload(id)
		if err != nil || !found {
			return cmp.Or(err, corrupt("payload row %d is missing", id))
		}
		if err := v.eachChunkOf(&p, func(chunk int64) { chunks[chunk] = true }); err != nil {
			return err
		}
	}
	f.PurgedChunkUsers = make(map[int64]map[int64]bool)
	return v.eachChunkUse(chunks, true, func(payload, chunk int64) {
		if !deleted[payload] {
			addToSet(f.PurgedChunkUsers, payload, chunk)
		}
	})
}

// addToSet adds member to the set sets[key], which it creates if needed.
func addToSet(sets map[int64]map[int64]bool, key, member int64) {
	if sets[key] == nil {
		sets[key] = make(map[int64]bool)
	}
	sets[key][member] = true
}

// eachChunkUse calls fn for each pair of a chunk in chunks and a payload whose manifest contains that chunk. If
// singles is set, it also reports the payloads that consist of just that chunk, which have no manifest. fn may
// delete from chunks.
func (v *View) eachChunkUse(chunks map[int64]bool, singles bool, fn func(payload, chunk int64)) error {
	if len(chunks) == 0 {
		return nil
	}
	err := v.eachManifestUse(chunks, fn)
	if err != nil || !singles {
		return err
	}
	for id := range chunks {
		c, err := v.Chunk(id)
		if err != nil {
			return err
		}
		// A single-chunk payload has the same digest as its chunk.
		err = v.conn.query(`SELECT id FROM payload `+whereDigest+` AND chunk = ?2`, func(s *sqlite3.Stmt) (bool, error) {
			fn(s.ColumnInt64(0), id)
			return true, nil
		}, c.Digest[:], id)
		if err != nil {
			return err
		}
	}
	return nil
}

// eachChunkOf calls fn with the row id of every chunk of a payload.
func (v *View) eachChunkOf(p *Payload, fn func(chunk int64)) error {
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

// FirstKeptAtOrAfter returns the first revision, at or after the given one, that will be readable after the forget.
func (f *ForgetPlan) FirstKeptAtOrAfter(revision int64) int64 {
	return f.gaps.FirstKeptAtOrAfter(revision)
}

// KeptVersionsWith returns, for each file, the last version that references a payload and that the forget f keeps.
// Current versions come first.
func (v *View) KeptVersionsWith(f *ForgetPlan, payload int64) (kept []VersionID, err error) {
	isListed := make(map[int64]bool)
	err = v.conn.query(`SELECT entity, revision, ?2 FROM node WHERE payload = ?1
		UNION ALL SELECT entity, revision, until FROM version WHERE payload = ?1 ORDER BY 3 DESC, 1`,
		func(s *sqlite3.Stmt) (bool, error) {
			id := VersionID{s.ColumnInt64(0), s.ColumnInt64(1)}
			if !isListed[id.Entity] && f.keepsVersion(id.Entity, id.Revision, s.ColumnInt64(2)) {
				isListed[id.Entity] = true
				kept = append(kept, id)
			}
			return true, nil
		}, payload, LatestRevision)
	return kept, err
}

// annotationChange is an annotation value that a forget either deletes, or extends up to the next kept value.
type annotationChange struct {
	AnnotationID
	until     int64 // where a deleted value ends, or where an extended value will end
	isDeleted bool
}

// findAnnotationChanges lists in f the annotation values that no kept revision contains. Each kept value is
// extended up to the next kept value, if no kept revision lies between them. Annotations about deleted versions are
// left to forgetVersionAnnotations. Only the annotations in f.annotationRanges are examined: the transaction that
// ended a deleted value, or began the next kept value, is among those that findVersions read.
func (v *View) findAnnotationChanges(f *ForgetPlan) error {
	for _, name := range slices.Sorted(maps.Keys(f.annotationRanges)) {
		version, ofVersion := VersionOfAnnotation(name)
		if ofVersion && f.deletesVersion(version) {
			continue
		}
		err := v.findChangesOfAnnotation(f, name, f.annotationRanges[name])
		if err != nil {
			return err
		}
	}
	return nil
}

// findChangesOfAnnotation does the work of findAnnotationChanges for one annotation. It examines the values that
// begin in the span within, and earlier values back to the first one that is kept.
func (v *View) findChangesOfAnnotation(f *ForgetPlan, name string, within revisionRange) error {
	storedName, err := v.storedAttributeName(name)
	if err != nil {
		return err
	}
	next := int64(0) // the revision of the next kept value
	purges := 0
	return v.conn.query(selectEntityAttributes+`AND name = ? AND revision <= ? ORDER BY revision DESC`, func(s *sqlite3.Stmt) (bool, error) {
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
		if !f.keepsRevisionIn(a.Revision, a.Until) {
			f.annotations = append(f.annotations, annotationChange{id, a.Until, true})
			return true, nil
		}
		if next != 0 && a.Until != next && !f.keepsRevisionIn(a.Until, next) {
			f.annotations = append(f.annotations, annotationChange{id, next, false})
		}
		next = a.Revision
		return a.Revision >= within.from, nil
	}, Root, storedName, within.until)
}

// forgetAnnotations replaces, extends and deletes annotation values as the plan specifies.
func (r *forgetter) forgetAnnotations() error {
	for id, value := range r.plan.extraRemovals.Notes {
		err := r.replaceAnnotationValue(id, value)
		if err != nil {
			return err
		}
	}
	for _, end := range r.plan.annotations {
		err := r.applyAnnotationChange(end)
		if err != nil {
			return err
		}
	}
	return r.forgetVersionAnnotations()
}

// annotationAt returns the last row of an annotation that begins at or before revision, or the zero row.
func (t *Tx) annotationAt(name string, revision int64) (AttributeRow, error) {
	return t.lastAnnotationRow(string(encodeAttributeName(name)), revision)
}

// requireAnnotation returns the row of an annotation value that the forget's plan lists. A missing row is reported
// as corruption.
func (r *forgetter) requireAnnotation(id AnnotationID) (AttributeRow, error) {
	row, err := r.annotationAt(id.Name, id.Revision)
	if err == nil && row.Revision != id.Revision {
		err = corrupt("the note %q of revision %d is missing", id.Name, id.Revision)
	}
	return row, err
}

func (r *forgetter) replaceAnnotationValue(id AnnotationID, value []byte) error {
	row, err := r.requireAnnotation(id)
	if err != nil {
		return err
	}
	r.markEdited(Root, row.Revision)
	err = r.dropAttribute(Root, &row)
	if err != nil {
		return err
	}
	row.Value = value
	return r.putAttribute(Root, &row)
}

func (r *forgetter) applyAnnotationChange(end annotationChange) error {
	row, err := r.requireAnnotation(end.AnnotationID)
	if err != nil {
		return err
	}
	if end.isDeleted {
		return r.dropAnnotation(&row)
	}
	r.markEdited(Root, row.Until, end.until)
	extended := row
	extended.Until = end.until
	return r.setAttributeRange(Root, &row, &extended)
}

func (r *forgetter) dropAnnotation(row *AttributeRow) error {
	r.markEdited(Root, row.Revision, row.Until)
	return r.dropAttribute(Root, row)
}

// forgetVersionAnnotations deletes the annotations about the versions that the forget deletes. It searches for them
// now, because they may have been written after the plan was made.
func (r *forgetter) forgetVersionAnnotations() error {
	some := false
	err := r.AttributeRows(Root, versionAnnotationPrefix, func(*AttributeRow) bool {
		some = true
		return false
	})
	if err != nil || !some {
		return err
	}
	var rows []AttributeRow
	for _, version := range r.plan.versions {
		err := r.AttributeRows(Root, version.AnnotationName(""), func(a *AttributeRow) bool {
			rows = append(rows, *a)
			return true
		})
		if err != nil {
			return err
		}
	}
	for i := range rows {
		err := r.dropAnnotation(&rows[i])
		if err != nil {
			return err
		}
	}
	return nil
}

// remainingAnnotationFacts returns what remains of a transaction's annotation facts, according to the annotation
// rows after the forget. It considers only the names in group, since a forget never adds an annotation to a
// transaction that did not write it.
func (r *forgetter) remainingAnnotationFacts(group []Fact, transaction int64) (facts []Fact, _ error) {
	var names []string
	for i := range group {
		names = append(names, group[i].Attribute)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		row, err := r.annotationAt(name, transaction)
		switch {
		case err != nil:
			return nil, err
		case row.Revision == transaction:
			facts = append(facts, JSONFact(Root, name, row.Value))
		case row.Until == transaction:
			facts = append(facts, Retract(Root, name))
		}
	}
	return facts, nil
}

package catalog

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// A forget of many revisions must not block other writes. So it is planned on a snapshot, and carried out in steps.
// Each step is one short commit, and other writers commit between the steps.
//
// Invariants:
//
//   - Each step is a complete forget of some revisions, the oldest first. A forget that stops after any step leaves
//     a valid history, and no content that a later forget would overlook.
//   - A step deletes only what the plan lists.
//   - A step keeps planned content that has been used since the plan was made. Both the transaction log and the
//     indexes are consulted, so one stale page cannot hide a use.
//   - No step runs after a different forget has committed.
//
// Steps:
//
//  1. Assign each row to the step that drops the last revision that contains the row (View.PlanSteps).
//  2. Between two commits, read what other writers have added since the previous read (ForgetSteps.CatchUp).
//  3. Inside the commit, read the remaining additions, and exclude the content that is in use
//     (ForgetSteps.PrepareNextStep).
//  4. Carry out the step (Tx.Forget), and record that it is done (ForgetSteps.MarkStepDone).

// A step rewrites the record of each transaction that began or ended one of the step's rows, and the record of an
// import is long. If no later step rewrites a long record, its size counts toward the step's rows. Otherwise the
// step takes more rows, so that all steps together cost only a few times as much as a single forget would.
const (
	longRecordBytes     = 16 << 10 // the size from which a transaction record counts as long
	recordBytesPerRow   = 1 << 10  // rewriting this many bytes costs as much as deleting one row
	repeatedBytesPerRow = 4 << 10  // a step may have one row per this many bytes that a later step rewrites again
)

// ErrOutdated is returned when the plan of a forget is no longer valid. The caller may make a new plan.
var ErrOutdated = errors.New("the database has changed since the forget was planned")

// ForgetGeneration is a value that changes with every forget. It is comparable with ==.
type ForgetGeneration struct {
	Count int64
	ID    ForgetID
}

// ForgetGeneration returns the current forget generation, which changes with every forget.
func (v *View) ForgetGeneration() (ForgetGeneration, error) {
	find := v.lastForget
	journaled, _ := v.Setting(settingJournaled) // without a readable setting, the forgotten ranges decide
	if journaled != "" {
		find = v.lastListedForget // every forget is listed, so there is no need to read all ranges
	}
	last, _, err := find()
	return ForgetGeneration{last.last, last.id}, err
}

// ForgetSteps holds the remaining steps of a forget that is carried out in several commits. It is not safe for
// concurrent use.
type ForgetSteps struct {
	remaining         []*ForgetPlan
	droppedRevisions  Gaps             // the revisions that the remaining steps drop
	generation        ForgetGeneration // the forget generation after the last committed step
	content           contentFilter    // the content that the plan deletes
	usedSincePlanning contentUses      // the planned content that has been used since the plan was made
}

// PlanSteps divides f, which was planned on this view, into steps of about rows rows each. A step may have more, because
// a revision or a payload is never split. A step also never begins with a revision for which joined returns true,
// which ties the revision to its predecessor. There is always a first step, and it includes all extra removals. If rows is
// zero, that is the only step.
func (v *View) PlanSteps(f *ForgetPlan, rows int, joined func(revision int64) bool) (*ForgetSteps, error) {
	s := &ForgetSteps{droppedRevisions: f.droppedRevisions, content: newContentFilter(f)}
	var err error
	s.generation, err = v.ForgetGeneration()
	if err != nil {
		return nil, err
	}
	at, err := v.Position()
	if err != nil {
		return nil, err
	}
	s.usedSincePlanning = newContentUses(at.Transaction, at.Payload)
	if rows == 0 {
		s.remaining = []*ForgetPlan{f}
		return s, nil
	}
	d, err := v.buildSchedule(f)
	if err != nil {
		return nil, err
	}
	s.remaining = d.splitIntoSteps(rows, joined)
	return s, nil
}

// Remaining returns the number of steps that are not done.
func (s *ForgetSteps) Remaining() int { return len(s.remaining) }

// DropsRevisionIn reports whether a remaining step drops a revision between first and last. If first is not a
// transaction's id, the revision that first resolves to counts as well.
func (s *ForgetSteps) DropsRevisionIn(first, last int64) bool {
	i, _ := slices.BinarySearchFunc(s.droppedRevisions, first, func(g revisionGap, id int64) int { return cmp.Compare(g.last, id) })
	return i < len(s.droppedRevisions) && s.droppedRevisions[i].first <= last
}

// MarkStepDone records that the step returned by PrepareNextStep has been committed. generation is the forget
// generation after that commit.
func (s *ForgetSteps) MarkStepDone(step *ForgetPlan, generation ForgetGeneration) {
	s.usedSincePlanning.add(step.retainedContent)
	s.remaining, s.droppedRevisions, s.generation = s.remaining[1:], s.droppedRevisions[len(step.droppedRevisions):], generation
}

// forgetSchedule assigns each row that a ForgetPlan deletes to a slot. Consecutive slots are later grouped into steps.
// The first slots correspond to the dropped revisions. After them, each payload and chunk that belongs to no
// revision has its own slot.
type forgetSchedule struct {
	plan                     *ForgetPlan
	payloadSlots, chunkSlots map[int64]int // the slot of each row id
	slotCosts                []int         // the cost of each slot, in rows
	// longRecords holds, for each slot, the long transaction records that both this slot and a later slot rewrite.
	// The inner map gives each record's size by transaction id.
	longRecords map[int]map[int64]int
}

// slotFor returns the slot of a row that ends at revision until. It is the slot of the last dropped revision before
// until.
func (d *forgetSchedule) slotFor(until int64) int {
	n, _ := slices.BinarySearchFunc(d.plan.droppedRevisions, until, func(g revisionGap, id int64) int { return cmp.Compare(g.first, id) })
	return max(n-1, 0)
}

// addContent adds a payload or chunk row to the weight of its slot. A row that has no slot yet gets a new slot.
func (d *forgetSchedule) addContent(slots map[int64]int, row int64) {
	_, has := slots[row]
	if !has {
		slots[row] = len(d.slotCosts)
		d.slotCosts = append(d.slotCosts, 0)
	}
	d.slotCosts[slots[row]]++
}

// buildSchedule puts the rows that the forget f deletes into numbered groups (slots), in the order of their
// deletion. It also estimates how long each group takes to delete.
func (v *View) buildSchedule(f *ForgetPlan) (*forgetSchedule, error) {
	d := &forgetSchedule{plan: f, payloadSlots: make(map[int64]int), chunkSlots: make(map[int64]int), slotCosts: make([]int, max(len(f.droppedRevisions), 1))}
	passed := 0
	for i, g := range f.droppedRevisions {
		// A step also reads the kept versions between the deleted versions. Reading a version costs less than
		// deleting one.
		const keptVersionsPerRow = 8
		kept, _ := slices.BinarySearch(f.keptRevisions, g.first)
		d.slotCosts[i] = 1 + (kept-passed)/keptVersionsPerRow
		passed = kept
	}
	for _, version := range f.versions {
		slot := d.slotFor(version.until)
		d.slotCosts[slot]++
		d.payloadSlots[version.payload] = max(d.payloadSlots[version.payload], slot)
	}
	for _, annotation := range f.annotations {
		d.slotCosts[d.slotFor(annotation.until)]++
	}
	for i := range f.Payloads {
		p := &f.Payloads[i]
		d.addContent(d.payloadSlots, p.ID)
		err := v.eachChunkOf(p, func(chunk int64) { d.chunkSlots[chunk] = max(d.chunkSlots[chunk], d.payloadSlots[p.ID]) })
		if err != nil {
			return nil, err
		}
	}
	for i := range f.Chunks {
		d.addContent(d.chunkSlots, f.Chunks[i].ID)
	}
	return d, d.addLongRecords(v)
}

// addLongRecords fills d.longRecords, and adds the cost of each long record to the weight of the last slot that
// rewrites it.
func (d *forgetSchedule) addLongRecords(v *View) error {
	slots := make(map[int64][]int) // by transaction, the slots that rewrite its record
	meet := func(revision, until int64) {
		slots[revision] = append(slots[revision], d.slotFor(until))
		slots[until] = append(slots[until], d.slotFor(until))
	}
	for _, version := range d.plan.versions {
		meet(version.Revision, version.until)
	}
	for _, annotation := range d.plan.annotations {
		meet(annotation.Revision, annotation.until)
	}
	d.longRecords = make(map[int]map[int64]int)
	for id, all := range slots {
		size, err := v.recordSize(id)
		if err != nil {
			return err
		}
		if size < longRecordBytes {
			continue
		}
		last := slices.Max(all)
		d.slotCosts[last] += size / recordBytesPerRow
		for _, slot := range all {
			if slot == last {
				continue
			}
			if d.longRecords[slot] == nil {
				d.longRecords[slot] = make(map[int64]int)
			}
			d.longRecords[slot][id] = size
		}
	}
	return nil
}

// recordSize returns the stored size in bytes of a transaction's record, or zero if there is no such record.
func (v *View) recordSize(id int64) (int, error) {
	size, err := v.conn.queryInt(`SELECT length(record) FROM log WHERE id = ?`, id)
	return int(size), err
}

// splitIntoSteps groups consecutive slots into steps of about rows rows each.
func (d *forgetSchedule) splitIntoSteps(rows int, joined func(revision int64) bool) []*ForgetPlan {
	f := d.plan
	steps := []*ForgetPlan{{extraRemovals: f.extraRemovals}}
	stepOf := make([]*ForgetPlan, len(d.slotCosts))
	weight, longBytes := 0, 0
	met := make(map[int64]bool) // the long records that the current step rewrites
	for slot, more := range d.slotCosts {
		isRevision := slot < len(f.droppedRevisions)
		full := weight > 0 && more > max(rows, longBytes/repeatedBytesPerRow)-weight
		if full && !(isRevision && joined(f.droppedRevisions[slot].first)) {
			steps = append(steps, &ForgetPlan{isLaterStep: true})
			weight, longBytes = 0, 0
			clear(met)
		}
		for id, size := range d.longRecords[slot] {
			if !met[id] {
				met[id] = true
				longBytes += size
			}
		}
		step := steps[len(steps)-1]
		stepOf[slot] = step
		weight += more
		if isRevision {
			step.droppedRevisions = append(step.droppedRevisions, f.droppedRevisions[slot])
		}
	}
	for _, version := range f.versions {
		step := stepOf[d.slotFor(version.until)]
		step.versions = append(step.versions, version)
	}
	for _, annotation := range f.annotations {
		step := stepOf[d.slotFor(annotation.until)]
		step.annotations = append(step.annotations, annotation)
	}
	for _, p := range f.Payloads {
		step := stepOf[d.payloadSlots[p.ID]]
		step.Payloads = append(step.Payloads, p)
	}
	for _, c := range f.Chunks {
		step := stepOf[d.chunkSlots[c.ID]]
		step.Chunks = append(step.Chunks, c)
	}
	return steps
}

// contentSet is a set of payloads, by digest, and of chunks, by row id.
type contentSet struct {
	payloads map[digest.Digest]bool
	chunks   map[int64]bool
}

func newContentSet() contentSet {
	return contentSet{make(map[digest.Digest]bool), make(map[int64]bool)}
}

func (c contentSet) add(other contentSet) {
	maps.Copy(c.payloads, other.payloads)
	maps.Copy(c.chunks, other.chunks)
}

// contentFilter recognizes the content that a plan deletes, in a fifth of the memory of a contentSet.
type contentFilter struct {
	payloads []uint64 // the ShortHash of each digest, ascending
	chunks   []int64  // ascending
}

func newContentFilter(f *ForgetPlan) contentFilter {
	c := contentFilter{make([]uint64, len(f.Payloads)), make([]int64, len(f.Chunks))}
	for i := range f.Payloads {
		c.payloads[i] = ShortHash(f.Payloads[i].Digest)
	}
	for i := range f.Chunks {
		c.chunks[i] = f.Chunks[i].ID
	}
	slices.Sort(c.payloads)
	return c
}

// mayHavePayload is true of each planned payload, and very rarely of another.
func (c contentFilter) mayHavePayload(d digest.Digest) bool {
	_, found := slices.BinarySearch(c.payloads, ShortHash(d))
	return found
}

func (c contentFilter) hasChunk(row int64) bool {
	_, found := slices.BinarySearch(c.chunks, row)
	return found
}

// contentUses collects the content that a forget planned to delete, but that later transactions reference or later
// payloads contain.
type contentUses struct {
	contentSet
	lastTransaction, lastPayload int64 // the ids of the last transaction and the last payload that were read
}

func newContentUses(transaction, payload int64) contentUses {
	return contentUses{newContentSet(), transaction, payload}
}

// read scans the transactions and payloads that u has not read yet, and records which content in planned they use.
func (u *contentUses) read(v *View, planned contentFilter) error {
	err := v.Transactions(u.lastTransaction+1, func(t *Transaction) bool {
		for i := range t.Facts {
			f := &t.Facts[i]
			if f.Attribute == AttributeDigest && planned.mayHavePayload(f.Value.Digest) {
				u.payloads[f.Value.Digest] = true
			}
		}
		u.lastTransaction = t.ID
		return true
	})
	if err != nil {
		return err
	}
	var failed error
	err = v.Payloads(u.lastPayload, func(p *Payload) bool {
		failed = v.eachChunkOf(p, func(chunk int64) {
			if planned.hasChunk(chunk) {
				u.chunks[chunk] = true
			}
		})
		u.lastPayload = p.ID
		return failed == nil
	})
	return cmp.Or(err, failed)
}

// CatchUp reads what has been committed since its previous call, so that PrepareNextStep has little left to read. It
// reports whether it found a new transaction. It returns ErrOutdated if a different forget has committed.
func (s *ForgetSteps) CatchUp(v *View) (busy bool, _ error) {
	err := s.checkGeneration(v)
	if err != nil {
		return false, err
	}
	before := s.usedSincePlanning.lastTransaction
	err = s.usedSincePlanning.read(v, s.content)
	return s.usedSincePlanning.lastTransaction > before, err
}

// checkGeneration returns ErrOutdated if a different forget has committed since the plan or the last step.
func (s *ForgetSteps) checkGeneration(v *View) error {
	generation, err := v.ForgetGeneration()
	if err == nil && generation != s.generation {
		return ErrOutdated
	}
	return err
}

// NextPayloads returns the payloads that the next step is to remove.
func (s *ForgetSteps) NextPayloads() []Payload { return s.remaining[0].Payloads }

// FirstUnaffectedRevision returns the first revision after all revisions that the next step drops. It returns 1 if the step drops
// none.
func (s *ForgetSteps) FirstUnaffectedRevision() int64 {
	dropped := s.remaining[0].droppedRevisions
	if len(dropped) == 0 {
		return 1
	}
	return dropped[len(dropped)-1].last + 1
}

// PrepareNextStep returns the next step, to be passed to [Tx.Forget] in the same transaction. The step omits the
// content that is in use, and the payloads for which isExempt returns true. PrepareNextStep writes nothing, so it may
// be called again if the transaction fails. It returns ErrOutdated if a different forget has committed.
func (s *ForgetSteps) PrepareNextStep(t *Tx, isExempt func(payload int64) bool) (*ForgetPlan, error) {
	err := s.checkGeneration(&t.View)
	if err != nil {
		return nil, err
	}
	// Collect these uses separately: the Tx's own rows may still be rolled back, and their ids reused.
	recent := newContentUses(s.usedSincePlanning.lastTransaction, s.usedSincePlanning.lastPayload)
	err = recent.read(&t.View, s.content)
	if err != nil {
		return nil, err
	}
	old, err := t.Gaps()
	if err != nil {
		return nil, err
	}
	planned := s.remaining[0]
	step := &ForgetPlan{
		Versions: int64(len(planned.versions)), droppedRevisions: planned.droppedRevisions, gaps: old.union(planned.droppedRevisions),
		extraRemovals: planned.extraRemovals, versions: planned.versions, annotations: planned.annotations,
		isLaterStep: planned.isLaterStep, retainedContent: newContentSet(),
	}
	spared := make(map[int64]bool)
	for _, p := range planned.Payloads {
		named, err := t.isStillReferenced(step, p.ID)
		if err != nil {
			return nil, err
		}
		named = named || s.usedSincePlanning.payloads[p.Digest] || recent.payloads[p.Digest]
		if !named && !isExempt(p.ID) {
			step.PayloadBytes += p.Size
			continue
		}
		spared[p.ID] = true
		if !named {
			step.ExemptPayloads = append(step.ExemptPayloads, p.ID)
		}
		err = t.eachChunkOf(&p, func(chunk int64) { step.retainedContent.chunks[chunk] = true })
		if err != nil {
			return nil, err
		}
	}
	step.Payloads = except(planned.Payloads, func(p Payload) bool { return spared[p.ID] })
	step.Chunks = except(planned.Chunks, func(c Chunk) bool {
		return s.usedSincePlanning.chunks[c.ID] || recent.chunks[c.ID] || step.retainedContent.chunks[c.ID]
	})
	for i := range step.Chunks {
		c, err := t.Chunk(step.Chunks[i].ID) // read again, because the chunk's record may have moved
		if err != nil {
			return nil, err
		}
		step.Chunks[i] = c
		step.ChunkBytes += c.LocalBytes()
	}
	return step, nil
}

// except returns the rows that are not spared. A step may have very many, so they are copied only if some are spared.
func except[Row any](rows []Row, isSpared func(Row) bool) []Row {
	if !slices.ContainsFunc(rows, isSpared) {
		return rows
	}
	return slices.DeleteFunc(slices.Clone(rows), isSpared)
}

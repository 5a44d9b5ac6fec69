package catalog

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// A forget of many revisions must not hold up other writes. So it is planned on a snapshot, and
// carried out in steps. Each step is one short commit, and others commit in between.
//
// Invariants:
//
//   - Each step is a whole forget of some revisions, the oldest first. A forget that stops after
//     any step leaves a valid history, and no content that a later forget would overlook.
//   - A step removes only what the plan lists.
//   - Of that, it leaves the content that has been used since the plan. Both the log and the
//     indexes are asked, so one stale page cannot hide a use.
//   - No step follows a forget that is not its own.
//
// Steps:
//
//  1. Give each row to the step in which the last revision that shows it goes (Plan).
//  2. Between two commits, read what others have added since the last look (Steps.CatchUp).
//  3. In the commit, read the rest of that, and take out what is in use (Steps.Confirm).
//  4. Make the step (Tx.Forget), and note that it is done (Steps.Done).

// A step writes again the log's record of each commit that began or ended one of its rows. The record
// of an import is long. If no later step meets it, it counts as rows. Otherwise the step takes more rows,
// so that all steps together cost only a few times as much as one forget would.
const (
	longRecord    = 16 << 10 // bytes
	recordInRow   = 1 << 10  // bytes that cost as much as a row
	repeatedInRow = 4 << 10  // bytes that are met again, for each row that a step may have
)

// ErrOutdated says that a plan cannot be carried on. A new one may be made.
var ErrOutdated = errors.New("the database has changed since the forget was planned")

// ForgetGeneration changes with every forget. It may be compared.
type ForgetGeneration struct {
	Count int64
	ID    ForgetID
}

// ForgetGeneration returns the present one.
func (v *View) ForgetGeneration() (ForgetGeneration, error) {
	last, _, err := v.lastForget()
	return ForgetGeneration{last.last, last.id}, err
}

// Steps is what is left to do of a forget. One goroutine at a time may use it.
type Steps struct {
	left    []*Forgetting
	dropped Gaps             // of all these
	mark    ForgetGeneration // after the last step
	content content          // of the plan
	since   uses             // of that content
}

// Plan divides a Forgetting of this view into steps of about so many rows. A step may have more,
// because one revision and one payload are never divided. Nor does a step begin with a revision that
// is joined to the one before. There is always a first step, which has all of Also.
func (v *View) Plan(f *Forgetting, rows int, joined func(revision int64) bool) (*Steps, error) {
	s := &Steps{dropped: f.dropped, content: contentOf(f)}
	var err error
	s.mark, err = v.ForgetGeneration()
	if err != nil {
		return nil, err
	}
	at, err := v.Position()
	if err != nil {
		return nil, err
	}
	s.since = newUses(at.Transaction, at.Payload)
	d, err := v.findDue(f)
	if err != nil {
		return nil, err
	}
	s.left = d.divide(rows, joined)
	return s, nil
}

// Left returns the number of steps that are not done.
func (s *Steps) Left() int { return len(s.left) }

// Drops reports whether a revision that is still to go is in a range, or is the one that its first id stands for.
func (s *Steps) Drops(first, last int64) bool {
	i, _ := slices.BinarySearchFunc(s.dropped, first, func(g gap, id int64) int { return cmp.Compare(g.last, id) })
	return i < len(s.dropped) && s.dropped[i].first <= last
}

// Done notes that the step which Confirm has returned is committed, with the mark that it left.
func (s *Steps) Done(step *Forgetting, mark ForgetGeneration) {
	s.since.add(step.leaves)
	s.left, s.dropped, s.mark = s.left[1:], s.dropped[len(step.dropped):], mark
}

// due says for each row of a Forgetting in which slot it goes. The first slots are the revisions
// that go. Each payload and chunk that belongs to no revision has a slot of its own after them.
type due struct {
	f                *Forgetting
	payloads, chunks map[int64]int // by row
	weights          []int         // in rows, by slot
	// long has the sizes of the long records that a slot changes and a later one does too, by their transactions.
	long map[int]map[int64]int
}

// of returns the slot of a row that ends at a revision: that of the last revision to go before it.
func (d *due) of(until int64) int {
	n, _ := slices.BinarySearchFunc(d.f.dropped, until, func(g gap, id int64) int { return cmp.Compare(g.first, id) })
	return max(n-1, 0)
}

// add counts a row of content in its slot, which is a new one unless it has one.
func (d *due) add(slots map[int64]int, row int64) {
	_, has := slots[row]
	if !has {
		slots[row] = len(d.weights)
		d.weights = append(d.weights, 0)
	}
	d.weights[slots[row]]++
}

func (v *View) findDue(f *Forgetting) (*due, error) {
	d := &due{f: f, payloads: make(map[int64]int), chunks: make(map[int64]int), weights: make([]int, max(len(f.dropped), 1))}
	passed := 0
	for i, g := range f.dropped {
		// A step reads the kept versions between those that go, which costs less than removing them.
		const keptInRow = 8
		kept, _ := slices.BinarySearch(f.keep, g.first)
		d.weights[i] = 1 + (kept-passed)/keptInRow
		passed = kept
	}
	for _, version := range f.versions {
		slot := d.of(version.until)
		d.weights[slot]++
		d.payloads[version.payload] = max(d.payloads[version.payload], slot)
	}
	for _, note := range f.notes {
		d.weights[d.of(note.until)]++
	}
	for i := range f.Payloads {
		p := &f.Payloads[i]
		d.add(d.payloads, p.ID)
		err := v.eachEntry(p, func(chunk int64) { d.chunks[chunk] = max(d.chunks[chunk], d.payloads[p.ID]) })
		if err != nil {
			return nil, err
		}
	}
	for i := range f.Chunks {
		d.add(d.chunks, f.Chunks[i].ID)
	}
	return d, d.findLong(v)
}

// findLong sets long, and adds to weights.
func (d *due) findLong(v *View) error {
	slots := make(map[int64][]int) // that meet each record
	meet := func(revision, until int64) {
		slots[revision] = append(slots[revision], d.of(until))
		slots[until] = append(slots[until], d.of(until))
	}
	for _, version := range d.f.versions {
		meet(version.Revision, version.until)
	}
	for _, note := range d.f.notes {
		meet(note.Revision, note.until)
	}
	d.long = make(map[int]map[int64]int)
	for id, all := range slots {
		size, err := v.recordSize(id)
		if err != nil {
			return err
		}
		if size < longRecord {
			continue
		}
		last := slices.Max(all)
		d.weights[last] += size / recordInRow
		for _, slot := range all {
			if slot == last {
				continue
			}
			if d.long[slot] == nil {
				d.long[slot] = make(map[int64]int)
			}
			d.long[slot][id] = size
		}
	}
	return nil
}

// recordSize returns the stored bytes of a transaction's record, or zero if there is none.
func (v *View) recordSize(id int64) (int, error) {
	size, err := v.conn.number(`SELECT length(record) FROM log WHERE id = ?`, id)
	return int(size), err
}

// divide joins the slots into steps.
func (d *due) divide(rows int, joined func(revision int64) bool) []*Forgetting {
	f := d.f
	steps := []*Forgetting{{also: f.also}}
	stepOf := make([]*Forgetting, len(d.weights))
	weight, longBytes := 0, 0
	met := make(map[int64]bool) // the long records of the last step
	for slot, more := range d.weights {
		isRevision := slot < len(f.dropped)
		full := weight > 0 && more > max(rows, longBytes/repeatedInRow)-weight
		if full && !(isRevision && joined(f.dropped[slot].first)) {
			steps = append(steps, &Forgetting{resumes: true})
			weight, longBytes = 0, 0
			clear(met)
		}
		for id, size := range d.long[slot] {
			if !met[id] {
				met[id] = true
				longBytes += size
			}
		}
		step := steps[len(steps)-1]
		stepOf[slot] = step
		weight += more
		if isRevision {
			step.dropped = append(step.dropped, f.dropped[slot])
		}
	}
	for _, version := range f.versions {
		step := stepOf[d.of(version.until)]
		step.versions = append(step.versions, version)
	}
	for _, note := range f.notes {
		step := stepOf[d.of(note.until)]
		step.notes = append(step.notes, note)
	}
	for _, p := range f.Payloads {
		step := stepOf[d.payloads[p.ID]]
		step.Payloads = append(step.Payloads, p)
	}
	for _, c := range f.Chunks {
		step := stepOf[d.chunks[c.ID]]
		step.Chunks = append(step.Chunks, c)
	}
	return steps
}

// content is some payloads, and some chunks by their rows.
type content struct {
	payloads map[digest.Digest]bool
	chunks   map[int64]bool
}

func newContent() content { return content{make(map[digest.Digest]bool), make(map[int64]bool)} }

func contentOf(f *Forgetting) content {
	c := newContent()
	for i := range f.Payloads {
		c.payloads[f.Payloads[i].Digest] = true
	}
	for i := range f.Chunks {
		c.chunks[f.Chunks[i].ID] = true
	}
	return c
}

func (c content) add(other content) {
	maps.Copy(c.payloads, other.payloads)
	maps.Copy(c.chunks, other.chunks)
}

// uses is the content of a plan that later transactions name, and later payloads have.
type uses struct {
	content
	transaction, payload int64 // the last ones that were read
}

func newUses(transaction, payload int64) uses { return uses{newContent(), transaction, payload} }

// read adds the uses of some content by the rows that it has not read yet.
func (u *uses) read(v *View, of content) error {
	err := v.Transactions(u.transaction+1, func(t *Transaction) bool {
		for i := range t.Facts {
			f := &t.Facts[i]
			if f.Attribute == AttributeDigest && of.payloads[f.Value.Digest] {
				u.payloads[f.Value.Digest] = true
			}
		}
		u.transaction = t.ID
		return true
	})
	if err != nil {
		return err
	}
	var failed error
	err = v.Payloads(u.payload, func(p *Payload) bool {
		failed = v.eachEntry(p, func(chunk int64) {
			if of.chunks[chunk] {
				u.chunks[chunk] = true
			}
		})
		u.payload = p.ID
		return failed == nil
	})
	return cmp.Or(err, failed)
}

// CatchUp reads what has been committed since the last look, so that Confirm has little left to read.
// It reports whether there was a transaction. Its error is ErrOutdated after another forget.
func (s *Steps) CatchUp(v *View) (busy bool, _ error) {
	err := s.checkMark(v)
	if err != nil {
		return false, err
	}
	before := s.since.transaction
	err = s.since.read(v, s.content)
	return s.since.transaction > before, err
}

func (s *Steps) checkMark(v *View) error {
	mark, err := v.ForgetGeneration()
	if err == nil && mark != s.mark {
		return ErrOutdated
	}
	return err
}

// Next returns the payloads that the next step is to remove.
func (s *Steps) Next() []Payload { return s.left[0].Payloads }

// KeepsFrom returns the first revision, at least 1, from which the next step drops none.
func (s *Steps) KeepsFrom() int64 {
	dropped := s.left[0].dropped
	if len(dropped) == 0 {
		return 1
	}
	return dropped[len(dropped)-1].last + 1
}

// Confirm returns the next step, for Tx.Forget in the same transaction. It leaves out the content that is in
// use, and the payloads that spare selects. It changes nothing, so it may be called again if the transaction
// fails. Its error is ErrOutdated after another forget.
func (s *Steps) Confirm(t *Tx, spare func(payload int64) bool) (*Forgetting, error) {
	err := s.checkMark(&t.View)
	if err != nil {
		return nil, err
	}
	// The transaction's own rows may yet be rolled back, and their ids used again.
	recent := newUses(s.since.transaction, s.since.payload)
	err = recent.read(&t.View, s.content)
	if err != nil {
		return nil, err
	}
	old, err := t.Gaps()
	if err != nil {
		return nil, err
	}
	planned := s.left[0]
	step := &Forgetting{
		Versions: int64(len(planned.versions)), dropped: planned.dropped, gaps: old.with(planned.dropped),
		also: planned.also, versions: planned.versions, notes: planned.notes, resumes: planned.resumes, leaves: newContent(),
	}
	for _, p := range planned.Payloads {
		named, err := t.namedStill(step, p.ID)
		if err != nil {
			return nil, err
		}
		named = named || s.since.payloads[p.Digest] || recent.payloads[p.Digest]
		if !named && !spare(p.ID) {
			step.Payloads = append(step.Payloads, p)
			step.PayloadBytes += p.Size
			continue
		}
		if !named {
			step.Exempt = append(step.Exempt, p.ID)
		}
		err = t.eachEntry(&p, func(chunk int64) { step.leaves.chunks[chunk] = true })
		if err != nil {
			return nil, err
		}
	}
	for _, c := range planned.Chunks {
		if s.since.chunks[c.ID] || recent.chunks[c.ID] || step.leaves.chunks[c.ID] {
			continue
		}
		c, err = t.Chunk(c.ID)
		if err != nil { // its record may have moved
			return nil, err
		}
		step.Chunks = append(step.Chunks, c)
		step.ChunkBytes += c.Kept()
	}
	return step, nil
}

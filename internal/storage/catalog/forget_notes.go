package catalog

import (
	"maps"
	"slices"

	"github.com/ncruces/go-sqlite3"
)

// noteEnd is a note that goes, or that extends to its next kept value.
type noteEnd struct {
	NoteID
	until int64 // where it ends, or will end
	goes  bool
}

// findNotes finds the notes that no kept revision shows. Each kept note extends to the next kept
// one, if no other value came in between. Notes about versions that go are left to forgetNotes.
// The transaction that ended such a note, or began that next one, is among those of noted.
func (v *View) findNotes(f *Forgetting) error {
	for _, name := range slices.Sorted(maps.Keys(f.noted)) {
		version, ofVersion := VersionOfNote(name)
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
		id := NoteID{a.Name, a.Revision}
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
func (r *rewriting) plannedNote(id NoteID) (AttributeRow, error) {
	row, err := r.noteAt(id.Name, id.Revision)
	if err == nil && row.Revision != id.Revision {
		err = corrupt("the note %q of revision %d is missing", id.Name, id.Revision)
	}
	return row, err
}

func (r *rewriting) replaceNote(id NoteID, value []byte) error {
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
	row, err := r.plannedNote(end.NoteID)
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
		err := r.AttributeRows(Root, version.NoteName(""), func(a *AttributeRow) bool {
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

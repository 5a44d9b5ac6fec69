package catalog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ncruces/go-sqlite3"
)

// A note is an attribute of the root directory, which has no node. It says something about the
// database, or about the commit that writes it.

// AttributeAuthor is the note that names who made a commit.
const AttributeAuthor = "stardust/author"

// NoteID names one value that a note has had.
type NoteID struct {
	Name     string
	Revision int64
}

// versionNotes begins the names of the notes about one version of a node. They go with that version.
const versionNotes = "stardust/version/"

// NoteName returns the name of a note about the version.
func (id VersionID) NoteName(key string) string {
	return fmt.Sprintf("%s%d.%d/%s", versionNotes, id.Entity, id.Revision, key)
}

// VersionOfNote is the reverse of NoteName, and reports whether the name is of that kind.
func VersionOfNote(name string) (id VersionID, ok bool) {
	rest, ok := strings.CutPrefix(name, versionNotes)
	if !ok {
		return id, false
	}
	_, err := fmt.Sscanf(rest, "%d.%d/", &id.Entity, &id.Revision)
	return id, err == nil
}

// Note returns the row of a note that the view shows. Its Value is nil if there is none.
func (v *View) Note(name string) (row AttributeRow, err error) {
	at := min(v.at, forever-1)
	err = v.conn.query(`SELECT `+attributeColumns+` FROM attribute WHERE entity = 0 AND name = ? AND revision <= ? ORDER BY revision DESC LIMIT 1`,
		func(s *sqlite3.Stmt) (bool, error) {
			a, err := scanAttribute(s, Root)
			if a.Until > at {
				row = a
			}
			return false, err
		}, []byte(name), at)
	return row, err
}

// Notes calls fn with the notes that the view shows whose names have a prefix of ASCII, in the
// order of their names, until fn returns false.
func (v *View) Notes(prefix string, fn func(*AttributeRow) bool) error {
	at := min(v.at, forever-1)
	return v.AttributeRows(Root, prefix, func(a *AttributeRow) bool {
		return a.Revision > at || a.Until <= at || fn(a)
	})
}

// NoteNames returns the names with a prefix of ASCII that notes have ever had, in order. Unlike
// Notes, it takes no longer if they have had many values.
func (v *View) NoteNames(prefix string) (names []string, err error) {
	for from := prefix; ; {
		next := ""
		err := v.conn.query(`SELECT name FROM attribute WHERE entity = 0 AND name >= ? AND name < ? ORDER BY name LIMIT 1`,
			func(s *sqlite3.Stmt) (bool, error) {
				next = s.ColumnText(0)
				return false, nil
			}, []byte(from), []byte(prefix+"\xff"))
		if err != nil || next < from {
			return names, err
		}
		names = append(names, next)
		from = next + "\x00"
	}
}

// forgetNotes removes the notes that no kept revision shows, and those about versions that go. Each
// kept note extends to the next kept one, if no other value came in between.
func (t *Tx) forgetNotes(f *Forgetting) error {
	all, err := t.attributes(Root)
	if err != nil {
		return err
	}
	var next AttributeRow // the next kept note
	for _, a := range slices.Backward(all) {
		id, ofVersion := VersionOfNote(a.Name)
		if !f.keeps(a.Revision, a.Until) || ofVersion && f.removes(id) {
			f.edit(Root, a.Revision, a.Until)
			if err := t.dropAttribute(Root, &a); err != nil {
				return err
			}
			continue
		}
		kept := a
		if next.Name == a.Name && !f.keeps(a.Until, next.Revision) {
			kept.Until = next.Revision
		}
		if err := t.changeNote(f, &a, &kept); err != nil {
			return err
		}
		next = kept
	}
	return nil
}

// changeNote gives a note its new end, and its new value if it has one.
func (t *Tx) changeNote(f *Forgetting, old, kept *AttributeRow) error {
	if kept.Until != old.Until {
		f.edit(Root, old.Until, kept.Until)
	}
	value, changes := f.also.Notes[NoteID{old.Name, old.Revision}]
	if !changes {
		return t.moveAttribute(Root, old, kept)
	}
	f.edit(Root, old.Revision)
	if err := t.dropAttribute(Root, old); err != nil {
		return err
	}
	kept.Value = value
	return t.putAttribute(Root, kept)
}

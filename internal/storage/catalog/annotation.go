package catalog

import (
	"fmt"
	"strings"

	"github.com/ncruces/go-sqlite3"
)

// A note is an attribute of the root directory, which has no node. It says something about the
// database, or about the commit that writes it.

// AttributeAuthor is the note that names who made a commit.
const AttributeAuthor = "stardust/author"

// AnnotationID names one value that a note has had.
type AnnotationID struct {
	Name     string
	Revision int64
}

// versionNotes begins the names of the notes about one version of a node. They go with that version.
const versionNotes = "stardust/version/"

// AnnotationName returns the name of a note about the version.
func (id VersionID) AnnotationName(key string) string {
	return fmt.Sprintf("%s%d.%d/%s", versionNotes, id.Entity, id.Revision, key)
}

// VersionOfAnnotation is the reverse of AnnotationName, and reports whether the name is of that kind.
func VersionOfAnnotation(name string) (id VersionID, ok bool) {
	rest, ok := strings.CutPrefix(name, versionNotes)
	if !ok {
		return id, false
	}
	_, err := fmt.Sscanf(rest, "%d.%d/", &id.Entity, &id.Revision)
	return id, err == nil
}

// Annotation returns the row of a note that the view shows. Its Value is nil if there is none.
func (v *View) Annotation(name string) (AttributeRow, error) {
	at := min(v.at, forever-1)
	row, err := v.lastNote(name, at)
	if row.Until <= at {
		row = AttributeRow{}
	}
	return row, err
}

// lastNote returns the last row of a stored name that begins at or before a revision, or the zero row.
func (v *View) lastNote(name string, revision int64) (row AttributeRow, err error) {
	err = v.conn.query(`SELECT `+attributeColumns+` FROM attribute WHERE entity = 0 AND name = ? AND revision <= ? ORDER BY revision DESC LIMIT 1`,
		func(s *sqlite3.Stmt) (_ bool, err error) {
			row, err = scanAttribute(s, Root)
			return false, err
		}, []byte(name), revision)
	return row, err
}

// Annotations calls fn with the notes that the view shows whose names have a prefix of ASCII, in the
// order of their names, until fn returns false.
func (v *View) Annotations(prefix string, fn func(*AttributeRow) bool) error {
	at := min(v.at, forever-1)
	return v.AttributeRows(Root, prefix, func(a *AttributeRow) bool {
		return a.Revision > at || a.Until <= at || fn(a)
	})
}

// AnnotationNames returns the names with a prefix of ASCII that notes have ever had, in order. Unlike
// Notes, it takes no longer if they have had many values.
func (v *View) AnnotationNames(prefix string) (names []string, err error) {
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

// AnnotationValues calls fn with the values that a note was given, the newest first, until fn returns false.
func (v *View) AnnotationValues(name string, fn func(*AttributeRow) bool) error {
	return v.conn.query(`SELECT `+attributeColumns+` FROM attribute WHERE entity = 0 AND name = ? ORDER BY revision DESC`,
		func(s *sqlite3.Stmt) (bool, error) {
			a, err := scanAttribute(s, Root)
			return err == nil && fn(&a), err
		}, []byte(name))
}

package catalog

import "github.com/ncruces/go-sqlite3"

// NoteValues calls fn with the values that a note was given, the newest first, until fn returns false.
func (v *View) NoteValues(name string, fn func(*AttributeRow) bool) error {
	return v.conn.query(`SELECT `+attributeColumns+` FROM attribute WHERE entity = 0 AND name = ? ORDER BY revision DESC`,
		func(s *sqlite3.Stmt) (bool, error) {
			a, err := scanAttribute(s, Root)
			return err == nil && fn(&a), err
		}, []byte(name))
}

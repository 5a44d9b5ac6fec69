package catalog

import "github.com/ncruces/go-sqlite3"

// longPast is after how many values that a view does not show it is cheaper to seek those that it does.
const longPast = 8

const attributesOfEntity = `SELECT ` + attributeColumns + ` FROM attribute WHERE entity = ? `

// shownAttributes calls fn with the rows of an entity's attributes that the view shows, in the order of
// their stored names, until fn returns false. It takes no longer if they have had many values.
func (v *View) shownAttributes(entity int64, fn func(*sqlite3.Stmt) (bool, error)) error {
	passed := 0
	return v.conn.query(attributesOfEntity+`ORDER BY name, revision`, func(s *sqlite3.Stmt) (bool, error) {
		if v.showsAttribute(s) {
			return fn(s)
		}
		passed++
		if passed < longPast {
			return true, nil
		}
		from := string(s.ColumnRawBlob(0))
		if s.ColumnInt64(1) > v.at { // the value of this name has come already
			from += "\x00"
		}
		return false, v.seekAttributes(entity, from, fn) // within this query, and so in its snapshot
	}, entity)
}

// seekAttributes is shownAttributes from a stored name on, with two seeks for each name.
func (v *View) seekAttributes(entity int64, name string, fn func(*sqlite3.Stmt) (bool, error)) error {
	for more := true; more; name += "\x00" {
		more = false
		err := v.conn.query(attributesOfEntity+`AND name >= ? ORDER BY name LIMIT 1`, func(s *sqlite3.Stmt) (bool, error) {
			name = string(s.ColumnRawBlob(0))
			more = true
			return false, nil
		}, entity, []byte(name))
		if err != nil || !more {
			return err
		}
		err = v.conn.query(attributesOfEntity+`AND name = ? AND revision <= ? ORDER BY revision DESC LIMIT 1`, func(s *sqlite3.Stmt) (_ bool, err error) {
			if v.showsAttribute(s) {
				more, err = fn(s)
			}
			return false, err
		}, entity, []byte(name), v.at)
		if err != nil {
			return err
		}
	}
	return nil
}

func (v *View) showsAttribute(row *sqlite3.Stmt) bool {
	at := min(v.at, forever-1)
	return row.ColumnInt64(1) <= at && at < longUntil(row.ColumnInt64(2))
}

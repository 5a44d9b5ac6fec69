package catalog

import (
	"errors"
	"slices"
	"strings"

	"github.com/ncruces/go-sqlite3"
)

// A directory's children at a revision are the present nodes that are no newer, and the versions that
// were current then. No index finds those versions among all that the directory has had.
//
// But each of them was ended by a later transaction, whose record names its entity. So a view of a
// recent revision finds them from the log, and merges them into the present nodes. Other views scan
// the directory's versions, as do those of a directory that has few.

const (
	// fewVersions is how many versions take about as long to scan as a short log to read.
	fewVersions = 16
	// A revision is recent if the log after it has no more entities, and no more stored bytes.
	recentEntities = 256
	recentBytes    = 32 << 10
)

// Children calls fn with the children of a directory whose names sort after
// the given one, in name order, until fn returns false.
func (v *View) Children(parent int64, after string, fn func(*Node) bool) error {
	if v.at == Live {
		return v.mergeChildren(parent, after, nil, fn)
	}
	many, err := v.conn.number(`SELECT 1 FROM version WHERE parent = ? AND name > ? LIMIT 1 OFFSET ?`,
		parent, []byte(after), int64(fewVersions))
	if err != nil {
		return err
	}
	if many == 0 {
		return v.scanChildren(parent, after, fn)
	}
	ended, recent, err := v.endedChildren(parent, after)
	switch {
	case err == nil && recent:
		return v.mergeChildren(parent, after, ended, fn)
	case err == nil || errors.Is(err, ErrCorrupt): // damage elsewhere must not hide this directory
		return v.scanChildren(parent, after, fn)
	}
	return err
}

// HasChildren reports whether a directory has any child.
func (v *View) HasChildren(parent int64) (bool, error) {
	found := false
	err := v.Children(parent, "", func(*Node) bool {
		found = true
		return false
	})
	return found, err
}

// mergeChildren is Children, given the children whose versions have ended since, in name order.
func (v *View) mergeChildren(parent int64, after string, ended []Node, fn func(*Node) bool) error {
	var n Node
	more := true
	err := v.conn.query(`SELECT `+nodeColumns+nodeJoin+
		`WHERE n.parent = ? AND n.name > ? AND n.revision <= ? ORDER BY n.name`,
		func(s *sqlite3.Stmt) (bool, error) {
			n = Node{}
			err := scanNode(s, &n)
			if err != nil {
				return false, err
			}
			for more && len(ended) > 0 && ended[0].Name < n.Name {
				more = fn(&ended[0])
				ended = ended[1:]
			}
			more = more && fn(&n)
			return more, nil
		}, parent, []byte(after), v.at)
	for i := 0; err == nil && more && i < len(ended); i++ {
		more = fn(&ended[i])
	}
	return err
}

// scanChildren is Children by a scan of the directory's versions.
func (v *View) scanChildren(parent int64, after string, fn func(*Node) bool) error {
	// A compound's own ORDER BY merges the two, each in index order, so a page needs no sorting.
	return v.conn.query(`SELECT `+nodeColumns+`, NULL, NULL`+nodeJoin+
		`WHERE n.parent = ?1 AND n.name > ?2 AND n.revision <= ?3
		UNION ALL SELECT `+versionColumns+versionJoin+
		`WHERE n.parent = ?1 AND n.name > ?2 AND n.revision <= ?3 AND n.until > ?3
		ORDER BY 4`,
		func(s *sqlite3.Stmt) (bool, error) {
			var old Version
			err := scanNodeOrVersion(s, &old)
			return err == nil && fn(&old.Node), err
		}, parent, []byte(after), v.at)
}

// endedChildren returns the view's children whose versions have ended since, in name order, if its
// revision is recent.
func (v *View) endedChildren(parent int64, after string) (ended []Node, recent bool, err error) {
	entities, recent, err := v.changedSince()
	if err != nil || !recent {
		return nil, false, err
	}
	for entity := range entities {
		n, found, err := v.endedNode(entity)
		if err != nil {
			return nil, false, err
		}
		if found && n.Parent == parent && n.Name > after {
			ended = append(ended, n)
		}
	}
	slices.SortFunc(ended, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	return ended, true, nil
}

// changedSince returns the entities that the transactions after the view's revision name, if that is recent.
func (v *View) changedSince() (entities map[int64]bool, recent bool, err error) {
	// The lengths come first, so that no large record is read.
	var records, size int64
	err = v.conn.query(`SELECT length(record) FROM log WHERE id > ?`, func(s *sqlite3.Stmt) (bool, error) {
		records++
		size += s.ColumnInt64(0)
		return records <= recentEntities && size <= recentBytes, nil
	}, v.at)
	if err != nil || records > recentEntities || size > recentBytes {
		return nil, false, err
	}
	if records == 0 {
		return nil, true, nil
	}
	entities = make(map[int64]bool)
	err = v.At(Live).Transactions(v.at+1, func(t *Transaction) bool {
		for i := range t.Facts {
			entity := t.Facts[i].Entity
			if entity <= v.at { // a greater one was made later
				entities[entity] = true
			}
		}
		return len(entities) <= recentEntities
	})
	return entities, len(entities) <= recentEntities, err
}

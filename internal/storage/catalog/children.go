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
// But each of them was ended by a later transaction. The writer remembers what its own have ended, and
// other processes learn that from the log (endings.go). A view then merges those versions into the present
// nodes. It scans the directory's versions if they are fewer than the records that it would have to read.

const (
	// fewVersions is how many versions take about as long to scan as a short log to read.
	fewVersions = 16
	// mostRecords bounds the records that one listing reads at a time. The next listing goes on from there.
	mostRecords = 1024
)

// Children calls fn with the children of a directory whose names sort after
// the given one, in name order, until fn returns false.
func (v *View) Children(parent int64, after string, fn func(*Node) bool) error {
	if v.at == Live {
		return v.mergeChildren(parent, after, nil, fn)
	}
	for versions := int64(fewVersions); versions <= mostRecords; versions *= 4 {
		has, err := v.conn.number(`SELECT 1 FROM version WHERE parent = ? AND name > ? LIMIT 1 OFFSET ?`, parent, []byte(after), versions)
		if err != nil {
			return err
		}
		if has == 0 {
			break
		}
		ended, known, err := v.endedChildren(parent, after, versions)
		if errors.Is(err, ErrCorrupt) { // damage elsewhere must not hide this directory
			break
		}
		if err != nil {
			return err
		}
		if known {
			return v.mergeChildren(parent, after, ended, fn)
		}
	}
	return v.scanChildren(parent, after, fn)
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

// endedChildren returns the view's children whose versions have ended since, in name order, if that
// is known after it has read so many records.
func (v *View) endedChildren(parent int64, after string, records int64) (ended []Node, known bool, err error) {
	entities, known, err := v.endedIn(parent, records)
	if err != nil || !known {
		return nil, false, err
	}
	for _, entity := range entities {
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

// endedIn is endings.after for the view's revision.
func (v *View) endedIn(parent, records int64) (entities []int64, known bool, err error) {
	written, logged := v.conn.written, v.conn.logged
	written.mu.Lock()
	entities, known = written.after(v.at, parent)
	written.mu.Unlock()
	if known {
		return entities, true, nil
	}
	last, err := v.At(Live).LastRevision()
	if err != nil || last <= v.at {
		return nil, true, err
	}
	logged.mu.Lock()
	defer logged.mu.Unlock()
	all, err := logged.follow(v, records)
	entities, known = logged.after(v.at, parent)
	return entities, all && known, err
}

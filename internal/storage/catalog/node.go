package catalog

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Root is the entity of the root directory, which is never stored.
const Root int64 = 0

// Node is a file or directory of the tree.
type Node struct {
	Entity   int64
	Parent   int64
	Revision int64 // the transaction that last changed it
	Name     string
	// File says whether the node is a file; Payload, Size and Digest are then set.
	File    bool
	Payload int64 // row id of the payload
	Size    int64
	Digest  digest.Digest
}

// Version is a node as it was from its Revision until, but not including, Until.
type Version struct {
	Node
	Until   int64 // zero when it is the present one
	Removed bool  // Until removed the node, rather than changed it
}

func (n *Node) sum() *rowsum {
	return newRowsum('n').ints(n.Entity, n.Parent, n.Revision, payloadColumn(n)).text(n.Name)
}

func (v *Version) sum() *rowsum {
	removed := int64(0)
	if v.Removed {
		removed = 1
	}
	return newRowsum('v').ints(v.Entity, v.Parent, v.Revision, payloadColumn(&v.Node), v.Until, removed).
		text(v.Name)
}

// payloadColumn is -1 for a directory, whose column is NULL.
func payloadColumn(n *Node) int64 {
	if !n.File {
		return -1
	}
	return n.Payload
}

func payloadArg(n *Node) any {
	if !n.File {
		return nil
	}
	return n.Payload
}

// nodeColumns are the columns that scanNode reads, from tables n and p.
const nodeColumns = `n.entity, n.parent, n.revision, n.name, n.payload, n.crc,
	p.digest, p.size, p.chunks, p.chunk, p.crc`

const nodeJoin = ` FROM node n LEFT JOIN payload p ON p.id = n.payload `

// scanNode reads a row of nodeColumns and checks both rows' checksums.
func scanNode(s *sqlite3.Stmt, n *Node) error {
	crc := scanNodeRow(s, n)
	if n.sum().sum() != crc {
		return corrupt("node %d: row checksum differs", n.Entity)
	}
	return scanNodePayload(s, n, 6)
}

// scanNodeRow reads the first six of nodeColumns and returns the row's checksum.
func scanNodeRow(s *sqlite3.Stmt, n *Node) int64 {
	n.Entity = s.ColumnInt64(0)
	n.Parent = s.ColumnInt64(1)
	n.Revision = s.ColumnInt64(2)
	n.Name = string(s.ColumnRawBlob(3))
	n.File = s.ColumnType(4) != sqlite3.NULL
	n.Payload = s.ColumnInt64(4)
	return s.ColumnInt64(5)
}

// scanNodePayload reads the payload's columns, the first at column i.
func scanNodePayload(s *sqlite3.Stmt, n *Node, i int) error {
	if !n.File {
		return nil
	}
	if s.ColumnType(i) == sqlite3.NULL {
		return corrupt("node %d: names payload row %d, which is missing", n.Entity, n.Payload)
	}
	p := Payload{ID: n.Payload}
	if err := scanPayload(s, &p, i); err != nil {
		return err
	}
	n.Size, n.Digest = p.Size, p.Digest
	return nil
}

const versionColumns = `n.entity, n.parent, n.revision, n.name, n.payload, n.crc,
	p.digest, p.size, p.chunks, p.chunk, p.crc, n.until, n.removed`

const versionJoin = ` FROM version n LEFT JOIN payload p ON p.id = n.payload `

// scanVersion reads a row of versionColumns and checks both rows' checksums.
func scanVersion(s *sqlite3.Stmt, v *Version) error {
	crc := scanNodeRow(s, &v.Node)
	v.Until = s.ColumnInt64(11)
	v.Removed = s.ColumnInt64(12) != 0
	if v.sum().sum() != crc {
		return corrupt("version %d of node %d: row checksum differs", v.Revision, v.Entity)
	}
	return scanNodePayload(s, &v.Node, 6)
}

// scanNodeOrVersion reads a row of a union of both tables, in which a node has NULL for
// the columns that it lacks.
func scanNodeOrVersion(s *sqlite3.Stmt, v *Version) error {
	if s.ColumnType(11) == sqlite3.NULL {
		return scanNode(s, &v.Node)
	}
	return scanVersion(s, v)
}

// A directory's children at a revision are the present nodes that are no newer, and the versions that
// were current then. No index finds those versions among all that the directory has had.
//
// But each of them was ended by a later transaction. The writer remembers what its own have ended, and
// other processes learn that from the log (node.go). A view then merges those versions into the present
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

// The bounds of what an endings remembers.
const (
	mostEndings          = 8192
	mostDirectoryEndings = 256
)

// endings remembers which nodes have had a version ended after some revision, by the directory of that
// version. It may name more of them than that, so a commit that fails does no harm. Its user holds mu.
type endings struct {
	mu     sync.Mutex
	from   int64 // that revision
	latest int64 // of all that were added
	in     map[int64]*directoryEndings
	count  int

	// If it is filled from the log, it has read the transactions in (start, through], as a forget left them.
	start, through int64
	mark           ForgetGeneration
}

// directoryEndings is the part of an endings for one directory. A busy one has a later from of its own.
type directoryEndings struct {
	from, latest int64
	last         map[int64]int64 // the last end, by entity
}

// restart forgets all, and goes on after a revision.
func (e *endings) restart(from int64) {
	e.from, e.latest, e.in, e.count = from, from, make(map[int64]*directoryEndings), 0
}

// add notes that a transaction has ended a version.
func (e *endings) add(n *Node, until int64) {
	if e.count >= mostEndings {
		e.restart(e.latest)
	}
	d := e.in[n.Parent]
	if d == nil {
		d = &directoryEndings{last: make(map[int64]int64)}
		e.in[n.Parent] = d
	}
	e.count -= len(d.last)
	if len(d.last) >= mostDirectoryEndings {
		d.from = d.latest
		clear(d.last)
	}
	d.last[n.Entity] = max(d.last[n.Entity], until)
	d.latest, e.latest = max(d.latest, until), max(e.latest, until)
	e.count += len(d.last)
}

// after returns the entities that had a version in a directory ended after a revision, if that is known.
func (e *endings) after(revision, parent int64) (entities []int64, known bool) {
	d := e.in[parent]
	if revision < e.from || d == nil {
		return nil, revision >= e.from
	}
	for entity, until := range d.last {
		if until > revision {
			entities = append(entities, entity)
		}
	}
	return entities, revision >= d.from
}

// bytesOfRecord is how many stored bytes of the log take about as long to read as a short record.
const bytesOfRecord = 128

// follow reads some more records of the log for a view of the past, and reports whether it has read all.
// A record names each node whose version it has ended.
func (e *endings) follow(v *View, records int64) (all bool, _ error) {
	mark, err := v.ForgetGeneration()
	if err != nil {
		return false, err
	}
	if e.in == nil || mark != e.mark || v.at < e.start || v.at > e.through+mostEndings {
		e.restart(v.at)
		e.start, e.through, e.mark = v.at, v.at, mark
	}
	if v.at < e.from { // too much has changed since
		return false, nil
	}
	// The lengths come first, so that no large record is read.
	last, all := e.through, true
	err = v.conn.query(`SELECT id, length(record) FROM log WHERE id > ?`, func(s *sqlite3.Stmt) (bool, error) {
		records -= 1 + s.ColumnInt64(1)/bytesOfRecord
		all = records >= 0
		if all {
			last = s.ColumnInt64(0)
		}
		return all, nil
	}, e.through)
	if err != nil {
		return false, err
	}
	var failed error
	err = v.At(last).Transactions(e.through+1, func(t *Transaction) bool {
		failed = e.read(v, t)
		return failed == nil
	})
	if err != nil {
		return false, err
	}
	return all, failed
}

// read adds the versions that the next transaction has ended.
func (e *endings) read(v *View, t *Transaction) error {
	for facts := range ByEntity(t.Facts) {
		entity := facts[0].Entity
		if entity == Root || entity > e.through { // a greater one was new
			continue
		}
		n, found, err := v.At(t.ID - 1).endedNode(entity)
		if err != nil {
			return err
		}
		if found {
			e.add(&n, t.ID)
		}
	}
	e.through = t.ID
	return nil
}

// LostChild is a child of a directory that could not be read. Its name is empty
// when that is not known either; there may be several such children then.
type LostChild struct {
	Name string
	Err  error
}

// ChildrenAround returns the children of a directory like Children, except
// those on damaged pages, which it reports. It is for a directory where
// Children found damage: it reads all of it into memory, and other directories
// too. The error does not wrap ErrCorrupt.
func (v *View) ChildrenAround(parent int64) (children []Node, lost []LostChild, err error) {
	names := make(map[int64]map[string]bool)
	var blind error // an index could not be read to the end
	collect := func(s *sqlite3.Stmt) (bool, error) {
		entity, name := s.ColumnInt64(0), string(s.ColumnRawBlob(1))
		if names[entity] == nil {
			names[entity] = make(map[string]bool)
		}
		names[entity][name] = true
		return true, nil
	}
	for _, query := range []string{
		`SELECT entity, name FROM node INDEXED BY node_child WHERE parent = ? ORDER BY name`,
		`SELECT entity, name FROM version INDEXED BY version_child WHERE parent = ? ORDER BY name`,
	} {
		err := v.conn.query(query, collect, parent)
		switch {
		case errors.Is(err, ErrCorrupt):
			blind = err
		case err != nil:
			return nil, nil, err
		}
	}
	if blind != nil {
		if err := v.searchTable(parent, names); err != nil {
			return nil, nil, err
		}
		lost = append(lost, LostChild{Err: blind})
	}
	for entity, said := range names {
		n, found, err := v.Node(entity)
		switch {
		case errors.Is(err, ErrCorrupt):
			for name := range said {
				lost = append(lost, LostChild{name, err})
			}
		case err != nil:
			return nil, nil, err
		case found && n.Parent == parent:
			children = append(children, n)
		}
	}
	slices.SortFunc(children, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(lost, func(a, b LostChild) int { return cmp.Compare(a.Name, b.Name) })
	return children, lost, nil
}

// searchTable finds children without an index: it reads the table of nodes,
// skipping damaged pages.
func (v *View) searchTable(parent int64, names map[int64]map[string]bool) error {
	last, err := v.conn.number(`SELECT max(id) FROM log`)
	if errors.Is(err, ErrCorrupt) {
		return nil // the end is not known
	}
	next := int64(0)
	for err == nil && next <= last {
		err = v.conn.query(`SELECT entity, parent FROM node NOT INDEXED WHERE entity >= ? ORDER BY entity`,
			func(s *sqlite3.Stmt) (bool, error) {
				entity := s.ColumnInt64(0)
				next = entity + 1
				if s.ColumnInt64(1) == parent && names[entity] == nil {
					names[entity] = make(map[string]bool)
				}
				return true, nil
			}, next)
		if err == nil {
			return nil
		}
		if errors.Is(err, ErrCorrupt) {
			next++ // what is there cannot be read
			err = nil
		}
	}
	return err
}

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
	Revision int64 // the transaction that last changed the node
	Name     string
	// File is true for a file. Payload, Size and Digest are set only for a file.
	File    bool
	Payload int64 // row id of the payload
	Size    int64
	Digest  digest.Digest
}

// Version is a node as it was from its Revision until, but not including, Until.
type Version struct {
	Node
	Until   int64 // zero for the current version
	Removed bool  // the transaction Until removed the node, rather than changed it
}

func (n *Node) checksum() *rowChecksum {
	return newRowChecksum('n').ints(n.Entity, n.Parent, n.Revision, payloadForChecksum(n)).text(n.Name)
}

func (v *Version) checksum() *rowChecksum {
	removed := int64(0)
	if v.Removed {
		removed = 1
	}
	return newRowChecksum('v').ints(v.Entity, v.Parent, v.Revision, payloadForChecksum(&v.Node), v.Until, removed).
		text(v.Name)
}

// payloadForChecksum returns the value of a node's payload column that the row checksum covers. It is -1 for a
// directory, whose column is NULL.
func payloadForChecksum(n *Node) int64 {
	if !n.File {
		return -1
	}
	return n.Payload
}

// payloadArg returns the SQL argument for a node's payload column: the payload's row id, or nil for a directory.
func payloadArg(n *Node) any {
	if !n.File {
		return nil
	}
	return n.Payload
}

// nodeColumns are the columns that scanNode reads, from the node table (n) and the payload table (p).
const nodeColumns = `n.entity, n.parent, n.revision, n.name, n.payload, n.crc,
	p.digest, p.size, p.chunks, p.chunk, p.crc`

const nodeJoin = ` FROM node n LEFT JOIN payload p ON p.id = n.payload `

// scanNode reads a row of nodeColumns, and verifies the checksums of the node's row and its payload's row.
func scanNode(s *sqlite3.Stmt, n *Node) error {
	crc := scanNodeRow(s, n)
	if n.checksum().sum() != crc {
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

// scanVersion reads a row of versionColumns, and verifies the checksums of the version's row and its payload's row.
func scanVersion(s *sqlite3.Stmt, v *Version) error {
	crc := scanNodeRow(s, &v.Node)
	v.Until = s.ColumnInt64(11)
	v.Removed = s.ColumnInt64(12) != 0
	if v.checksum().sum() != crc {
		return corrupt("version %d of node %d: row checksum differs", v.Revision, v.Entity)
	}
	return scanNodePayload(s, &v.Node, 6)
}

// scanNodeOrVersion reads a row from a union of the node and version tables. A row from the node table has NULL for
// until and removed.
func scanNodeOrVersion(s *sqlite3.Stmt, v *Version) error {
	if s.ColumnType(11) == sqlite3.NULL {
		return scanNode(s, &v.Node)
	}
	return scanVersion(s, v)
}

// The children of a directory at a past revision are the current nodes that have not changed since, plus the past
// versions that were valid at that revision. No index finds those past versions among all versions that the
// directory has had.
//
// But each of those versions was ended by a later transaction. The writer remembers which versions its own commits
// end, and other processes learn this from the transaction log; see endedVersions. A view merges those versions
// with the current nodes. It scans the directory's versions instead, if they are fewer than the log records that it
// would have to read.

const (
	// cheapScanVersions is the number of versions that take about as long to scan as a short transaction log takes to
	// read.
	cheapScanVersions = 16
	// maxRecordsPerListing bounds how many transaction records a listing reads at a time. The next listing
	// continues where the previous one stopped.
	maxRecordsPerListing = 1024
)

// Children calls fn with the children of a directory whose names sort after
// the given one, in name order, until fn returns false.
func (v *View) Children(parent int64, after string, fn func(*Node) bool) error {
	if v.at == LatestRevision {
		return v.mergeChildren(parent, after, nil, fn)
	}
	for versions := int64(cheapScanVersions); versions <= maxRecordsPerListing; versions *= 4 {
		has, err := v.conn.queryInt(`SELECT 1 FROM version WHERE parent = ? AND name > ? LIMIT 1 OFFSET ?`, parent, []byte(after), versions)
		if err != nil {
			return err
		}
		if has == 0 {
			break
		}
		ended, known, err := v.supersededChildren(parent, after, versions)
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

// mergeChildren implements Children by merging the unchanged current nodes with ended. ended lists, in name order,
// the children at the view's revision that have since been changed or removed.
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

// scanChildren implements Children by scanning all versions that the directory's children have had.
func (v *View) scanChildren(parent int64, after string, fn func(*Node) bool) error {
	// The ORDER BY of a compound SELECT merges its two operands, which are each in index order. So reading the
	// first few children needs no sort.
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

// supersededChildren returns, in name order, the children at the view's revision that have since been changed or
// removed. It reads at most records transaction records. known is false if that was not enough.
func (v *View) supersededChildren(parent int64, after string, records int64) (ended []Node, known bool, err error) {
	entities, known, err := v.supersededEntities(parent, records)
	if err != nil || !known {
		return nil, false, err
	}
	for _, entity := range entities {
		n, found, err := v.pastNode(entity)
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

// supersededEntities returns the entities that had a version in the directory parent ended after the view's revision.
// It reads at most records transaction records. known is false if that was not enough.
func (v *View) supersededEntities(parent, records int64) (entities []int64, known bool, err error) {
	written, logged := v.conn.versionsEndedByWriter, v.conn.versionsEndedInLog
	written.mu.Lock()
	entities, known = written.endedAfter(v.at, parent)
	written.mu.Unlock()
	if known {
		return entities, true, nil
	}
	last, err := v.At(LatestRevision).LastRevision()
	if err != nil || last <= v.at {
		return nil, true, err
	}
	logged.mu.Lock()
	defer logged.mu.Unlock()
	all, err := logged.catchUp(v, records)
	entities, known = logged.endedAfter(v.at, parent)
	return entities, all && known, err
}

// The most entities that an endedVersions tracks, in total and for one directory.
const (
	maxEndedVersions     = 8192
	maxEndedPerDirectory = 256
)

// endedVersions tracks, by directory, the nodes that had a version ended (by a change or a removal) after some
// revision. It may list extra nodes, so a commit that fails does no harm. Callers must hold mu.
type endedVersions struct {
	mu           sync.Mutex
	trackedAfter int64 // versions that ended after this revision are tracked
	latestEnd    int64 // the latest end revision that was added
	byDirectory  map[int64]*directoryEndedVersions
	count        int

	// These fields are used when the tracker is filled from the transaction log. It has read the transactions in
	// (logReadAfter, logReadThrough], as they were at the given forget generation.
	logReadAfter, logReadThrough int64
	generation                   ForgetGeneration
}

// directoryEndedVersions is the part of an endedVersions for one directory. If a busy directory overflows, its
// entries are cleared, and its own from is advanced.
type directoryEndedVersions struct {
	trackedAfter, latestEnd int64
	lastEndByEntity         map[int64]int64 // for each entity, the last revision that ended one of its versions
}

// restart clears the tracker, which afterwards covers only the versions that end after revision from.
func (e *endedVersions) restart(from int64) {
	e.trackedAfter, e.latestEnd, e.byDirectory, e.count = from, from, make(map[int64]*directoryEndedVersions), 0
}

// add records that the transaction until has ended the version n.
func (e *endedVersions) add(n *Node, until int64) {
	if e.count >= maxEndedVersions {
		e.restart(e.latestEnd)
	}
	d := e.byDirectory[n.Parent]
	if d == nil {
		d = &directoryEndedVersions{lastEndByEntity: make(map[int64]int64)}
		e.byDirectory[n.Parent] = d
	}
	e.count -= len(d.lastEndByEntity)
	if len(d.lastEndByEntity) >= maxEndedPerDirectory {
		d.trackedAfter = d.latestEnd
		clear(d.lastEndByEntity)
	}
	d.lastEndByEntity[n.Entity] = max(d.lastEndByEntity[n.Entity], until)
	d.latestEnd, e.latestEnd = max(d.latestEnd, until), max(e.latestEnd, until)
	e.count += len(d.lastEndByEntity)
}

// endedAfter returns the entities that had a version in the directory parent ended after revision. known is false
// if the tracker does not reach back that far.
func (e *endedVersions) endedAfter(revision, parent int64) (entities []int64, known bool) {
	d := e.byDirectory[parent]
	if revision < e.trackedAfter || d == nil {
		return nil, revision >= e.trackedAfter
	}
	for entity, until := range d.lastEndByEntity {
		if until > revision {
			entities = append(entities, entity)
		}
	}
	return entities, revision >= d.trackedAfter
}

// shortRecordBytes is the number of stored bytes in the transaction log that take about as long to read as one
// short record.
const shortRecordBytes = 128

// catchUp reads up to records more records from the transaction log, for a view of a past revision. It reports
// whether it has reached the end of the log. A record lists every node whose version the transaction ended.
func (e *endedVersions) catchUp(v *View, records int64) (all bool, _ error) {
	generation, err := v.ForgetGeneration()
	if err != nil {
		return false, err
	}
	if e.byDirectory == nil || generation != e.generation || v.at < e.logReadAfter || v.at > e.logReadThrough+maxEndedVersions {
		e.restart(v.at)
		e.logReadAfter, e.logReadThrough, e.generation = v.at, v.at, generation
	}
	if v.at < e.trackedAfter { // the tracker has overflowed since the view's revision
		return false, nil
	}
	// Read the record lengths first, so that no large record is loaded.
	last, all := e.logReadThrough, true
	err = v.conn.query(`SELECT id, length(record) FROM log WHERE id > ?`, func(s *sqlite3.Stmt) (bool, error) {
		records -= 1 + s.ColumnInt64(1)/shortRecordBytes
		all = records >= 0
		if all {
			last = s.ColumnInt64(0)
		}
		return all, nil
	}, e.logReadThrough)
	if err != nil {
		return false, err
	}
	var failed error
	err = v.At(last).Transactions(e.logReadThrough+1, func(t *Transaction) bool {
		failed = e.addTransaction(v, t)
		return failed == nil
	})
	if err != nil {
		return false, err
	}
	return all, failed
}

// addTransaction adds the versions that t has ended. t must be the next unread transaction.
func (e *endedVersions) addTransaction(v *View, t *Transaction) error {
	for facts := range ByEntity(t.Facts) {
		entity := facts[0].Entity
		if entity == Root || entity > e.logReadThrough { // a greater entity was created by t, so it had no version to end
			continue
		}
		n, found, err := v.At(t.ID - 1).pastNode(entity)
		if err != nil {
			return err
		}
		if found {
			e.add(&n, t.ID)
		}
	}
	e.logReadThrough = t.ID
	return nil
}

// LostChild is a child of a directory that could not be read. Name is empty if the name could not be read either.
// Such an entry may represent several children.
type LostChild struct {
	Name string
	Err  error
}

// ReadableChildren returns the readable children of a directory, and lists the children on damaged pages in lost. Use
// it after Children has found damage. It is expensive: it loads the whole directory into memory, and may scan other
// directories too. The error never wraps ErrCorrupt.
func (v *View) ReadableChildren(parent int64) (children []Node, lost []LostChild, err error) {
	names := make(map[int64]map[string]bool)
	var indexErr error // set if an index could not be read to the end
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
			indexErr = err
		case err != nil:
			return nil, nil, err
		}
	}
	if indexErr != nil {
		if err := v.scanNodeTable(parent, names); err != nil {
			return nil, nil, err
		}
		lost = append(lost, LostChild{Err: indexErr})
	}
	for entity, indexedNames := range names {
		n, found, err := v.Node(entity)
		switch {
		case errors.Is(err, ErrCorrupt):
			for name := range indexedNames {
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

// scanNodeTable adds a directory's children to names without using an index. It scans the whole node table, and
// skips damaged pages.
func (v *View) scanNodeTable(parent int64, names map[int64]map[string]bool) error {
	last, err := v.conn.queryInt(`SELECT max(id) FROM log`)
	if errors.Is(err, ErrCorrupt) {
		return nil // the largest entity is unknown, so the scan would have no end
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
			next++ // skip the entity that cannot be read
			err = nil
		}
	}
	return err
}

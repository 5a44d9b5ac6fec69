package catalog

import (
	"sync"

	"github.com/ncruces/go-sqlite3"
)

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
	mark           ForgetMark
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
	mark, err := v.ForgetMark()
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

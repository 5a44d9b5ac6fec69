package catalog

import (
	"time"

	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// Each node has a term for its modification time. That is the time in its file metadata, or else that of the commit
// which changed the node last.

// timePrefix is that of the place of [valuekey.NameOfTimes]. Any other term begins with the length of a name.
const timePrefix = "\x00"

func timeTerm(stored, committed time.Time) string {
	if stored.IsZero() {
		stored = committed
	}
	return timePrefix + valuekey.OfTime(stored)
}

// nodeTime is what the index has of a node's time.
type nodeTime struct {
	stored time.Time // zero if the node has none
	term   string
}

// indexedTime reads an entity's time, before that changes. revision is that of its node, or zero if it has none. Such an
// entity has no term, but in a salvaged history it may have file metadata. The result is zero without the indexes.
func (t *Tx) indexedTime(entity, revision int64) (at nodeTime, err error) {
	if !t.hasIndexes || entity == Root {
		return at, nil
	}
	var committed time.Time
	at.stored, err = t.StoredTime(entity)
	if err == nil && at.stored.IsZero() && revision != 0 {
		committed, _, err = t.CommitTime(revision)
	}
	if revision != 0 {
		at.term = timeTerm(at.stored, committed)
	}
	return at, t.asIndexDamage(err) // without the indexes, the write need not read these rows
}

// expectNewNodes sets t.firstNewNode ahead of a large transaction, if the table of nodes agrees with the stored index.
func (t *Tx) expectNewNodes(tr *Transaction) error {
	if !t.hasIndexes || len(tr.Facts) < minFactsForLastIDQuery || t.termEditCount > 0 || t.detachedNodes != nil {
		return nil
	}
	last, err := t.conn.queryInt(`SELECT max(entity) FROM node`)
	t.firstNewNode = last + 1
	return err
}

// indexTime notes that the term of a node's time changes. An empty term stands for no node.
func (t *Tx) indexTime(entity int64, before, after string) error {
	if before == after || !t.hasIndexes {
		return nil
	}
	if before != "" {
		t.editTerm(before, termEdit{entity, -1})
	}
	if after != "" {
		t.editTerm(after, termEdit{entity, 1})
	}
	return t.limitTermEdits()
}

// unindexTime notes that an entity's node, if it has one, is about to be deleted.
func (t *Tx) unindexTime(entity int64) error {
	if !t.hasIndexes {
		return nil
	}
	revision, err := t.conn.queryInt(`SELECT revision FROM node WHERE entity = ?`, entity)
	if err != nil || revision == 0 {
		return err
	}
	before, err := t.indexedTime(entity, revision)
	if err != nil {
		return err
	}
	return t.indexTime(entity, before.term, "")
}

// eachTimeTerm calls fn with the term of each node's time, until fn fails. The view must be of the latest revision.
func (v *View) eachTimeTerm(fn func(entity int64, term string) error) error {
	var revision int64 // neighbours mostly come from one commit
	var committed time.Time
	return v.ScanNodes(&NodeScan{WithStoredTimes: true}, func(n *ScannedNode) (err error) {
		if n.StoredTime.IsZero() && n.Revision != revision {
			revision = n.Revision
			committed, _, err = v.CommitTime(revision)
		}
		if err != nil {
			return err
		}
		return fn(n.Entity, timeTerm(n.StoredTime, committed))
	})
}

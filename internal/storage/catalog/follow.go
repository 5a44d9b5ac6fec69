package catalog

import (
	"cmp"
	"context"
	"encoding/binary"
	"strconv"
)

// A catalog that only reads must learn which of its cached rows another process's commits have changed.
// The log names the nodes. But a forget, a heal or a compaction changes rows that the log does not name.
//
// Call a commit plain if its writer drops only the rows of nodes (cache.go). A setting counts the plain
// commits, and SQLite counts all commits in the Stamp.
//
// Invariant: the cached rows are those of one state, and are used only while the Stamp is that state's.
//
// Steps, when the Stamp has changed:
//
//  1. Read the new state in a snapshot. Give up if the Stamp changes meanwhile: the next lookup tries again.
//  2. If both counts have grown alike, drop the nodes that the log names.
//  3. Otherwise drop everything. So do all commits of releases up to c762c764, which count nothing.

// settingPlain has the count of plain commits. It shares the page of the totals.
const settingPlain = "plain"

// mostFollowed is how many short records of the log a lookup reads, rather than drop everything.
const mostFollowed = 256

// state names the tables after one commit. It may be compared.
type state struct {
	stamp Stamp
	// counted says that the rest is known.
	counted         bool
	plain, revision int64
	forget          ForgetMark
}

// commits returns SQLite's count (https://sqlite.org/walformat.html).
func (s *state) commits() uint32 { return binary.LittleEndian.Uint32(s.stamp[8:]) }

// isPlainSince reports whether only plain commits lie between an earlier state and this one.
// SQLite counts anew after some crashes, so a forget is not left to the counts alone.
func (s *state) isPlainSince(earlier *state) bool {
	return earlier.counted && s.forget == earlier.forget && s.plain-earlier.plain == int64(s.commits()-earlier.commits())
}

func (v *View) plainCommits() (int64, error) {
	return v.conn.number(`SELECT CAST(value AS INTEGER) FROM setting WHERE name = ?`, []byte(settingPlain))
}

// countPlain counts a Tx that is plain. Tables without totals count nothing.
func (t *Tx) countPlain() (err error) {
	if t.keepsTotals && t.plain == 0 {
		t.plain, err = t.plainCommits()
	}
	if err != nil || !t.keepsTotals {
		return err
	}
	t.plain++
	return t.putSetting(settingPlain, strconv.FormatInt(t.plain, 10))
}

// observe reports whether the cache is of the latest state. If not, it tries to bring it there for later lookups.
func (c *Catalog) observe(ctx context.Context) (current bool) {
	from := c.cache.state()
	stamp, known := c.options.Stamp()
	if known && stamp == from.stamp {
		return true
	}
	if IsAtOnce(ctx) {
		return false
	}
	to, dropped := state{}, changed{all: true}
	if known {
		to.stamp = stamp
		err := c.Read(ctx, Live, func(v *View) error { return c.readState(v, &from, &to, &dropped) })
		if err != nil { // a lookup reports it, if it needs the same rows
			to.counted = false
		}
	}
	c.warmLeft.Store(warmReads)
	c.cache.advance(&from, &to, dropped)
	return false
}

// readState takes the steps. It fills in a state that has its stamp, and narrows what is dropped.
func (c *Catalog) readState(v *View, from, to *state, dropped *changed) (err error) {
	to.revision, err = v.LastRevision()
	if err != nil {
		return err
	}
	stamp, _ := c.options.Stamp()
	if stamp != to.stamp { // the snapshot may be of either
		*to, *dropped = *from, changed{}
		return nil
	}
	var errPlain, errForget error
	to.plain, errPlain = v.plainCommits()
	to.forget, errForget = v.ForgetMark()
	to.counted, err = true, cmp.Or(errPlain, errForget)
	if err != nil || !to.isPlainSince(from) {
		return err
	}
	*dropped, err = v.changedAfter(from.revision)
	return err
}

// changedAfter returns the rows of a revision that the later transactions have changed. It returns all after
// an error, and if the transactions are many.
func (v *View) changedAfter(revision int64) (changed, error) {
	records, err := v.conn.number(`SELECT sum(1 + size / ?) FROM (SELECT length(record) AS size FROM log WHERE id > ? LIMIT ?)`,
		int64(bytesOfRecord), revision, int64(mostFollowed+1))
	if err != nil || records > mostFollowed {
		return changed{all: true}, err
	}
	var entities []int64
	err = v.Transactions(revision+1, func(t *Transaction) bool {
		for facts := range ByEntity(t.Facts) {
			entity := facts[0].Entity
			if entity != Root && entity <= revision { // a greater one is new
				entities = append(entities, entity)
			}
		}
		return true
	})
	if err != nil || len(entities) > mostFollowed {
		return changed{all: true}, err
	}
	var rows changed
	rows.add(key{kind: ofLast})
	for _, entity := range entities {
		n, found, err := v.At(revision).endedNode(entity)
		if err != nil {
			return changed{all: true}, err
		}
		if found {
			rows.addNode(&n)
		}
	}
	return rows, nil
}

package catalog

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ncruces/go-sqlite3"
)

// A Tx collects its changes of the index of terms, and writes them in the order of the index. So it rewrites each run
// once, and a term that both the old and the new value have costs nothing.

// ErrIndexDamaged is wrapped by the error of a write that has met damage in the index of terms. The next commit gives
// that index up, so the same write can succeed if it is repeated.
var ErrIndexDamaged = errors.New("the index of terms is damaged")

// termEdit says how many more times a term has an entity. That is 1 or -1, unless several edits are added up.
type termEdit struct {
	entity int64
	change int
}

const (
	// maxTermEdits bounds the edits that a Tx collects before it writes them.
	maxTermEdits = 1 << 17
	// runBytes is about the largest size of a run's steps. Each edit rewrites a whole run.
	runBytes = 200
)

// indexAttribute notes that an entity's attribute row is replaced by another with the same value. Either may be nil.
// Each change of an attribute row must be passed to it.
func (t *Tx) indexAttribute(entity int64, before, after *AttributeRow) error {
	was, is := isIndexed(entity, before), isIndexed(entity, after)
	if was == is || !t.hasIndexes {
		return nil
	}
	a, change := after, 1
	if was {
		a, change = before, -1
	}
	for _, term := range t.conn.terms(a.Name, a.Value) {
		t.editTerm(term, termEdit{entity, change})
	}
	return t.limitTermEdits()
}

func (t *Tx) editTerm(term string, e termEdit) {
	if t.termEdits == nil {
		t.termEdits = make(map[string][]termEdit)
	}
	t.termEdits[term] = append(t.termEdits[term], e)
	t.termEditCount++
}

// limitTermEdits writes the collected edits if they are many.
func (t *Tx) limitTermEdits() error {
	if t.termEditCount < maxTermEdits {
		return nil
	}
	return t.writeTermEdits()
}

// unindexEntity notes that the node and all attribute rows of an entity are about to be deleted.
func (t *Tx) unindexEntity(entity int64) error {
	if !t.hasIndexes {
		return t.dropUnusedIndexes() // which could keep the entity's values
	}
	if err := t.unindexTime(entity); err != nil {
		return err
	}
	return t.visibleAttributes(entity, func(s *sqlite3.Stmt) (bool, error) {
		a, err := scanAttribute(s, entity)
		if err != nil {
			return false, err
		}
		return true, t.indexAttribute(entity, &a, nil)
	})
}

// unindexAll empties the index, since all nodes and attribute rows are about to be deleted.
func (t *Tx) unindexAll() error {
	if !t.hasIndexes {
		return t.dropUnusedIndexes()
	}
	t.termEdits, t.termEditCount = nil, 0
	return t.conn.execAll(`DELETE FROM term`)
}

func (t *Tx) writeTermEdits() error {
	defer func() { t.firstNewNode = 0 }()
	if t.termEditCount == 0 {
		return nil
	}
	err := t.conn.insertWaitingRows()
	if err != nil { // which is no damage of the index
		return err
	}
	var run []int64
	for _, term := range slices.Sorted(maps.Keys(t.termEdits)) {
		for edits := netEdits(t.termEdits[term]); len(edits) > 0 && err == nil; {
			edits, err = t.editRun(term, edits, &run)
		}
	}
	t.termEdits, t.termEditCount = nil, 0
	return t.asIndexDamage(cmp.Or(err, t.conn.insertWaitingRows()))
}

// asIndexDamage makes the next commit give up the indexes if err reports damage.
func (t *Tx) asIndexDamage(err error) error {
	if errors.Is(err, ErrCorrupt) {
		t.conn.foundIndexDamage = true
		return fmt.Errorf("%w: %w", ErrIndexDamaged, err)
	}
	return err
}

// netEdits sorts edits by their entities, and drops those that cancel out.
func netEdits(edits []termEdit) []termEdit {
	slices.SortFunc(edits, func(a, b termEdit) int { return cmp.Compare(a.entity, b.entity) })
	net := edits[:0]
	for _, e := range edits {
		if last := len(net) - 1; last >= 0 && net[last].entity == e.entity {
			net[last].change += e.change
		} else {
			net = append(net, e)
		}
	}
	return slices.DeleteFunc(net, func(e termEdit) bool { return e.change == 0 })
}

// editRun applies the first of a term's net edits, and those that belong to the same run. It returns the others.
// buffer is scratch space.
func (t *Tx) editRun(term string, edits []termEdit, buffer *[]int64) (rest []termEdit, err error) {
	run, next := (*buffer)[:0], int64(0) // next is the first entity of the following run, or 0
	// New nodes come after every run. Few share their time with an earlier commit, so a backup need not look for one.
	if !strings.HasPrefix(term, timePrefix) || t.firstNewNode == 0 || edits[0].entity < t.firstNewNode {
		run, next, err = t.runAround(run, []byte(term), edits)
	}
	if err != nil {
		return nil, err
	}
	var first int64
	if len(run) > 0 {
		first = run[0]
	}
	isAppend := len(run) == 0 || run[len(run)-1] < edits[0].entity
	for ; len(edits) > 0 && edits[0].entity < cmp.Or(next, forever); edits = edits[1:] {
		e := edits[0]
		from, _ := slices.BinarySearch(run, e.entity)
		to, _ := slices.BinarySearch(run, e.entity+1)
		if e.change < 0 {
			run = slices.Delete(run, max(from, to+e.change), to)
		}
		for range e.change {
			run = slices.Insert(run, to, e.entity)
		}
	}
	*buffer = run
	replaces := len(run) > 0 && run[0] == first
	if first != 0 && !replaces {
		err = t.conn.exec(`DELETE FROM term WHERE term = ? AND first = ?`, []byte(term), first)
	}
	return edits, cmp.Or(err, t.putRuns([]byte(term), run, replaces, isAppend))
}

// runAround appends to run the entities of the run to which the first edit belongs. If there are more edits, it also
// returns the first entity of the following run.
func (t *Tx) runAround(run []int64, term []byte, edits []termEdit) (_ []int64, next int64, err error) {
	err = t.conn.query(`SELECT first, steps FROM term WHERE term = ? AND first <= ? ORDER BY first DESC`, func(s *sqlite3.Stmt) (_ bool, err error) {
		run, err = appendRun(run, s)
		return false, err
	}, term, edits[0].entity)
	if err == nil && len(edits) > 1 {
		next, err = t.conn.queryInt(`SELECT first FROM term WHERE term = ? AND first > ? ORDER BY first`, term, edits[0].entity)
	}
	return run, next, err
}

// putRuns stores entities as runs, of which the first may replace a stored one. Appends fill their runs. Otherwise a run
// that overflows is halved, or else each later insertion would split off a run of one entity.
func (t *Tx) putRuns(term []byte, entities []int64, replaces, isAppend bool) (err error) {
	var buffer [runBytes + binary.MaxVarintLen64]byte
	for ; len(entities) > 0 && err == nil; replaces = false {
		steps, n := encodeRun(buffer[:0], entities, runBytes)
		if n < len(entities) && !isAppend {
			steps, n = encodeRun(buffer[:0], entities, runBytes/2)
		}
		if replaces {
			err = t.conn.exec(`UPDATE term SET steps = ? WHERE term = ? AND first = ?`, steps, term, entities[0])
		} else {
			err = t.insert(`INSERT INTO term(term, first, steps) VALUES(?, ?, ?)`, term, entities[0], steps)
		}
		entities = entities[n:]
	}
	return err
}

// encodeRun appends the steps between the first n entities, until they take about so many bytes.
func encodeRun(steps []byte, entities []int64, bytes int) (_ []byte, n int) {
	for n = 1; n < len(entities) && (len(steps) < bytes || entities[n] == entities[n-1]); n++ {
		steps = binary.AppendUvarint(steps, uint64(entities[n]-entities[n-1]))
	}
	return steps, n
}

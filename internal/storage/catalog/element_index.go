package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// The element index finds entities by the values that the attribute index cannot key, such as an array's elements and
// an object's members. It has a row for each term of such a value; see [Options.Terms].
//
// The problem: a SQLite index has one entry for each row, so this index must be a table. It is built in steps, and may
// fall behind, as it does after damage.
//
// Invariants:
//
//   - While settingElements is set, the table has exactly the terms of the attribute rows that elementState.lists.
//     Those are the values of one revision. Otherwise the table is empty.
//   - Each change of an attribute row is passed to Tx.indexElements.

// createElementIndex creates an empty index. anchor is always 0. A migrated file's index has that column, and is too
// large for the migration to rewrite.
const createElementIndex = `
CREATE TABLE IF NOT EXISTS element(
	anchor INTEGER NOT NULL,
	term   BLOB NOT NULL,
	entity INTEGER NOT NULL,
	PRIMARY KEY(anchor, term, entity)
) STRICT, WITHOUT ROWID;
DELETE FROM element;`

// settingElements stores the two numbers of an elementState. It shares a page with the totals, so a commit that
// advances it writes no further page.
const settingElements = "elements"

// ErrIndexDamaged is wrapped by the error of a write that has met damage in the element index. Later commits leave
// that index behind, so the same write can succeed if it is repeated.
var ErrIndexDamaged = errors.New("the index of elements is damaged")

// elementState says what the element index has. The zero value stands for a file without the index.
type elementState struct {
	exists   bool
	revision int64 // the index has the values of this revision
	// builtFrom is the lowest entity that the index has. A build lowers it to zero.
	builtFrom int64
}

func (s *elementState) isBuilt() bool { return s.exists && s.builtFrom == 0 }

// lists reports whether the index has the terms of an attribute row. The row may be nil.
func (s *elementState) lists(entity int64, a *AttributeRow) bool {
	return s.exists && a != nil && entity >= s.builtFrom && a.Revision <= s.revision && s.revision < a.Until && hasTerms(entity, a)
}

// isS3Label reports whether an attribute holds the tags or the user metadata of an S3 object.
func isS3Label(name string) bool {
	return name == attributes.NameTags || name == attributes.NameMetadata
}

// hasTerms reports whether a value is of a kind that belongs in the element index.
func hasTerms(entity int64, a *AttributeRow) bool {
	return entity != Root && (isS3Label(a.Name) || IsUsersAttribute(a.Name) && !valuekey.IsKeyed(a.Value))
}

// hasTermsSQL is hasTerms as a condition in SQL.
const hasTermsSQL = `name <> x'' AND (name IN (CAST('` + attributes.NameTags + `' AS BLOB), CAST('` + attributes.NameMetadata + `' AS BLOB))
	OR ` + isIndexedSQL + ` AND (length(value) > 256 OR ` + valuekey.SQL + ` > CAST('` + valuekey.Null + `' AS BLOB)))`

func (v *View) elementState() (elementState, error) {
	text, err := v.Setting(settingElements)
	if err != nil || text == "" {
		return elementState{}, err
	}
	there, err := v.hasTable(`element`)
	if err != nil || !there {
		return elementState{}, err
	}
	isLost, err := v.hasLostElementIndex()
	if err != nil || isLost {
		return elementState{}, err
	}
	s := elementState{exists: true}
	_, err = fmt.Sscan(text, &s.revision, &s.builtFrom)
	if err != nil {
		return elementState{}, corrupt("setting %q: malformed", settingElements)
	}
	return s, nil
}

// elementWriter is what a Tx knows of the element index.
type elementWriter struct {
	elementState
	stored elementState // as settingElements has it
	// followsCommits is true if the index has the latest revision, so that Apply advances it.
	followsCommits bool
	// damage is not nil if the state could not be read.
	damage error
}

// loadElementState is the part of loadCounters for the element index.
func (t *Tx) loadElementState() error {
	state, err := t.elementState()
	var last int64
	if state.exists {
		last, err = t.LastRevision()
	}
	if errors.Is(err, ErrCorrupt) {
		t.elements.damage = err
		return nil
	}
	t.elements = elementWriter{elementState: state, stored: state}
	t.elements.followsCommits = state.exists && state.revision == last && !t.conn.foundElementDamage
	return err
}

// termChange adds a row to the element index if its sign is 1, and deletes the row if its sign is -1.
type termChange struct {
	term   string
	entity int64
	sign   int
}

// maxTermChanges bounds the changes that a Tx collects before it writes them.
const maxTermChanges = 1 << 16

// indexElements notes that an entity's attribute row is replaced by another with the same value. Either may be nil.
func (t *Tx) indexElements(entity int64, before, after *AttributeRow) error {
	if before == nil && !t.elements.exists && hasTerms(entity, after) {
		t.needsElementIndex = true
	}
	was, is := t.elements.lists(entity, before), t.elements.lists(entity, after)
	switch {
	case was && !is:
		return t.changeTerms(entity, before, -1)
	case is && !was:
		return t.changeTerms(entity, after, 1)
	}
	return nil
}

func (t *Tx) changeTerms(entity int64, a *AttributeRow, sign int) error {
	for _, term := range t.conn.terms(a.Name, a.Value) {
		t.termChanges = append(t.termChanges, termChange{term, entity, sign})
	}
	if len(t.termChanges) < maxTermChanges {
		return nil
	}
	return t.writeTermChanges()
}

// writeTermChanges writes the collected changes in the order of the index, so that it visits each page once. A term
// that both the old and the new value have costs nothing.
func (t *Tx) writeTermChanges() error {
	err := t.conn.insertWaitingRows()
	if err != nil { // which is no damage of the index
		return err
	}
	changes := t.termChanges
	t.termChanges = changes[:0]
	byRow := func(a, b termChange) int {
		return cmp.Or(strings.Compare(a.term, b.term), cmp.Compare(a.entity, b.entity))
	}
	slices.SortFunc(changes, byRow)
	for len(changes) > 0 && err == nil {
		row, sum := changes[0], 0
		for len(changes) > 0 && byRow(row, changes[0]) == 0 {
			sum += changes[0].sign
			changes = changes[1:]
		}
		switch {
		case sum > 0:
			err = t.conn.exec(`INSERT OR IGNORE INTO element(anchor, term, entity) VALUES(0, ?, ?)`, []byte(row.term), row.entity)
		case sum < 0:
			err = t.conn.exec(`DELETE FROM element WHERE anchor = 0 AND term = ? AND entity = ?`, []byte(row.term), row.entity)
		}
	}
	if errors.Is(err, ErrCorrupt) {
		t.conn.foundElementDamage = true
		return fmt.Errorf("%w: %w", ErrIndexDamaged, err)
	}
	return err
}

// commitElements writes what the Tx has still to write of the element index.
func (t *Tx) commitElements() error {
	defer t.markChangesAccounted(t.conn.changeCount())
	e := &t.elements
	err := t.writeTermChanges()
	if err != nil || e.elementState == e.stored {
		return err
	}
	e.stored = e.elementState
	return t.SetSetting(settingElements, strconv.FormatInt(e.revision, 10)+" "+strconv.FormatInt(e.builtFrom, 10))
}

// unindexEntity notes that all attribute rows of an entity are about to be deleted.
func (t *Tx) unindexEntity(entity int64) error {
	if !t.elements.exists || entity == Root {
		return nil
	}
	return t.At(t.elements.revision).visibleAttributes(entity, func(s *sqlite3.Stmt) (bool, error) {
		a, err := scanAttribute(s, entity)
		if err != nil {
			return false, err
		}
		return true, t.indexElements(entity, &a, nil)
	})
}

// unindexAll empties the element index, since all transactions are about to be deleted.
func (t *Tx) unindexAll() error {
	if !t.elements.exists {
		return nil
	}
	t.termChanges = nil
	t.elements.elementState, t.elements.followsCommits = elementState{exists: true}, true
	return t.conn.execAll(`DELETE FROM element`)
}

// dropElementIndex leaves the file without the element index, and writes only a few pages for that.
//
// The freed pages are not zeroed, since SQLite's WAL would need room for all of them. A salvage takes no row from
// them, and the Vacuum that follows an erase discards them.
func (t *Tx) dropElementIndex() error {
	t.elements = elementWriter{}
	err := t.conn.execAll(`PRAGMA secure_delete = FAST; DELETE FROM element`)
	if err = errors.Join(err, t.conn.execAll(`PRAGMA secure_delete = ON`)); err != nil {
		return err
	}
	return t.RemoveSetting(settingElements)
}

// estimateElementIndex returns about how many bytes the element index would take, or zero if no value belongs in it.
// It takes a value's commas for the number of its terms, and its pages for two thirds full.
func (v *View) estimateElementIndex() (int64, error) {
	return v.conn.queryInt(`SELECT sum(terms * (min(length(name), 16) + 14) + min(size, terms * 28)) * 3 / 2 FROM (
		SELECT name, length(value) AS size,
			iif(length(value) > 4096, 1, min(64, 1 + length(value) - octet_length(replace(value, ',', '')))) AS terms
		FROM attribute NOT INDEXED WHERE ` + hasTermsSQL + ` AND ` + endSQL + ` = 0)`)
}

// beginElementIndex creates an element index that has only the entities that later commits create.
func (t *Tx) beginElementIndex() error {
	last, err := t.LastRevision()
	if err != nil {
		return err
	}
	t.elements.elementState, t.elements.followsCommits = elementState{exists: true, revision: last, builtFrom: last + 1}, true
	return cmp.Or(t.conn.execAll(createElementIndex), t.endPostponements())
}

// A step of a build ends after about this many terms, or after reading this many attribute rows or facts.
const termsPerStep, rowsPerStep = 8192, 16_384

// advanceElementIndex takes one step toward an element index that is whole and has the latest revision.
func (t *Tx) advanceElementIndex() error {
	defer t.markChangesAccounted(t.conn.changeCount())
	if !t.elements.followsCommits {
		return t.catchUpElements()
	}
	below, previous, rows := t.elements.builtFrom, int64(0), 0
	t.elements.builtFrom = 0
	return t.conn.query(`SELECT `+attributeColumns+`, entity FROM attribute WHERE entity > 0 AND entity < ? ORDER BY entity DESC`,
		func(s *sqlite3.Stmt) (bool, error) {
			entity := s.ColumnInt64(5)
			if entity != previous && (rows >= rowsPerStep || len(t.termChanges) >= termsPerStep) {
				t.elements.builtFrom = previous
				return false, nil
			}
			previous = entity
			rows++
			a, err := scanAttribute(s, entity)
			if err != nil {
				return false, err
			}
			return true, t.indexElements(entity, nil, &a)
		}, below)
}

// catchUpElements advances the element index over the next transactions that it lacks.
func (t *Tx) catchUpElements() error {
	type attribute struct {
		entity int64
		name   string
	}
	changed, facts := make(map[attribute]bool), 0
	from, to := t.elements.elementState, &t.elements
	to.followsCommits = true
	err := t.Transactions(from.revision+1, func(tr *Transaction) bool {
		if facts >= rowsPerStep || len(changed) >= termsPerStep {
			to.followsCommits = false
			return false
		}
		for i := range tr.Facts {
			f := &tr.Facts[i]
			if IsUsersAttribute(f.Attribute) || isS3Label(f.Attribute) {
				changed[attribute{f.Entity, f.Attribute}] = true
			}
		}
		to.revision = tr.ID
		facts += 1 + len(tr.Facts)
		return true
	})
	change := func(a attribute, state *elementState, sign int) error {
		row, err := t.At(state.revision).AttributeRow(a.entity, a.name)
		if err != nil || !state.lists(a.entity, &row) {
			return err
		}
		return t.changeTerms(a.entity, &row, sign)
	}
	for _, a := range slices.SortedFunc(maps.Keys(changed), func(a, b attribute) int { return cmp.Compare(a.entity, b.entity) }) {
		if err == nil {
			err = cmp.Or(change(a, &from, -1), change(a, &to.elementState, 1))
		}
	}
	return err
}

// termSum is a checksum of a set of rows of the element index, which does not depend on their order.
type termSum struct {
	seed maphash.Seed
	sum  uint64
}

func (s *termSum) add(term string, entity int64) {
	s.sum += maphash.Comparable(s.seed, termChange{term: term, entity: entity})
}

// checkElements compares the element index with the terms that checkAttributes has found.
func (c *checker) checkElements() error {
	there, err := c.view.hasTable(`element`)
	if err != nil || !there {
		return err
	}
	stored := termSum{seed: c.expectedTerms.seed}
	err = c.view.conn.query(`SELECT term, entity FROM element`, func(s *sqlite3.Stmt) (bool, error) {
		stored.add(string(s.ColumnRawBlob(0)), s.ColumnInt64(1))
		return true, nil
	})
	if err == nil && stored != c.expectedTerms {
		return corrupt("the index of elements differs from the attributes; no data is lost, and a repair builds the index again")
	}
	return err
}

// ElementIndexRevision returns the revision whose values the element index has. ok is false unless the file has the
// whole index, and the index covers the attribute. It then has the terms of each value that is unkeyed for its form.
func (v *View) ElementIndexRevision(attribute string) (revision int64, ok bool, _ error) {
	hasKeyedValues, err := v.isIndexed(attribute)
	if err != nil || !hasKeyedValues && !isS3Label(attribute) {
		return 0, false, err
	}
	state, err := v.elementState()
	return state.revision, state.isBuilt(), err
}

const withTerms = ` FROM element WHERE anchor = 0 AND term >= ? AND term < ?`

// CountTerms returns how many rows of the element index lie in a range of terms. It stops counting at most.
func (v *View) CountTerms(terms valuekey.Range, most int64) (int64, error) {
	return v.conn.queryInt(`SELECT count(*) FROM (SELECT 1`+withTerms+` LIMIT ?)`, []byte(terms.From), []byte(terms.To), most)
}

// EntitiesWithTerms calls fn with the entity of each row of the element index in a range of terms, until fn returns
// false. The rows are those of [View.ElementIndexRevision], whatever the view's revision is.
func (v *View) EntitiesWithTerms(terms valuekey.Range, fn func(entity int64) bool) error {
	return v.conn.queryInts(`SELECT entity`+withTerms, fn, []byte(terms.From), []byte(terms.To))
}

// ArraysWithTerms is like [View.EntitiesWithTerms], but also gives each entity's value of an attribute at the view's
// revision, if the attribute index has that value as a current array. Otherwise the value is nil. It is compact JSON,
// and is valid only during the call. The rows are not verified.
func (v *View) ArraysWithTerms(name string, terms valuekey.Range, fn func(entity int64, array []byte) bool) error {
	isIndexed, err := v.isIndexed(name)
	if err != nil {
		return err
	}
	if !isIndexed {
		return v.EntitiesWithTerms(terms, func(entity int64) bool { return fn(entity, nil) })
	}
	const array = `(SELECT value` + currentWithKey + existedThen + ` AND entity = element.entity)`
	return v.conn.query(`SELECT entity, `+array+` FROM element WHERE anchor = 0 AND term >= ?4 AND term < ?5`,
		func(s *sqlite3.Stmt) (bool, error) { return fn(s.ColumnInt64(0), s.ColumnRawBlob(1)), nil },
		[]byte(name), v.at, []byte(valuekey.Array), []byte(terms.From), []byte(terms.To))
}

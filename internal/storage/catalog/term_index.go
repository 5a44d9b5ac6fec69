package catalog

import (
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"strings"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// The index of terms finds entities by the values of their attributes; see [Options.Terms].
//
// The problem: a common term has many entities. A row for each would make the index large, and reading rows is what
// takes a count its time. So a row is a run of a term's entities: the first one, and the steps to the next as varints.
//
// Invariants:
//
//   - While the file has its indexes (see index_build.go), the table has exactly the terms of the current attributes,
//     and those of term_times.go.
//   - The runs of a term do not overlap, and the entities in a run ascend.
//   - An entity is in a run once for each of its attributes that has the term. Only a term whose path has a dot can come
//     from several.

const termTable = `
CREATE TABLE term(
	term  BLOB NOT NULL,
	first INTEGER NOT NULL,
	steps BLOB NOT NULL,
	PRIMARY KEY(term, first)
) STRICT, WITHOUT ROWID;
`

// IsUsersAttribute reports whether an attribute is a person's or an application's, and not one that imports and gateways write.
func IsUsersAttribute(name string) bool {
	return !strings.HasPrefix(name, "stardust/") && !strings.HasPrefix(name, "object-store/")
}

// HasTerms reports whether the index has the values of an attribute. It omits what imports write, so that a backup
// does not pay for it, but has the tags and the user metadata of S3 objects.
func HasTerms(name string) bool {
	outermost, _, _ := strings.Cut(name, ".")
	return IsUsersAttribute(name) || outermost == attributes.NameTags || outermost == attributes.NameMetadata
}

// isIndexed reports whether an attribute row belongs in the index. The row may be nil.
func isIndexed(entity int64, a *AttributeRow) bool {
	return a != nil && entity != Root && a.Until == forever && HasTerms(a.Name)
}

// appendRun decodes a row that begins with the columns first and steps.
func appendRun(entities []int64, row *sqlite3.Stmt) ([]int64, error) {
	entity, steps := row.ColumnInt64(0), row.ColumnRawBlob(1)
	for entities = append(entities, entity); len(steps) > 0; entities = append(entities, entity) {
		if steps[0] < 0x80 { // nearly every step of a long run
			entity, steps = entity+int64(steps[0]), steps[1:]
			continue
		}
		step, n := binary.Uvarint(steps)
		if n <= 0 || step >= uint64(forever) {
			return nil, corrupt("the index of terms has a malformed row")
		}
		entity, steps = entity+int64(step), steps[n:]
	}
	return entities, nil
}

// RunFunc gets a run of a term's entities, which ascend, and reports whether it wants more. It may change the slice, and
// must not keep it. Runs are those of the latest revision, whatever the view's is, and require [View.HasIndexes].
type RunFunc func(term string, entities []int64) bool

const (
	selectRuns = `SELECT first, steps, term FROM term WHERE `
	inTerms    = `term >= ?1 AND term < ?2`
)

func (v *View) queryRuns(query string, fn RunFunc, args ...any) error {
	var term string
	var run []int64
	return v.conn.query(selectRuns+query, func(s *sqlite3.Stmt) (_ bool, err error) {
		if stored := s.ColumnRawBlob(2); string(stored) != term {
			term = string(stored)
		}
		run, err = appendRun(run[:0], s)
		return err == nil && fn(term, run), err
	}, args...)
}

// Runs calls fn with the runs in a range of terms, ordered by term and then by entity, or the other way round.
func (v *View) Runs(terms valuekey.Range, isDescending bool, fn RunFunc) error {
	if isDescending {
		return v.queryRuns(inTerms+` ORDER BY term DESC, first DESC`, fn, []byte(terms.From), []byte(terms.To))
	}
	return v.queryRuns(inTerms+` ORDER BY term, first`, fn, []byte(terms.From), []byte(terms.To))
}

// RunsFrom is like [View.Runs] for one term, but begins with the run in which an entity would lie.
func (v *View) RunsFrom(term string, entity int64, isDescending bool, fn RunFunc) error {
	if isDescending {
		return v.queryRuns(`term = ?1 AND first <= ?2 ORDER BY first DESC`, fn, []byte(term), entity)
	}
	const first = `(SELECT first FROM term WHERE term = ?1 AND first <= ?2 ORDER BY first DESC)`
	return v.queryRuns(`term = ?1 AND first >= coalesce(`+first+`, 0) ORDER BY first`, fn, []byte(term), entity)
}

// RunsLike is like [View.Runs], but may omit the terms whose keys do not fit a pattern of SQL's LIKE, unless they are
// cut. The pattern must begin and end with %. All terms in the range must have prefixBytes before their keys.
func (v *View) RunsLike(terms valuekey.Range, prefixBytes int, like string, fn RunFunc) error {
	const key = `substr(term, ?3)`
	mayFit := `(` + fitsLike(key, `?4`, false) + ` OR length(term) >= ?5 OR instr(` + key + `, x'00'))` // LIKE stops at a zero byte
	return v.queryRuns(inTerms+` AND `+mayFit, fn,
		[]byte(terms.From), []byte(terms.To), int64(prefixBytes+1), []byte(like), int64(prefixBytes+valuekey.MaxTermKey))
}

// CountRuns returns how many runs lie in a range of terms, and about how many entities they have. It stops after most runs.
func (v *View) CountRuns(terms valuekey.Range, most int64) (runs, entities int64, err error) {
	err = v.conn.query(`SELECT count(*), sum(bytes) FROM (SELECT length(steps) AS bytes FROM term WHERE `+inTerms+` LIMIT ?3)`,
		func(s *sqlite3.Stmt) (bool, error) {
			runs = s.ColumnInt64(0)
			entities = runs + s.ColumnInt64(1)
			return false, nil
		}, []byte(terms.From), []byte(terms.To), most)
	return runs, entities, err
}

// termSum is a checksum of pairs of a term and an entity, which does not depend on their order.
type termSum struct {
	seed maphash.Seed
	sum  uint64
}

func (s *termSum) add(term string, entity int64) {
	type pair struct {
		term   string
		entity int64
	}
	s.sum += maphash.Comparable(s.seed, pair{term, entity})
}

// checkTerms compares the index with the terms that checkAttributes has found, and those of the times.
func (c *checker) checkTerms() error {
	hasIndexes, err := c.view.HasIndexes()
	if err != nil || !hasIndexes {
		return err
	}
	err = c.view.eachTimeTerm(func(entity int64, term string) error {
		c.expectedTerms.add(term, entity)
		return nil
	})
	if err != nil {
		return err
	}
	stored, isOrdered := termSum{seed: c.expectedTerms.seed}, true
	var lastTerm string
	var lastEntity int64
	err = c.view.queryRuns(`1 ORDER BY term, first`, func(term string, entities []int64) bool {
		isOrdered = cmp.Or(strings.Compare(lastTerm, term), cmp.Compare(lastEntity, entities[0])) < 0
		lastTerm, lastEntity = term, entities[len(entities)-1]
		for _, entity := range entities {
			stored.add(term, entity)
		}
		return isOrdered
	})
	if err == nil && (!isOrdered || stored != c.expectedTerms) {
		return corrupt("the index of terms differs from the attributes; no data is lost, and a repair builds the index again")
	}
	return err
}

package query

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"reflect"
	"strconv"
	"time"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// The problem: an application asks for the same total, facets and first page at every request. Each takes a scan,
// although few nodes have changed since the last request.
//
// Invariants:
//
//   - Whether a node matches, and where it stands in an order, depends only on the node's version and on its path.
//   - An answer says what each node has contributed to it. So correcting an answer never reads the answer's revision,
//     which may have been forgotten.
//   - An answer is immutable. A correction makes a new one, which shares what has not changed.
//   - A search whose correction fails for any reason begins from nothing. It then reports the error, if it meets it too.
//
// Steps:
//
//  1. A costly search leaves its answer in the catalog's cache, with the mark of what it has read.
//  2. A search with the same conditions asks the catalog which nodes have changed since that mark. It adds the nodes
//     beneath the directories that may have moved.
//  3. It takes those nodes out of the answer, examines them in its own revision, and puts in the ones that match.
//
// count.go, facets.go and first_matches.go each have one kind of answer. A search in a transaction has none.

// minAnswerCost is the least cost of a search that leaves its answer. Correcting an answer costs a fraction of that.
const minAnswerCost = 2048

// usualConditionBytes is a length that the text of few queries' conditions exceeds.
const usualConditionBytes = 256

// memory is what a search knows for recalling and leaving answers.
type memory struct {
	conditions *[sha256.Size]byte // see Search.answerKey; nil until it is needed
	// mark is that of the search's first page. A later mark would hide a forget between two pages.
	mark      *catalog.Mark
	work      int64 // of the search's earlier pages; see Tree.work
	savedWork int64 // the cost of the answers that the search has used
}

// appendConditions appends all that decides which nodes match. A typed time is written as the instants that it stands for
// now, so that "yesterday" is another condition tomorrow.
func (q *Query) appendConditions(text []byte) []byte {
	options := q.options.conditions()
	options.FrontEnd.Zone = nil // which matters only to the typed times
	text = appendOption(dust.AppendJSON(text, q.document), reflect.ValueOf(&options))
	for _, r := range q.typedTimes {
		text = fmt.Appendf(text, " %s %s %q", r.from.Format(time.RFC3339Nano), r.to.Format(time.RFC3339Nano), r.zone)
	}
	return text
}

// appendOption appends a value, so that no two values of its type give the same text. It uses reflection, so that a new
// option cannot be overlooked. Every query pays for this, and encoding/json and fmt would take several times as long.
func appendOption(text []byte, v reflect.Value) []byte {
	switch v.Kind() { //nolint:exhaustive // a test of any query shows an option of another kind
	case reflect.String:
		text = append(binary.AppendUvarint(text, uint64(v.Len())), v.String()...)
	case reflect.Bool:
		text = strconv.AppendBool(text, v.Bool())
	case reflect.Pointer:
		text = strconv.AppendBool(text, v.IsNil())
		if !v.IsNil() {
			text = appendOption(text, v.Elem())
		}
	case reflect.Slice:
		text = binary.AppendUvarint(text, uint64(v.Len()))
		for i := range v.Len() {
			text = appendOption(text, v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() { //nolint:modernize // Fields would also build a StructField for each
			text = appendOption(text, v.Field(i))
		}
	default:
		text = binary.AppendVarint(text, v.Int())
	}
	return text
}

func (s *Search) answerKey(kind string) catalog.AnswerKey {
	if s.memory.conditions == nil {
		text := strconv.AppendQuote(binary.AppendVarint(make([]byte, 0, usualConditionBytes), s.top.Entity), s.topPath)
		text = s.query.appendConditions(text)
		s.memory.conditions = new(sha256.Sum256(text))
	}
	return catalog.AnswerKey{Conditions: *s.memory.conditions, Kind: kind}
}

// recall returns the answer of a kind that an earlier search has left, or nil.
func (s *Search) recall(kind string) *catalog.Answer {
	if s.tree.answers == nil || s.tree.answers.IsEmpty() {
		return nil
	}
	return s.tree.answers.Get(s.answerKey(kind))
}

// takeMark notes the mark of the current page, unless the search has one. It reports false if the search can leave no
// answer.
func (s *Search) takeMark() bool {
	if s.memory.mark != nil || s.tree.answers == nil {
		return s.memory.mark != nil
	}
	mark, err := s.tree.tables.Mark()
	if err == nil {
		s.memory.mark = &mark
	}
	return err == nil
}

// isCostly reports whether the search should leave its answer.
func (s *Search) isCostly() bool { return s.tree.answers != nil && s.cost() >= minAnswerCost }

// cost returns about the work that the search would have taken without any answer.
func (s *Search) cost() int64 {
	return max(s.memory.work+s.tree.work, s.memory.savedWork, s.tree.answers.AddedCost.Load())
}

// leave keeps the search's answer of a kind, which takes so many bytes. The search must be costly.
func (s *Search) leave(kind string, value any, bytes int64) {
	if s.takeMark() {
		s.tree.answers.Put(s.answerKey(kind), &catalog.Answer{Mark: *s.memory.mark, Value: value, Bytes: bytes, Cost: s.cost()})
	}
}

// correction is what turns an earlier answer into that of a search.
type correction struct {
	changed entitySet // the nodes to take out of the answer
	matches []int64   // those among them that match now
}

// correctionOf returns the correction of an answer of a kind. It returns nil, and discards the answer, if the changes
// are unknown, or if searching from nothing is cheaper.
func (s *Search) correctionOf(kind string, a *catalog.Answer) *correction {
	now, err := s.tree.tables.Mark()
	if err != nil {
		return nil
	}
	s.memory.mark = cmp.Or(s.memory.mark, &now)
	c, workBefore := new(correction), s.tree.work
	isComplete, err := s.findChanged(a, now, &c.changed)
	if err == nil && isComplete {
		examine := s.examiner(&s.query.filter, func(entity int64) { c.matches = append(c.matches, entity) })
		err = s.tree.nodesOf(c.changed.entities, s.query.options.testsContent(), examine)
	}
	s.tree.work = workBefore
	if err != nil || !isComplete {
		s.tree.answers.Discard(s.answerKey(kind), now)
		return nil
	}
	s.memory.savedWork = max(s.memory.savedWork, a.Cost)
	return c
}

// findChanged collects the nodes whose version or path may differ from that in an answer. It reports false if it cannot
// tell, or if examining them would cost more than the answer has.
func (s *Search) findChanged(a *catalog.Answer, now catalog.Mark, changed *entitySet) (isComplete bool, _ error) {
	add := func(entity int64) bool { return changed.add(entity) && changed.size()*costOfLoad <= a.Cost }
	var moved entitySet
	isComplete, err := s.tree.tables.ChangesBetween(a.Mark, now, a.Cost*logBytesPerRow, func(c catalog.Change) bool {
		if c.MayHaveMoved {
			moved.add(c.Entity)
		}
		return add(c.Entity)
	})
	if err != nil || !isComplete {
		return false, err
	}
	moved.seal()
	err = s.tree.nodesOf(moved.entities, false, func(n *catalog.Node) (err error) {
		if isComplete && !n.File {
			isComplete, err = s.tree.eachBeneath(n.Entity, add)
		}
		return err
	})
	changed.seal()
	return isComplete, err
}

// eachBeneath calls fn with each node beneath a directory. It reports false if fn has returned false.
func (t *Tree) eachBeneath(directory int64, fn func(entity int64) bool) (isComplete bool, _ error) {
	walker := tree.NewWalker(func(read func(tree.State) error) error { return read(t.state) }, directory)
	for {
		step, more, err := walker.Next()
		if err != nil || !more {
			return err == nil, err
		}
		if !fn(step.Node.Entity) {
			return false, nil
		}
	}
}

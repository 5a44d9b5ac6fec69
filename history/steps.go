package history

// An undo and a merge both plan a step for each node that they change. This file turns steps into edits.
//
// The problem: edits name nodes by path, and steps may move a directory, change a file in it, and give the
// directory's name to something else.
//
// Invariants:
//
//   - An edit names a node only while all directories above the node are where its path says.
//   - No commit ends while a node is parked under a temporary name. A batch commits only the difference that its edits
//     make, so nobody sees such a name.
//
// Order of the edits:
//
//  1. Files are removed, and nodes that stay in place are rewritten.
//  2. Children first, directories are removed, and nodes that move are rewritten and parked in the root.
//  3. Parents first, directories are created, and parked nodes go to their new paths.
//  4. Files are created.
//
// So a large undo can be split anywhere in 1 and 4, which have most of its bytes.

import (
	"cmp"
	"crypto/rand"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/treepath"
)

// nodeStep is the change that an undo or a merge plans for one node.
type nodeStep struct {
	// present is nil for a node that is created, and result for one that is removed. Their paths are absolute.
	present, result *stardust.Entry
	// moves is true if the node gets another name or parent. Its path also changes if a directory above it moves.
	moves bool
	// original is what a new node is a copy of. Without one, the node is a plain directory.
	original *sourceNode
	// write has the attributes to write to a present node; nil removes one. It is nil if the node is not rewritten.
	write attributes.Set
	// changedAttributes names the attributes that the step changes or removes.
	changedAttributes []string

	parkedAt    string
	isCommitted bool
}

// rewrite plans new content for an existing node, and the change of its attributes from the values
// from to the values to.
func (s *nodeStep) rewrite(content *stardust.Record, from, to attributes.Set) {
	s.result.Record.Digest, s.result.Record.Size = content.Digest, content.Size
	s.changedAttributes = attributes.DifferingNames(from, to)
	if len(s.changedAttributes) == 0 && content.Digest == s.present.Record.Digest {
		return
	}
	s.write = make(attributes.Set)
	// New content would drop members of the reserved attributes that the edit does not name.
	for _, name := range slices.Concat(s.changedAttributes, attributes.SharedNames(), []string{attributes.NameETag}) {
		s.write[name] = to[name]
	}
}

func (s *nodeStep) changesNothing() bool {
	return s.present != nil && s.result != nil && !s.moves && s.write == nil
}

// addSteps adds the edits of some steps, and commits whenever a commit is full. linked says whether new files keep
// their hard links.
func (e *editor) addSteps(steps []*nodeStep, linked bool) error {
	var inPlace, leaving, arriving, newFiles []*nodeStep
	for _, s := range steps {
		isFile := cmp.Or(s.present, s.result).Record.Kind == stardust.KindFile
		switch {
		case s.moves:
			leaving, arriving = append(leaving, s), append(arriving, s)
		case s.present == nil && isFile:
			newFiles = append(newFiles, s)
		case s.present == nil:
			arriving = append(arriving, s)
		case s.result == nil && !isFile:
			leaving = append(leaving, s)
		default:
			inPlace = append(inPlace, s)
		}
	}
	slices.SortFunc(leaving, func(a, b *nodeStep) int { return treepath.Compare(b.present.Path, a.present.Path) })
	slices.SortFunc(arriving, func(a, b *nodeStep) int { return treepath.Compare(a.result.Path, b.result.Path) })
	for _, s := range slices.Concat(inPlace, leaving) {
		if err := e.addAtPresentPath(s); err != nil {
			return err
		}
	}
	for _, s := range slices.Concat(arriving, newFiles) {
		if err := e.addAtNewPath(s, linked); err != nil {
			return err
		}
	}
	return nil
}

// A removal takes one fact for each attribute and for the node's parent, name and content, of about factBytes each.
const (
	factsOfNode = 3
	factBytes   = 32
)

// addAtPresentPath adds the edits that remove or rewrite a node, or that park it under a temporary
// name.
func (e *editor) addAtPresentPath(s *nodeStep) error {
	at, expected := s.present.Path, s.present.Record
	if e.isForBatch { // the batch checks what the plan has read
		expected = stardust.Record{}
	}
	if s.result == nil {
		options := &stardust.DeleteOptions{ExpectedRevision: expected.Revision, ExpectedEntity: expected.Entity}
		e.add(func(b *stardust.Batch) error { return b.Delete(at, options) })
		e.bytes += factsOfNode * factBytes
		for _, name := range s.changedAttributes {
			e.bytes += max(factBytes, len(name))
		}
	}
	if s.write != nil {
		if expected.Kind == stardust.KindDirectory { // Mkdir takes no expected revision
			e.add(func(b *stardust.Batch) error { return b.Require(at, expected.Revision) })
		}
		state := sourceNode{*s.result, func(bool) (*stardust.Document, error) { return documentOf(s.write) }}
		err := e.addCopy(&state, at, true, stardust.PutOptions{ExpectedRevision: expected.Revision, ExpectedEntity: expected.Entity})
		if err != nil {
			return err
		}
	}
	if s.moves {
		s.parkedAt = "/" + rand.Text()
		e.parked++
		e.addRename(at, s.parkedAt, expected.Revision)
	}
	e.afterCommit(s.markCommitted)
	return e.commitIfFull()
}

// addAtNewPath adds the edit that creates a node, or that moves a node from its temporary name to
// its new path.
func (e *editor) addAtNewPath(s *nodeStep, linked bool) error {
	at := s.result.Path
	switch {
	case s.moves:
		e.parked--
		e.addRename(s.parkedAt, at, 0)
	case s.original == nil:
		e.add(func(b *stardust.Batch) error { return b.Mkdir(at, nil) })
	default:
		if err := e.addCopy(s.original, at, linked, stardust.PutOptions{New: true}); err != nil {
			return err
		}
	}
	e.afterCommit(s.markCommitted)
	return e.commitIfFull()
}

func (s *nodeStep) markCommitted(record stardust.Record) {
	s.isCommitted = true
	if s.result != nil {
		s.result.Record = record
	}
}

func (e *editor) addRename(from, to string, expected int64) {
	e.add(func(b *stardust.Batch) error {
		return b.Rename(from, to, &stardust.RenameOptions{New: true, ExpectedRevision: expected})
	})
}

// differencesOf converts the planned changes of an undo or a merge to the form that [Diff] returns.
func differencesOf(steps []*nodeStep) []Difference {
	var all []Difference
	for _, s := range steps {
		add := func(action Action, names []string) { all = append(all, Difference{action, s.present, s.result, names}) }
		switch {
		case s.present == nil:
			add(Created, nil)
		case s.result == nil:
			add(Removed, nil)
		case s.present.Record.Digest != s.result.Record.Digest:
			add(Changed, explicitNames(s.changedAttributes))
		case s.write != nil:
			add(Patched, s.changedAttributes)
		}
		if s.moves {
			add(Moved, nil)
		}
	}
	return sortedByPath(all)
}

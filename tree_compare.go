package stardust

import (
	"errors"
	"iter"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// EntryPair is what two trees have at one path.
type EntryPair struct {
	// Path is relative to where the comparison began, and empty for that path itself.
	Path string
	// Before and After are nil where a tree has nothing.
	Before, After *Record
}

// Compare yields the paths, at and beneath one, at which another tree has a different node or a
// different revision of it, in the order of a walk. The other tree gives Before, and this one After.
// Package history builds on it to tell what kind of difference each is.
//
// For two trees of one DB it takes time in proportion to the lesser of what is beneath the path
// and what was committed between them. A directory that moved counts with all that is in it.
//
// Iteration stops at the first error: those of [Tree.Resolve], with StatusNotFound only if
// neither tree has the path, and StatusEvaluationFailed for damage.
func (v Tree) Compare(other Tree, path string) iter.Seq2[EntryPair, error] {
	return func(yield func(EntryPair, error) bool) {
		err := v.compare(other, path, func(p tree.Pair) bool {
			return yield(EntryPair{p.Path, recordOrNil(p.Before), recordOrNil(p.After)}, nil)
		})
		if err != nil {
			yield(EntryPair{}, withOp(opWalk, err))
		}
	}
}

func (v Tree) compare(other Tree, path string, yield func(tree.Pair) bool) error {
	var sides [2]tree.Side
	var absent error
	for i, t := range []Tree{other, v} {
		pinned, unpin, err := t.Pin()
		if err != nil {
			return err
		}
		defer unpin()
		sides[i] = tree.Side{Read: pinned.read, At: pinned.at}
		top, err := pinned.find(path)
		e, _ := errors.AsType[*Error](err)
		switch {
		case err == nil:
			sides[i].Top = &top
		case e != nil && e.Status == StatusNotFound && e.Code != CodeForgotten:
			absent = err
		default:
			return err
		}
	}
	if sides[0].Top == nil && sides[1].Top == nil {
		return absent
	}
	return tree.Compare(sides[0], sides[1], v.db == other.db, yield)
}

func recordOrNil(n *catalog.Node) *Record {
	if n == nil {
		return nil
	}
	return new(newRecord(n))
}

package nodes

import (
	"errors"
	"iter"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// EntryPair has the records that two compared trees have at one path.
type EntryPair struct {
	// Path is relative to the path given to [Compare], and is empty for that path itself.
	Path string
	// Before and After are nil if the respective tree has no node at Path.
	Before, After *stardust.Record
}

// Compare yields the paths, at and beneath path, at which v and other have different nodes or different revisions
// of a node. The order is that of [stardust.Tree.Walk]. Before comes from other, and After from v. Package history builds on
// Compare to classify each difference.
//
// For two trees of one DB, the time is proportional to the smaller of two sizes: the subtree at path, and the
// changes committed between the two revisions. A directory that moved counts with all of its contents.
//
// Iteration stops at the first error: those of [Resolve], with StatusNotFound only if
// neither tree has the path, and StatusEvaluationFailed for damage.
func Compare(v stardust.Tree, other stardust.Tree, path string) iter.Seq2[EntryPair, error] {
	return CompareAt(v, path, other, path)
}

// CompareAt is Compare of path in v with otherPath in other.
func CompareAt(v stardust.Tree, path string, other stardust.Tree, otherPath string) iter.Seq2[EntryPair, error] {
	return func(yield func(EntryPair, error) bool) {
		err := compare(v, other, [2]string{otherPath, path}, func(p tree.Pair) bool {
			return yield(EntryPair{p.Path, recordOrNil(p.Before), recordOrNil(p.After)}, nil)
		})
		if err != nil {
			yield(EntryPair{}, core.WithOp(core.OpWalk, err))
		}
	}
}

func compare(v stardust.Tree, other stardust.Tree, paths [2]string, yield func(tree.Pair) bool) error {
	var operands [2]tree.Operand
	var absent error
	for i, t := range []stardust.Tree{other, v} {
		pinned, unpin, err := t.Pin()
		if err != nil {
			return err
		}
		defer unpin()
		operands[i] = tree.Operand{Read: core.Tree(pinned).Read, At: core.Tree(pinned).Revision()}
		top, err := core.Tree(pinned).NodeAtPath(paths[i])
		e, _ := errors.AsType[*stardust.Error](err)
		switch {
		case err == nil:
			operands[i].Top = &top
		case e != nil && e.Status == stardust.StatusNotFound && e.Code != stardust.CodeForgotten:
			absent = err
		default:
			return err
		}
	}
	if operands[0].Top == nil && operands[1].Top == nil {
		return absent
	}
	return tree.Compare(operands[0], operands[1], core.Tree(v).DB() == core.Tree(other).DB(), yield)
}

func recordOrNil(n *catalog.Node) *stardust.Record {
	if n == nil {
		return nil
	}
	return new(RecordOf(n))
}

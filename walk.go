package stardust

import (
	"iter"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/tree"
)

// Resolve returns the record of the node at a slash-separated path, from the root;
// leading and doubled slashes don't matter. The path of the root returns a record with
// entity 0, no name and kind directory.
//
// It returns StatusNotFound, naming the first part that does not exist, and
// StatusInvalidArgument when a part that is not the last is a file, or is not a
// name.
func (v Tree) Resolve(path string) (Record, error) {
	const op = "objects.lookup"
	r := Record{Kind: KindDirectory}
	err := v.read(func(view *catalog.View) error {
		names, err := tree.SplitPath(path)
		if err != nil {
			return err
		}
		at, err := tree.Find(view, path, names)
		if err != nil {
			return err
		}
		if at.Depth < len(names) {
			return tree.Absent(path, names, at.Depth)
		}
		if at.Depth > 0 {
			r = newRecord(&at.Node)
		}
		return nil
	})
	if err != nil {
		return Record{}, withOp(op, err)
	}
	return r, nil
}

// Entry is one step of a walk.
type Entry struct {
	// Path is the node's slash-separated path relative to the start of the walk; it is
	// empty for the starting node.
	Path   string
	Record Record
}

// Walk yields the node of an entity and everything beneath it, a directory before its
// children, children in name order, all at one revision. It keeps one page of records
// per level and never recurses, so neither the depth nor the width of the tree matters.
// Errors are those of [Tree.Get] and [Tree.Children]. A StatusEvaluationFailed error
// comes with the path of the damaged node, or of the incomplete directory, and the walk
// continues after it if the caller does; a directory with damage is read into memory.
// Any other error ends it.
func (v Tree) Walk(entity int64) iter.Seq2[Entry, error] {
	const op = "objects.walk"
	return func(yield func(Entry, error) bool) {
		pinned, err := v.pin()
		if err != nil {
			yield(Entry{}, withOp(op, err))
			return
		}
		start := Record{Kind: KindDirectory}
		if entity != catalog.Root {
			if start, err = pinned.Get(entity); err != nil {
				yield(Entry{}, withOp(op, err))
				return
			}
		}
		if !yield(Entry{"", start}, nil) || start.Kind == KindFile {
			return
		}
		for step, err := range tree.Reader(pinned.read).Walk(start.Entity) {
			entry := Entry{Path: step.Path}
			if err == nil {
				entry.Record = newRecord(step.Node)
			}
			if !yield(entry, withOp(op, err)) {
				return
			}
		}
	}
}

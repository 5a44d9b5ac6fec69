package history

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
)

// Deletion is a file or directory that was removed, and whose name is still free.
type Deletion struct {
	// Record is its last version, which the revision At has at the path From.
	Record stardust.Record
	At     int64
	// Path is where it would be now: its directory may have moved since. Both paths begin with
	// a slash, and are relative to the scope's.
	Path, From string
	// Revision is the one that removed it.
	Revision int64
}

// Deletions yields what was removed from a directory or from one beneath it, the latest first.
// Unlike [Deleted], it leaves out what was only moved, and the contents of a removed directory.
// The path is absolute, not relative to the scope's. It reads every name beneath the directory
// before it yields.
//
// It ends at the first error, which is one of reading a tree. It is safe for concurrent use.
func Deletions(ctx context.Context, db *stardust.DB, path string, scope Scope) iter.Seq2[Deletion, error] {
	return func(yield func(Deletion, error) bool) {
		free, err := freeNames(ctx, db, path)
		if err != nil {
			yield(Deletion{}, err)
			return
		}
		slices.SortFunc(free, func(a, b Deletion) int {
			return cmp.Or(cmp.Compare(b.Revision, a.Revision), strings.Compare(a.Path, b.Path))
		})
		for _, d := range free {
			if removed, err := d.locate(ctx, db, scope); (removed || err != nil) && !yield(d, err) || err != nil {
				return
			}
		}
	}
}

// freeNames returns the last node of each name that a present directory once had.
func freeNames(ctx context.Context, db *stardust.DB, path string) ([]Deletion, error) {
	now, err := db.Snapshot()
	if err != nil {
		return nil, err
	}
	w := freeWalk{tree: now.Tree().WithContext(ctx)}
	top, err := w.tree.Resolve(path)
	if err != nil {
		return nil, err
	}
	past, err := w.tree.PathHistory(0, path)
	if err == nil && top.Kind == stardust.KindDirectory {
		err = w.directory(top.Entity, past, absolute(path))
	}
	return w.found, err
}

type freeWalk struct {
	tree  stardust.Tree
	found []Deletion
}

// directory adds what a directory lost, and what was lost at its path by the directories before it.
func (w *freeWalk) directory(entity int64, past stardust.PathHistory, path string) error {
	sources := []stardust.PathHistory{past}
	if moved, err := w.cameFromElsewhere(entity, past); err != nil {
		return err
	} else if moved {
		own, err := w.tree.PathHistory(entity, "")
		if err != nil {
			return err
		}
		sources = append(sources, own)
	}
	free := make(map[string]stardust.PathVersion)
	for i, source := range sources {
		for child, err := range source.Children("") {
			if err != nil {
				return err
			}
			versions := child.Versions()
			switch last := versions[len(versions)-1]; {
			case last.Until > free[child.Name].Until:
				free[child.Name] = last
			case last.Until == 0 && i == 0 && isDirectory(last):
				if err := w.directory(last.Record.Entity, child, path+"/"+child.Name); err != nil {
					return err
				}
			}
		}
	}
	for name, last := range free {
		w.found = append(w.found, Deletion{Record: last.Record, Path: path + "/" + name, Revision: last.Until})
	}
	return nil
}

// cameFromElsewhere reports whether a directory is older than its latest stay at its path.
func (w *freeWalk) cameFromElsewhere(entity int64, past stardust.PathHistory) (bool, error) {
	if entity == 0 {
		return false, nil
	}
	own, err := w.tree.History(entity)
	if err != nil {
		return false, err
	}
	stay := past.Versions()
	i := len(stay) - 1
	for i > 0 && stay[i-1].Record.Entity == entity && stay[i-1].Until == stay[i].Since {
		i--
	}
	return own[0].Revision < stay[i].Since, nil
}

// locate fills in where the node was, and reports whether it was removed from within the scope.
func (d *Deletion) locate(ctx context.Context, db *stardust.DB, scope Scope) (removed bool, err error) {
	own, err := db.Tree().WithContext(ctx).History(d.Record.Entity)
	if err != nil {
		return false, err
	}
	if last := own[len(own)-1]; !last.Removed || last.Until != d.Revision {
		return false, nil
	}
	then, err := db.KeptBefore(d.Revision)
	if err != nil {
		return false, err
	}
	view, err := scope.view(ctx, then)
	if err != nil {
		return false, err
	}
	node, err := view.find(d.Record.Entity)
	if node == nil {
		return false, err
	}
	d.At, d.From = then.Revision(), node.path
	d.Path, removed = scope.beneath(d.Path)
	return removed, nil
}

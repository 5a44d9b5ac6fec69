package history

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/treepath"
)

// Deletion is a file or directory that was removed, and whose name is still free.
type Deletion struct {
	// Record is its last version that the revision At has, at the path From. For a directory,
	// At is from before its contents were deleted, as far as one revision can have them all.
	Record stardust.Record
	At     int64
	// Path is where it would be now: its directory may have moved since. Both paths begin with
	// a slash, and are relative to the scope's.
	Path, From string
	// Revision is the one that removed it.
	Revision int64
}

// Deletions yields what was removed from a directory or from one beneath it, the latest first.
// Unlike [Deleted], it leaves out what was only moved. It also leaves out what went with a removed
// directory (see [RestoreDeleted]) and is in it at its revision At. The path is absolute, not
// relative to the scope's. It reads every name that was ever beneath the directory before it yields.
//
// It ends at the first error, which is one of reading a tree. It is safe for concurrent use.
func Deletions(ctx context.Context, db *stardust.DB, path string, scope Scope) iter.Seq2[Deletion, error] {
	return func(yield func(Deletion, error) bool) {
		nodes, err := atOnce(ctx, db, func() ([]*lost, error) { return lostBeneath(ctx, db, path) })
		if err != nil {
			yield(Deletion{}, err)
			return
		}
		omitted := make(map[*lost]bool)
		for _, node := range nodes {
			if omitted[node] {
				continue
			}
			r, err := atOnce(ctx, db, func() (*removal, error) { return scope.removalOf(ctx, db, node) })
			if err != nil {
				yield(Deletion{}, err)
				return
			}
			for _, child := range node.children {
				for inside := range child.all() {
					if r == nil || r.shows(inside) {
						omitted[inside] = true
					}
				}
			}
			if r != nil && !yield(r.Deletion, nil) {
				return
			}
		}
	}
}

// lostBeneath returns all lost nodes beneath a path that exists, the latest first. A directory
// comes before its contents.
func lostBeneath(ctx context.Context, db *stardust.DB, path string) ([]*lost, error) {
	f, err := newLostFinder(ctx, db)
	if err != nil {
		return nil, err
	}
	record, err := f.tree.Resolve(path)
	if err != nil || record.Kind != stardust.KindDirectory {
		return nil, err
	}
	directory, err := f.slotAt(path)
	if err != nil {
		return nil, err
	}
	tops, err := f.lostIn(directory)
	if err != nil {
		return nil, err
	}
	var nodes []*lost
	for _, top := range tops {
		nodes = slices.AppendSeq(nodes, top.all())
	}
	slices.SortFunc(nodes, func(a, b *lost) int {
		return cmp.Or(cmp.Compare(b.last.Until, a.last.Until), strings.Compare(a.path, b.path))
	})
	return nodes, nil
}

// DeletionOf returns the deletion of one path, as of a tree of the database. The path may lie in
// a deleted directory. The tree's context ends the search.
//
// It returns StatusNotFound if the path exists, never did, or was moved away, and the errors of
// reading a tree. It is safe for concurrent use.
func DeletionOf(db *stardust.DB, tree stardust.Tree, path string) (Deletion, error) {
	tree, unpin, err := tree.Pin()
	if err != nil {
		return Deletion{}, err
	}
	defer unpin()
	return atOnce(context.Background(), db, func() (Deletion, error) {
		f := lostFinder{tree}
		at, err := f.slotAt(path)
		if err != nil {
			return Deletion{}, err
		}
		r, err := Scope{}.removalAt(context.Background(), db, f, at)
		if err != nil {
			return Deletion{}, err
		}
		return r.Deletion, nil
	})
}

// RestoreDeleted brings deleted files and directories back, each to its [Deletion.Path] and with
// its last content. Missing directories above them are made. The paths are absolute, not relative
// to the scope's. One that exists is left as it is, and counts as unchanged.
//
// A directory comes back with what went with it. Most programs delete a directory file by file,
// so that is all that was deleted beneath it without a pause of more than a minute. It reaches
// back at most a minute before the last write there.
//
// It returns StatusNotFound, and restores nothing, if a path never existed or was moved away. Its
// other errors are those of [Copy] with Merge. It is safe for concurrent use.
func RestoreDeleted(ctx context.Context, db *stardust.DB, paths []string, scope Scope) (*CopyReport, error) {
	if err := db.Replica().BeforeDecision(ctx); err != nil {
		return new(CopyReport), err
	}
	unpin, err := db.PinHistory(ctx)
	if err != nil {
		return new(CopyReport), err
	}
	defer unpin()
	f, err := newLostFinder(ctx, db)
	if err != nil {
		return new(CopyReport), err
	}
	sorted := make([]string, len(paths))
	for i, path := range paths {
		sorted[i] = absolute(path)
	}
	slices.SortFunc(sorted, treepath.Compare)

	var jobs []copyJob
	var present int64
	for _, path := range slices.Compact(sorted) {
		at, err := f.slotAt(path)
		if err != nil {
			return new(CopyReport), err
		}
		if path == "" || at.taken() {
			present++
			continue
		}
		r, err := scope.removalAt(ctx, db, f, at)
		if err != nil {
			return new(CopyReport), err
		}
		jobs = append(jobs, copyJob{to: path, isAtSourcePath: r.Path == r.From, originals: scope.originals(ctx, db, r)})
	}
	report, err := runCopies(ctx, db, jobs, CopyOptions{Merge: true, Parents: true})
	report.Unchanged += present
	return report, err
}

// removalAt is [Scope.removalOf] for a slot. It returns StatusNotFound instead of nil.
func (s Scope) removalAt(ctx context.Context, db *stardust.DB, f lostFinder, at slot) (*removal, error) {
	if at.last.Removed {
		node, err := f.lostAt(at)
		if err != nil {
			return nil, err
		}
		r, err := s.removalOf(ctx, db, node)
		if r != nil || err != nil {
			return r, err
		}
	}
	path, _ := s.beneath(at.path)
	return nil, &stardust.Error{Status: stardust.StatusNotFound, Message: fmt.Sprintf("%q is not among the deleted files and directories", path)}
}

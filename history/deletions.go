package history

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"path"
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

// DeletedPath is a path that only earlier revisions have, with its last version.
type DeletedPath struct {
	Path string // from the root, without a leading slash
	stardust.PathVersion
}

// Deleted yields the paths at and beneath top that were removed or moved away before the tree's
// revision, a directory before its contents. It yields StatusNotFound if top never existed, and
// the errors of [stardust.Tree.PathHistory]; an error ends it. It is safe for concurrent use.
func Deleted(tree stardust.Tree, top string) iter.Seq2[DeletedPath, error] {
	return func(yield func(DeletedPath, error) bool) {
		tree, unpin, err := tree.Pin()
		if err != nil {
			yield(DeletedPath{}, err)
			return
		}
		defer unpin()
		past, err := tree.PathHistory(0, top)
		if err == nil && len(past.Versions()) == 0 {
			_, err = tree.Resolve(top) // only the root passes
		}
		if err != nil {
			yield(DeletedPath{}, err)
			return
		}
		walkDeleted(past, path.Clean("/" + top)[1:], yield)
	}
}

func walkDeleted(past stardust.PathHistory, at string, yield func(DeletedPath, error) bool) (more bool) {
	versions := past.Versions()
	if n := len(versions); n > 0 && versions[n-1].Until != 0 && !yield(DeletedPath{at, versions[n-1]}, nil) {
		return false
	}
	if at != "" && !slices.ContainsFunc(versions, isDirectory) {
		return true
	}
	for child, err := range past.Children("") {
		if err != nil {
			yield(DeletedPath{}, err)
			return false
		}
		if !walkDeleted(child, path.Join(at, child.Name), yield) {
			return false
		}
	}
	return true
}

// lost is a node that was removed, and was the last to have its name.
type lost struct {
	path string // absolute, where it would be now
	last stardust.PathVersion
	// written is the revision since which it had its name and its content.
	written int64
	// children are what a directory lost at any time, in the order of their names.
	children []*lost
}

// all yields the node and all beneath it, a directory before its contents.
func (l *lost) all() iter.Seq[*lost] {
	return func(yield func(*lost) bool) { l.visit(yield) }
}

func (l *lost) visit(yield func(*lost) bool) (more bool) {
	if !yield(l) {
		return false
	}
	for _, child := range l.children {
		if !child.visit(yield) {
			return false
		}
	}
	return true
}

// slot is a name in a directory, with the nodes that have had it.
type slot struct {
	path string // absolute, where it would be now
	past stardust.PathHistory
	last stardust.PathVersion // zero if no node has had it
}

// child returns the slot of one of a directory's names.
func (s slot) child(past stardust.PathHistory) slot {
	child := slot{path: s.path + "/" + past.Name, past: past}
	if versions := past.Versions(); len(versions) > 0 {
		child.last = versions[len(versions)-1]
	}
	return child
}

// taken reports whether a node has the name now.
func (s slot) taken() bool { return s.last.Record.Entity != 0 && s.last.Until == 0 }

// lostFinder finds lost nodes as of one revision.
type lostFinder struct{ tree stardust.Tree }

func newLostFinder(ctx context.Context, db *stardust.DB) (lostFinder, error) {
	now, err := db.Snapshot()
	if err != nil {
		return lostFinder{}, err
	}
	return lostFinder{now.Tree().WithContext(ctx)}, nil
}

// slotAt returns the slot of a path, also of one in a directory that is lost.
func (f lostFinder) slotAt(path string) (slot, error) {
	root, err := f.tree.PathHistory(0, "")
	if err != nil {
		return slot{}, err
	}
	found := slot{past: root}
	for name := range strings.FieldsFuncSeq(path, func(c rune) bool { return c == '/' }) {
		found, err = f.lookUp(found, name)
		if err != nil {
			return slot{}, err
		}
	}
	return found, nil
}

func (f lostFinder) lookUp(directory slot, name string) (found slot, err error) {
	sources, err := f.sources(directory)
	if err != nil {
		return slot{}, err
	}
	for _, source := range sources {
		past, err := source.Resolve(name)
		if err != nil {
			return slot{}, err
		}
		child := directory.child(past)
		if child.taken() || child.last.Until >= found.last.Until {
			found = child
		}
	}
	return found, nil
}

// sources returns the histories whose names count as a directory's. A directory that was moved
// here brings along what it lost elsewhere, unless it has moved on. The last is that of the path.
func (f lostFinder) sources(directory slot) ([]stardust.PathHistory, error) {
	var sources []stardust.PathHistory
	for _, stay := range stays(directory.past.Versions()) {
		first, last := stay[0], stay[len(stay)-1]
		movedOn := last.Until != 0 && !last.Removed
		if !isDirectory(last) || movedOn {
			continue
		}
		own, err := f.tree.History(last.Record.Entity)
		if err != nil {
			return nil, err
		}
		if own[0].Revision == first.Since {
			continue // it was made here
		}
		anywhere, err := f.tree.PathHistory(last.Record.Entity, "")
		if err != nil {
			return nil, err
		}
		sources = append(sources, anywhere)
	}
	return append(sources, directory.past), nil
}

// lostIn returns what a directory has lost, and what the present directories beneath it have.
func (f lostFinder) lostIn(directory slot) ([]*lost, error) {
	sources, err := f.sources(directory)
	if err != nil {
		return nil, err
	}
	var found []*lost
	free := make(map[string]slot)
	for i, source := range sources {
		for past, err := range source.Children("") {
			if err != nil {
				return nil, err
			}
			child := directory.child(past)
			if !child.taken() {
				if child.last.Until >= free[past.Name].last.Until {
					free[past.Name] = child
				}
				continue
			}
			delete(free, past.Name)
			if i < len(sources)-1 || !isDirectory(child.last) {
				continue
			}
			beneath, err := f.lostIn(child)
			if err != nil {
				return nil, err
			}
			found = append(found, beneath...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(free)) {
		if !free[name].last.Removed {
			continue
		}
		node, err := f.lostAt(free[name])
		if err != nil {
			return nil, err
		}
		found = append(found, node)
	}
	return found, nil
}

// lostAt returns the last node of a slot, which must have been removed.
func (f lostFinder) lostAt(s slot) (node *lost, err error) {
	node = &lost{path: s.path, last: s.last}
	all := stays(s.past.Versions())
	for _, v := range slices.Backward(all[len(all)-1]) {
		if v.Record.Digest != s.last.Record.Digest {
			break
		}
		node.written = v.Since
	}
	if isDirectory(s.last) {
		node.children, err = f.lostIn(s)
	}
	return node, err
}

// stay is the versions of one node from its arrival at a path until it left. It is not empty.
type stay []stardust.PathVersion

// stays divides the versions of a path among the nodes that came and went.
func stays(versions []stardust.PathVersion) []stay {
	var all []stay
	start := 0
	for i, v := range versions {
		next := i + 1
		if next == len(versions) || versions[next].Record.Entity != v.Record.Entity || versions[next].Since != v.Until {
			all = append(all, versions[start:next])
			start = next
		}
	}
	return all
}

package history

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
)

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

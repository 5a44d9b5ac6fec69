package tree

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// There are two ways to find the paths at which two revisions of a directory differ. Walking both
// costs what is in the directory. Reading the log between them costs what changed in the whole
// database. Which is less is not known beforehand, so Compare does both in turns:
//
//  1. It walks, and for every changeCost paths it reads one changed node from the log.
//  2. If the walk ends first, it is done.
//  3. If the log ends first, it finds the path of each changed node in both revisions, and goes on
//     with those paths that the walk has not passed.
//
// Step 3 misses nothing. Take a path that differs, and its shortest prefix that has different nodes
// in the two revisions, if there is one. The directory above that prefix is the same in both, so
// whatever is at the prefix was made, moved or removed, and is in the log. Everything beneath such a
// prefix is walked. If there is no such prefix, the node at the path has itself changed.
const (
	changeCost   = 8   // about how many steps of a walk it takes to find the paths of one node
	headStart    = 64  // steps before the log is read at all
	pathsPerRead = 256 // nodes whose paths are found in one read
)

// Operand is one of two revisions to compare.
type Operand struct {
	Read Reader
	At   int64
	Top  *catalog.Node // where the comparison begins; nil if this revision has nothing there
}

// Pair is what two revisions have at a path, which is relative to their tops. A node is nil where
// there is none.
type Pair struct {
	Path          string
	Before, After *catalog.Node
}

// sameNode reports whether both revisions have one node at the path, perhaps in different versions.
func (p *Pair) sameNode() bool {
	return p.Before != nil && p.After != nil && p.Before.Entity == p.After.Entity
}

// These end a loop early, and never leave the package.
var (
	errStopped = errors.New("the caller wants no more")
	errLogRead = errors.New("the log was read, so the walk is not needed any more")
	errArrived = errors.New("the climb came to a known directory")
)

// Compare calls yield with the paths at and beneath the tops that differ in their node or its
// version, in the order of a walk, until yield returns false. oneLog says that both sides read the same tables.
func Compare(before, after Operand, oneLog bool, yield func(Pair) bool) error {
	c := comparison{before: before, after: after, yield: yield}
	top := Pair{"", before.Top, after.Top}
	var log *changeLog
	if oneLog && top.sameNode() {
		log = newChangeLog(before, after)
	}
	err := c.walk(top, log)
	if errors.Is(err, errLogRead) {
		err = c.visit(log.entities)
	}
	if errors.Is(err, errStopped) {
		return nil
	}
	return err
}

// comparison is one Compare under way.
type comparison struct {
	before, after Operand
	yield         func(Pair) bool
	began         bool
	last          string // the path up to which everything was compared, once it began
}

// passed reports whether a path was compared already.
func (c *comparison) passed(path string) bool { return c.began && treepath.Compare(path, c.last) <= 0 }

// compare yields a pair, unless it is equal or was passed.
func (c *comparison) compare(p Pair) error {
	if c.passed(p.Path) {
		return nil
	}
	c.began = true
	c.last = p.Path
	if p.sameNode() && *p.Before == *p.After || c.yield(p) {
		return nil
	}
	return errStopped
}

// walk compares a pair and everything beneath it. With a log it ends early, with errLogRead.
func (c *comparison) walk(top Pair, log *changeLog) error {
	old, now := newCursor(c.before.Read, top.Path, top.Before), newCursor(c.after.Read, top.Path, top.After)
	for old.at.Node != nil || now.at.Node != nil {
		var p Pair
		var errOld, errNew error
		order := old.compare(now)
		if order <= 0 {
			p.Path, p.Before = old.at.Path, old.at.Node
			errOld = old.advance()
		}
		if order >= 0 {
			p.Path, p.After = now.at.Path, now.at.Node
			errNew = now.advance()
		}
		if err := errors.Join(errOld, errNew); err != nil {
			return err
		}
		if err := c.compare(p); err != nil {
			return err
		}
		if log != nil && log.advance() {
			return errLogRead
		}
	}
	return nil
}

// visit compares the paths that changed nodes have in either revision.
func (c *comparison) visit(changed map[int64]bool) error {
	entities := slices.Sorted(maps.Keys(changed))
	old, err := c.before.nodesByPath(entities)
	if err != nil {
		return err
	}
	now, err := c.after.nodesByPath(entities)
	if err != nil {
		return err
	}
	paths := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(now))
	slices.SortFunc(paths, treepath.Compare)
	walked := "" // a path beneath which everything was compared, with a "/" at the end
	for _, path := range slices.Compact(paths) {
		p := Pair{path, old[path], now[path]}
		switch {
		case walked != "" && strings.HasPrefix(path, walked):
		case p.sameNode():
			err = c.compare(p)
		default:
			walked = path + "/"
			err = c.walk(p, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// nodesByPath returns, by path, the given entities' nodes that lie beneath Top in the operand's revision.
func (s *Operand) nodesByPath(entities []int64) (map[string]*catalog.Node, error) {
	nodes := make(map[string]*catalog.Node)
	prefixes := prefixes{catalog.Root: {}}
	prefixes[s.Top.Entity] = prefix{inside: true}
	for some := range slices.Chunk(entities, pathsPerRead) {
		err := s.Read(func(v *catalog.View) error {
			for _, entity := range some {
				n, found, err := v.Node(entity)
				if err != nil {
					return err
				}
				if !found {
					continue
				}
				above, err := prefixes.of(v, n.Parent)
				if err != nil {
					return err
				}
				if above.inside {
					nodes[above.path+n.Name] = &n
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// prefix is what the paths in a directory begin with, if it is the top or beneath it.
type prefix struct {
	path   string
	inside bool
}

// prefixes has those that are known, by directory. The root's always is.
type prefixes map[int64]prefix

// of climbs from a directory to the nearest one that is known, and notes those between.
func (known prefixes) of(v *catalog.View, directory int64) (prefix, error) {
	if p, found := known[directory]; found {
		return p, nil
	}
	var between []catalog.Node
	err := Climb(v, directory, func(n *catalog.Node) error {
		between = append(between, *n)
		if _, found := known[n.Parent]; found {
			return errArrived
		}
		return nil
	})
	if !errors.Is(err, errArrived) {
		return prefix{}, err
	}
	for _, n := range slices.Backward(between) {
		above := known[n.Parent]
		known[n.Entity] = prefix{above.path + n.Name + "/", above.inside}
	}
	return known[directory], nil
}

// cursor is a walk that stands at a node, or at nil after its end.
type cursor struct {
	walker Walker
	at     Step
}

// newCursor stands at a node, which may be nil, and goes on beneath it.
func newCursor(read Reader, path string, top *catalog.Node) *cursor {
	c := &cursor{Walker{read: read.states(), path: []byte(path)}, Step{path, top}}
	if top != nil && !top.File {
		c.walker.enter(top.Entity)
	}
	return c
}

func (c *cursor) advance() (err error) {
	c.at, _, err = c.walker.Next()
	return err
}

// compare orders cursors by their paths. One that has ended comes last.
func (c *cursor) compare(other *cursor) int {
	switch {
	case c.at.Node == nil:
		return 1
	case other.at.Node == nil:
		return -1
	}
	return treepath.Compare(c.at.Path, other.at.Path)
}

// changeLog collects the nodes that the transactions between two revisions are about.
type changeLog struct {
	read     Reader // of the later revision
	next     int64  // the first transaction that was not read
	credit   int    // steps of the walk that were not spent on reading
	failed   bool
	entities map[int64]bool
}

func newChangeLog(a, b Operand) *changeLog {
	if a.At > b.At {
		a, b = b, a
	}
	return &changeLog{read: b.Read, next: a.At + 1, credit: -headStart, entities: make(map[int64]bool)}
}

// advance reads as much as one more step of the walk pays for, and reports whether that was all.
// After an error it leaves the rest to the walk, which does not need the log.
func (l *changeLog) advance() (ended bool) {
	l.credit++
	if l.credit <= 0 || l.failed {
		return false
	}
	ended = true
	err := l.read(func(v *catalog.View) error {
		return v.Transactions(l.next, func(t *catalog.Transaction) bool {
			known := len(l.entities)
			for i := range t.Facts {
				l.entities[t.Facts[i].Entity] = true
			}
			l.next = t.ID + 1
			l.credit -= changeCost*(len(l.entities)-known) + len(t.Facts)/changeCost + 1
			ended = l.credit > -headStart
			return ended
		})
	})
	l.failed = err != nil
	return ended && !l.failed
}

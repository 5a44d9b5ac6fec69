package history

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
)

// AttributeFile is the attribute with a node's permissions, owner and the like.
const AttributeFile = "stardust/file"

// Difference is one difference between two trees.
type Difference struct {
	Action Action
	// Before and After are the node in each tree, with its absolute path; nil where it is not.
	Before, After *stardust.Entry
	// Attributes names the attributes that differ, sorted, when the action is Patched. When it is Changed, it names
	// only a program's own attributes and the tags, since the others change along with the content.
	Attributes []string
}

// Path returns where the node is, or was if it is removed.
func (d *Difference) Path() string { return cmp.Or(d.After, d.Before).Path }

// Diff compares what is at and beneath a path in two trees of one database, such as two
// snapshots', and returns the differences in the order of a walk. A node that moved and
// changed has two. What went along with a directory that is listed as moved is not listed, nor a modification
// time alone. The differences hold all at once: each Before is a path of the old tree, and each After one of the new.
// Memory and time grow with what changed, not with the trees.
//
// It returns StatusNotFound when neither tree has the path, and the errors of reading a tree.
// It is safe for concurrent use.
func Diff(before, after stardust.Tree, path string) ([]Difference, error) {
	before, unpinBefore, errBefore := before.Pin()
	defer unpinBefore()
	after, unpinAfter, errAfter := after.Pin()
	defer unpinAfter()
	if err := cmp.Or(errBefore, errAfter); err != nil {
		return nil, err
	}
	c := comparison{before: before, after: after}
	for pair, err := range nodes.Compare(after, before, path) {
		if err != nil {
			return nil, err
		}
		at := cmp.Or(absolutePath(path+"/"+pair.Path), "/")
		switch {
		case pair.After == nil:
			c.removed = append(c.removed, stardust.Entry{Path: at, Record: *pair.Before})
		case pair.Before == nil:
			c.added = append(c.added, stardust.Entry{Path: at, Record: *pair.After})
		default:
			err = c.compare(stardust.Entry{Path: at, Record: *pair.Before}, stardust.Entry{Path: at, Record: *pair.After})
		}
		if err != nil {
			return nil, err
		}
	}
	return c.pairMoves()
}

// comparison collects what differs between two trees.
type comparison struct {
	before, after  stardust.Tree
	removed, added []stardust.Entry
	changed        []Difference
	unread         []Difference // possible changes, whose attributes are not compared yet
}

// pairsPerRead is how many nodes share a read of their attributes, since beginning a read costs more than a node.
const pairsPerRead = 128

// compare records how two nodes differ. They have the same path, or are one node before and after a move.
func (c *comparison) compare(old, now stardust.Entry) error {
	switch was, is := &old.Record, &now.Record; {
	case was.Kind != is.Kind:
		c.removed, c.added = append(c.removed, old), append(c.added, now)
	case was.Digest != is.Digest:
		c.unread = append(c.unread, Difference{Action: Changed, Before: new(old), After: new(now)})
	case was.Revision != is.Revision, was.Entity != is.Entity:
		c.unread = append(c.unread, Difference{Action: Patched, Before: new(old), After: new(now)})
	}
	if len(c.unread) < pairsPerRead {
		return nil
	}
	return c.readAttributes()
}

// readAttributes moves the unread pairs to c.changed, unless nothing but a modification time differs.
func (c *comparison) readAttributes() error {
	var old, now []int64
	for _, d := range c.unread {
		old, now = append(old, d.Before.Record.Entity), append(now, d.After.Record.Entity)
	}
	was, errOld := nodes.WrittenAttributes(c.before, old)
	is, errNew := nodes.WrittenAttributes(c.after, now)
	if err := cmp.Or(errOld, errNew); err != nil {
		return err
	}
	for i, d := range c.unread {
		d.Attributes = attributes.DifferingNames(was[i], is[i])
		if d.Action == Changed {
			d.Attributes = explicitNames(d.Attributes)
		} else if isSameButForTime(was[i][AttributeFile], is[i][AttributeFile]) { // or every directory with a change in it would be listed
			d.Attributes = slices.DeleteFunc(d.Attributes, func(name string) bool { return name == AttributeFile })
		}
		if d.Action == Changed || len(d.Attributes) > 0 {
			c.changed = append(c.changed, d)
		}
	}
	c.unread = c.unread[:0]
	return nil
}

// isSameButForTime compares two values of AttributeFile, of which either may be nil.
func isSameButForTime(a, b []byte) bool {
	was, is := tree.DecodeFile(a), tree.DecodeFile(b)
	was.MTime, was.Link, was.ParentMode = is.MTime, is.Link, is.ParentMode // the last two describe other nodes
	return reflect.DeepEqual(was, is)
}

// pairMoves turns the removal and the addition of one entity into a move, and returns all differences in the order of
// a walk.
func (c *comparison) pairMoves() ([]Difference, error) {
	removed := make(map[int64]*stardust.Entry, len(c.removed))
	for i := range c.removed {
		removed[c.removed[i].Record.Entity] = &c.removed[i]
	}
	var pathChanges []Difference
	hasMoved := make(map[int64]bool) // c.added has each directory before its contents
	for i := range c.added {
		now := &c.added[i]
		old, moved := removed[now.Record.Entity]
		if !moved {
			pathChanges = append(pathChanges, Difference{Action: Created, After: now})
			continue
		}
		delete(removed, now.Record.Entity)
		if err := c.compare(*old, *now); err != nil { // a node never changes its kind
			return nil, err
		}
		hasMoved[now.Record.Entity] = true
		wentWithDirectory := hasMoved[now.Record.Parent] && reads.SlotOf(&old.Record) == reads.SlotOf(&now.Record)
		if !wentWithDirectory {
			pathChanges = append(pathChanges, Difference{Action: Moved, Before: old, After: now})
		}
	}
	if err := c.readAttributes(); err != nil {
		return nil, err
	}
	for _, old := range removed {
		pathChanges = append(pathChanges, Difference{Action: Removed, Before: old})
	}
	return sortedByPath(append(c.changed, pathChanges...)), nil
}

func sortedByPath(all []Difference) []Difference {
	slices.SortStableFunc(all, func(a, b Difference) int { return treepath.Compare(a.Path(), b.Path()) })
	return all
}

package replay

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
)

// commitEdits is how many edits make a commit, where forgotten commits are replayed as one step. Any
// single commit of the source stays one.
const commitEdits = 4096

// staged is the target as the edits of a step have left it so far. The edits go into a batch. A node
// that they make has a negative entity until the end.
type staged struct {
	stardust.Tree
	batch *stardust.Batch
	edits int // in the batch
	// together says that the edits must stay together in a later replay, too.
	together bool
	// message is that of each commit. hasRecordedMessage says that a commit has it.
	message            string
	hasRecordedMessage bool

	nodes map[int64]*stardust.Record // those that were made, moved or removed; nil for the last
	names map[slot]*stardust.Record  // the same, by where they are
	// waiting has the index of the edit that made or moved a node, and made its entity after the commit.
	waiting map[int64]int
	made    map[int64]int64
}

// slot is a name in a directory.
type slot struct {
	parent int64
	name   string
}

func newStaged(tree stardust.Tree) *staged {
	return &staged{
		Tree: tree, nodes: make(map[int64]*stardust.Record), names: make(map[slot]*stardust.Record),
		waiting: make(map[int64]int), made: make(map[int64]int64),
	}
}

// edit returns the batch, for one more edit.
func (t *staged) edit() *stardust.Batch {
	if t.batch == nil {
		t.batch = t.NewBatch(&stardust.BatchOptions{MaxEdits: math.MaxInt, Separable: !t.together, Message: t.message})
	}
	t.edits++
	return t.batch
}

// commit commits the edits so far.
func (t *staged) commit() error {
	if t.batch == nil {
		return nil
	}
	result, err := t.batch.Commit()
	if err != nil {
		return err
	}
	for provisional, i := range t.waiting {
		t.made[provisional] = result.Records[i].Entity
	}
	clear(t.waiting)
	t.hasRecordedMessage = t.message != ""
	t.batch, t.edits = nil, 0
	return nil
}

// close abandons the edits that were not committed.
func (t *staged) close() {
	if t.batch != nil {
		_ = t.batch.Close() // always nil
	}
}

// node returns the node of an entity, or nil.
func (t *staged) node(entity int64) (*stardust.Record, error) {
	r, edited := t.nodes[entity]
	if edited {
		return r, nil
	}
	return orNil(t.Get(entity))
}

// committed returns a node with the entity that the tree knows it by.
func (t *staged) committed(r *stardust.Record) *stardust.Record {
	known := *r
	known.Entity = cmp.Or(t.made[r.Entity], r.Entity)
	return &known
}

// occupant returns the node that has a name, or nil.
func (t *staged) occupant(at slot) (*stardust.Record, error) {
	r := t.names[at]
	if r != nil || at.parent < 0 {
		return r, nil
	}
	r, err := orNil(t.Lookup(cmp.Or(t.made[at.parent], at.parent), at.name))
	if r == nil || t.hasLeft(r.Entity) {
		return nil, err
	}
	return r, nil
}

// hasLeft reports whether a node was moved or removed.
func (t *staged) hasLeft(entity int64) bool {
	_, edited := t.nodes[entity]
	return edited
}

// path returns the path of a name in a directory.
func (t *staged) path(at slot) (string, error) {
	names := []string{at.name}
	for entity := at.parent; entity != 0; {
		r, err := t.node(entity)
		if r == nil {
			return "", cmp.Or(err, fmt.Errorf("directory %d is gone", entity))
		}
		names, entity = append(names, r.Name), r.Parent
	}
	slices.Reverse(names)
	return "/" + strings.Join(names, "/"), nil
}

func slotOf(r *stardust.Record) slot { return slot{r.Parent, r.Name} }

// setSlot records a node's new parent and name.
func (t *staged) setSlot(r stardust.Record, at slot) *stardust.Record {
	r.Parent, r.Name = at.parent, at.name
	t.nodes[r.Entity], t.names[at] = &r, &r
	return &r
}

// create makes a node of the same kind and content as another.
func (t *staged) create(like stardust.Record, at slot, attributes *stardust.Document) (*stardust.Record, error) {
	path, err := t.path(at)
	if err != nil {
		return nil, err
	}
	like.Entity = -int64(len(t.nodes) + 1)
	t.waiting[like.Entity] = t.edits
	if like.Kind == stardust.KindFile {
		err = t.edit().PutPublished(path, like.Digest, &stardust.PutOptions{New: true, Attributes: attributes})
	} else {
		// Without New, which a later replay would take for a condition of the batch.
		err = t.edit().Mkdir(path, &stardust.MkdirOptions{Attributes: attributes})
	}
	return t.setSlot(like, at), err
}

// errIntoItself is the error of a move that changes nothing, since it would make a cycle.
var errIntoItself = errors.New("a directory cannot move into itself")

// move gives a node a name that is free.
func (t *staged) move(r *stardust.Record, to slot) (*stardust.Record, error) {
	old, errOld := t.path(slotOf(r))
	next, errNext := t.path(to)
	if err := cmp.Or(errOld, errNext); err != nil {
		return r, err
	}
	if strings.HasPrefix(next, old+"/") {
		return r, errIntoItself
	}
	delete(t.names, slotOf(r))
	t.waiting[r.Entity] = t.edits // it gets a new entity if it is in a ring of names
	return t.setSlot(*r, to), t.edit().Rename(old, next, &stardust.RenameOptions{New: true})
}

// remove removes nodes. With a directory, all that is in it must be among them.
func (t *staged) remove(nodes []*stardust.Record, goes map[int64]bool) error {
	for _, r := range nodes {
		if goes[r.Parent] {
			continue
		}
		path, err := t.path(slotOf(r))
		if err == nil {
			err = t.edit().Delete(path, &stardust.DeleteOptions{Recursive: true})
		}
		if err != nil {
			return err
		}
	}
	for _, r := range nodes {
		t.nodes[r.Entity] = nil
	}
	return nil
}

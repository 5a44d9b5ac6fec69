package replay

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// editsPerCommit is the number of edits after which the replay of several forgotten commits makes a
// commit. A single commit of the source is never split.
const editsPerCommit = 4096

// stagedTree is the target's tree with the edits that the replay of one commit has made so far. The
// edits go into a batch. A node that they make has a negative entity until the end.
type stagedTree struct {
	stardust.Tree
	batch *stardust.Batch
	edits int // the number of edits in batch
	// together says that the edits must stay together in a later replay, too.
	together bool
	// message is the message for each commit. hasRecordedMessage says that one was committed with it.
	message            string
	hasRecordedMessage bool

	nodes map[int64]*stardust.Record      // the created, moved and removed nodes, by entity; nil if removed
	names map[reads.Slot]*stardust.Record // the created and moved nodes, by parent and name
	// waiting maps a created or moved node to the index of its uncommitted edit. made maps it to its entity after the
	// commit.
	waiting map[int64]int
	made    map[int64]int64
}

func newStagedTree(tree stardust.Tree) *stagedTree {
	return &stagedTree{
		Tree: tree, nodes: make(map[int64]*stardust.Record), names: make(map[reads.Slot]*stardust.Record),
		waiting: make(map[int64]int), made: make(map[int64]int64),
	}
}

// batchForEdit counts one more edit, and returns the batch to add it to.
func (t *stagedTree) batchForEdit() *stardust.Batch {
	if t.batch == nil {
		t.batch = t.NewBatch(&stardust.BatchOptions{MaxEdits: math.MaxInt, Separable: !t.together, Message: t.message})
	}
	t.edits++
	return t.batch
}

// commit commits the edits so far.
func (t *stagedTree) commit() error {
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
func (t *stagedTree) close() {
	if t.batch != nil {
		_ = t.batch.Close() // closing a batch cannot fail
	}
}

// node returns the node of an entity, or nil.
func (t *stagedTree) node(entity int64) (*stardust.Record, error) {
	r, edited := t.nodes[entity]
	if edited || entity <= 0 {
		return r, nil
	}
	return recordOrNil(t.Get(entity))
}

// committedEntity returns a node's entity after the last commit, or zero for nil.
func (t *stagedTree) committedEntity(r *stardust.Record) int64 {
	if r == nil {
		return 0
	}
	return cmp.Or(t.made[r.Entity], r.Entity)
}

// nodeAt returns the node that has a name, or nil.
func (t *stagedTree) nodeAt(at reads.Slot) (*stardust.Record, error) {
	r := t.names[at]
	if r != nil || at.Parent < 0 {
		return r, nil
	}
	r, err := recordOrNil(t.Lookup(cmp.Or(t.made[at.Parent], at.Parent), at.Name))
	if r == nil || t.isMovedOrRemoved(r.Entity) {
		return nil, err
	}
	return r, nil
}

// isMovedOrRemoved reports whether a node was moved or removed.
func (t *stagedTree) isMovedOrRemoved(entity int64) bool {
	_, edited := t.nodes[entity]
	return edited
}

// path returns the path of a name in a directory.
func (t *stagedTree) path(at reads.Slot) (string, error) {
	names := []string{at.Name}
	for entity := at.Parent; entity != 0; {
		r, err := t.node(entity)
		if r == nil {
			return "", cmp.Or(err, fmt.Errorf("directory %d is gone", entity))
		}
		names, entity = append(names, r.Name), r.Parent
	}
	slices.Reverse(names)
	return "/" + strings.Join(names, "/"), nil
}

// setSlot records a node's new parent and name.
func (t *stagedTree) setSlot(r stardust.Record, at reads.Slot) *stardust.Record {
	r.Parent, r.Name = at.Parent, at.Name
	t.nodes[r.Entity], t.names[at] = &r, &r
	return &r
}

// create makes a node of the same kind and content as another.
func (t *stagedTree) create(like stardust.Record, at reads.Slot, attributes *stardust.Document) (*stardust.Record, error) {
	path, err := t.path(at)
	if err != nil {
		return nil, err
	}
	like.Entity = noEntity - int64(len(t.nodes)+1)
	t.waiting[like.Entity] = t.edits
	if like.Kind == stardust.KindFile {
		err = t.batchForEdit().PutPublished(path, like.Digest, &stardust.PutOptions{New: true, Attributes: attributes})
	} else {
		// Without New, which a later replay would take for a condition of the batch.
		err = t.batchForEdit().Mkdir(path, &stardust.MkdirOptions{Attributes: attributes})
	}
	return t.setSlot(like, at), err
}

// errIntoItself is the error of a move that changes nothing, since it would make a cycle.
var errIntoItself = errors.New("a directory cannot move into itself")

// move gives a node a name that is free.
func (t *stagedTree) move(r *stardust.Record, to reads.Slot) (*stardust.Record, error) {
	old, errOld := t.path(reads.SlotOf(r))
	next, errNext := t.path(to)
	if err := cmp.Or(errOld, errNext); err != nil {
		return r, err
	}
	if strings.HasPrefix(next, old+"/") {
		return r, errIntoItself
	}
	delete(t.names, reads.SlotOf(r))
	t.waiting[r.Entity] = t.edits // a node that swaps names with others may get a new entity
	return t.setSlot(*r, to), t.batchForEdit().Rename(old, next, &stardust.RenameOptions{New: true})
}

// remove removes nodes. With a directory, all that is in it must be among them.
func (t *stagedTree) remove(nodes []*stardust.Record, goes map[int64]bool) error {
	for _, r := range nodes {
		if goes[r.Parent] {
			continue
		}
		path, err := t.path(reads.SlotOf(r))
		if err == nil {
			err = t.batchForEdit().Delete(path, &stardust.DeleteOptions{Recursive: true})
		}
		if err != nil {
			return err
		}
	}
	for _, r := range nodes {
		t.nodes[r.Entity] = nil
		delete(t.names, reads.SlotOf(r))
		delete(t.waiting, r.Entity)
	}
	return nil
}

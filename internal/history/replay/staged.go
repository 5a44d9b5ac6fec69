package replay

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// editsPerCommit is the number of edits after which the replay of several forgotten commits makes a
// commit. A single commit of the source is never split.
const editsPerCommit = 4096

// stagedTree is the target's tree with the edits that the replay of one commit has made so far. The
// edits go into a batch. A node that they make has a negative entity until the end. Failed reads and edits go
// to the Keeper, and prevent the commit.
type stagedTree struct {
	stardust.Tree
	*reads.Keeper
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

func newStagedTree(tree stardust.Tree, keeper *reads.Keeper) *stagedTree {
	return &stagedTree{
		Tree: tree, Keeper: keeper, nodes: make(map[int64]*stardust.Record), names: make(map[reads.Slot]*stardust.Record),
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
func (t *stagedTree) commit() {
	if t.batch == nil || t.Err != nil {
		return
	}
	result, err := t.batch.Commit()
	if err != nil {
		t.Fail(err)
		return
	}
	for provisional, i := range t.waiting {
		t.made[provisional] = result.Records[i].Entity
	}
	clear(t.waiting)
	t.hasRecordedMessage = t.message != ""
	t.batch, t.edits = nil, 0
}

// close abandons the edits that were not committed.
func (t *stagedTree) close() {
	if t.batch != nil {
		_ = t.batch.Close() // closing a batch cannot fail
	}
}

// node returns the node of an entity, or nil.
func (t *stagedTree) node(entity int64) *stardust.Record {
	r, edited := t.nodes[entity]
	if edited || entity <= 0 {
		return r
	}
	return t.NodeOrNil(t.Get(entity))
}

// committedEntity returns a node's entity after the last commit, or zero for nil.
func (t *stagedTree) committedEntity(r *stardust.Record) int64 {
	if r == nil {
		return 0
	}
	return cmp.Or(t.made[r.Entity], r.Entity)
}

// nodeAt returns the node that has a name, or nil.
func (t *stagedTree) nodeAt(at reads.Slot) *stardust.Record {
	r := t.names[at]
	if r != nil || at.Parent < 0 {
		return r
	}
	r = t.NodeOrNil(t.Lookup(at.Parent, at.Name))
	if r == nil || t.isMovedOrRemoved(r.Entity) {
		return nil
	}
	return r
}

// isMovedOrRemoved reports whether a node was moved or removed.
func (t *stagedTree) isMovedOrRemoved(entity int64) bool {
	_, edited := t.nodes[entity]
	return edited
}

// path returns the path of a name in a directory.
func (t *stagedTree) path(at reads.Slot) string {
	names := []string{at.Name}
	for entity := at.Parent; entity != 0; {
		r := t.node(entity)
		if r == nil {
			t.Fail(fmt.Errorf("directory %d is gone", entity))
			break
		}
		names, entity = append(names, r.Name), r.Parent
	}
	slices.Reverse(names)
	return "/" + strings.Join(names, "/")
}

// setSlot records a node's new parent and name.
func (t *stagedTree) setSlot(r stardust.Record, at reads.Slot) *stardust.Record {
	r.Parent, r.Name = at.Parent, at.Name
	t.nodes[r.Entity], t.names[at] = &r, &r
	return &r
}

// create makes a node of the same kind and content as another.
func (t *stagedTree) create(like stardust.Record, at reads.Slot, attributes *stardust.Document) *stardust.Record {
	like.Entity = noEntity - int64(len(t.nodes)+1)
	t.waiting[like.Entity] = t.edits
	if like.Kind == stardust.KindFile {
		t.Fail(t.batchForEdit().PutPublished(t.path(at), like.Digest, &stardust.PutOptions{New: true, Attributes: attributes}))
	} else {
		// Without New, which a later replay would take for a condition of the batch.
		t.Fail(t.batchForEdit().Mkdir(t.path(at), &stardust.MkdirOptions{Attributes: attributes}))
	}
	return t.setSlot(like, at)
}

// isWithin reports whether a name lies at or beneath a node.
func (t *stagedTree) isWithin(at reads.Slot, top *stardust.Record) bool {
	return treepath.Within(t.path(at), t.path(reads.SlotOf(top)))
}

// move gives a node a name that is free, and that does not lie within the node.
func (t *stagedTree) move(r *stardust.Record, to reads.Slot) *stardust.Record {
	t.waiting[r.Entity] = t.edits // a node that swaps names with others may get a new entity
	t.Fail(t.batchForEdit().Rename(t.path(reads.SlotOf(r)), t.path(to), &stardust.RenameOptions{New: true}))
	delete(t.names, reads.SlotOf(r))
	return t.setSlot(*r, to)
}

// remove removes nodes. With a directory, all that is in it must be among them, and goes must have the directory.
func (t *stagedTree) remove(goes map[int64]bool, nodes ...*stardust.Record) {
	for _, r := range nodes {
		if !goes[r.Parent] {
			t.Fail(t.batchForEdit().Delete(t.path(reads.SlotOf(r)), &stardust.DeleteOptions{Recursive: true}))
		}
	}
	for _, r := range nodes {
		t.nodes[r.Entity] = nil
		delete(t.names, reads.SlotOf(r))
		delete(t.waiting, r.Entity)
	}
}

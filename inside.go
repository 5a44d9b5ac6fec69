package stardust

import (
	"context"
	"encoding/json"
	"iter"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/inside"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// The files inside*.go have what other packages of this module reach by [inside.Of]. Programs cannot.

type (
	dbDoor    = inside.Door[dbInside]
	treeDoor  = inside.Door[treeInside]
	batchDoor = inside.Door[batchInside]
)

// dbInside has the further methods of a DB. Those with an unnamed receiver need no database; see [inside.Functions].
type dbInside struct{ db *DB }

// For implements what [inside.Of] asks for.
func (dbInside) For(db *DB) dbInside { return dbInside{db} }

// Compare is [Tree.Compare] of two paths, which may differ.
func (dbInside) Compare(before Tree, beforePath string, after Tree, afterPath string) iter.Seq2[EntryPair, error] {
	return after.compareAt(afterPath, before, beforePath)
}

// TagsIn returns all tags that are stored at the revision of a tree.
func (dbInside) TagsIn(at Tree) (tags []tree.Tag, _ error) {
	err := at.read(func(v *catalog.View) (err error) {
		tags, err = tree.AllTags(v)
		return err
	})
	return tags, withOp("tags", err)
}

// UnmarkedBatches returns the entities that each batch after a revision has read, by the batch's revision. It leaves out
// the batches that are marked as merges. Of the forgotten batches between two kept revisions, it finds only the last.
func (i dbInside) UnmarkedBatches(after int64) (map[int64][]int64, error) {
	batches := make(map[int64][]int64)
	err := i.db.Tree().withoutCatchUp().read(func(v *catalog.View) error {
		err := v.AnnotationValues(readset.NodesAnnotation, func(row *catalog.AttributeRow) bool {
			var read []int64
			if row.Revision > after && json.Unmarshal(row.Value, &read) == nil {
				batches[row.Revision] = read
			}
			return row.Revision > after
		})
		if err != nil {
			return err
		}
		return v.AnnotationValues(tree.AttributeMerge, func(row *catalog.AttributeRow) bool {
			delete(batches, row.Revision)
			return row.Revision > after
		})
	})
	return batches, withOp(opHistory, err)
}

// Leaving keeps a suspended holder process from blocking a guest's shutdown. Until stop is called, the guest
// disconnects from a holder that does not answer, which ends the calls that wait for that holder. Close does the
// same, so Leaving is for a caller that waits for its own calls before Close.
func (i dbInside) Leaving() (stop func()) {
	return i.db.currentHandle().initialEngine.DisconnectIfHolderHangs()
}

// Outlast returns a context for a write that should complete even if ctx ends. The returned context ends only when
// ctx has ended and, in a guest, the holder does not answer. The caller calls stop after the write.
func (i dbInside) Outlast(ctx context.Context) (_ context.Context, stop func()) {
	return i.db.engine().ShieldFromCancel(ctx)
}

// Hurry signals that a waiting write is about to be canceled, at a deadline that the write's context does not
// carry. A retried or abandoned batch that has the turn (the write lock) then gives the turn up.
func (i dbInside) Hurry() { i.db.engine().RequestTurnYield() }

// RetryInTurn calls try until try reports that no other write has overtaken it, and returns try's last error. try
// reads, and then makes one conditional write with the context that it gets. After the first conflict, each try has
// the turn (the write lock), so that a slow writer does not lose against a fast one forever.
func (i dbInside) RetryInTurn(ctx context.Context, try func(context.Context) (isOvertaken bool, _ error)) error {
	return i.db.retryInTurn(ctx, try)
}

// StoreTag is [DB.SetTag] for a tag with all its fields. Without mayMove, it refuses a tag that exists with
// CodeNameTaken.
func (i dbInside) StoreTag(ctx context.Context, tag tree.Tag, mayMove bool) error {
	return i.db.setTag(ctx, tag, mayMove)
}

// StoredTags is [DB.Tags] with all fields of each tag.
func (i dbInside) StoredTags() (tags []tree.Tag, _ error) {
	err := i.db.viewLatest(context.Background(), false, func(v *catalog.View) (err error) {
		tags, err = tree.AllTags(v)
		return err
	})
	return tags, withOp("tags", err)
}

// Now returns the time by the clock of the database's commits.
func (i dbInside) Now() time.Time { return i.db.options.Now() }

// EntryTime is [tree.EntryTimes.Of] for the file's latest state.
func (i dbInside) EntryTime(times *tree.EntryTimes, directory int64) (tree.EntryTime, error) {
	found, err := times.Of(i.db.Tree().withoutCatchUp().read, directory)
	return found, withOp("entry_time", err)
}

// LocalTransactions is [DB.Transactions] for a caller that has caught up with the bucket already.
func (i dbInside) LocalTransactions(from int64) iter.Seq2[Transaction, error] {
	return i.db.transactions(from, i.db.localSnapshot)
}

// WatchWrites tells a watcher of the writes that this process commits, those of its guests too, until stop is called.
// seesAll reports whether nothing else can change the tree; see [commit.Queue.Watch]. That is never so in a guest, in a
// read-only database or in one with a bucket.
func (i dbInside) WatchWrites(w commit.Watcher) (seesAll func() bool, stop func()) {
	queue := i.db.engine().Queue
	if queue == nil || i.db.mayHaveBucket() {
		return func() bool { return false }, func() {}
	}
	return queue.Watch(w)
}

// Replica returns row-level access to the database, for the packages
// that replicate databases, such as bucketdb.
func (i dbInside) Replica() *replica.DB {
	db := i.db
	const op = "replica"
	e := db.engine()
	return replica.New(replica.Parts{
		Catalog: e.Catalog, Heap: e.Heap, Payloads: e.Payloads, Queue: e.Queue,
		Depart: e.RetainDuringRemoteForget, Purge: e.Purge, PinAll: e.PinAll, Path: e.Container.Path(),
		CheckAtPath: e.Container.CheckStillAtPath, Pushes: e.Container, Consistent: &e.ConsistentReads, BeforeUpdate: e.CatchUpBeforeUpdate,
		BeforeDecision: db.catchUpBeforeWriteCheck, Reopen: db.reopen, Fence: e.FenceCommits, WarnStale: &e.OnStaleRead,
		Listen: func() (func(context.Context), error) { return db.listenForGuests(container.RankAny) },
		Begin: func(ctx context.Context) (context.Context, func(error) error, error) {
			inner, end, err := db.beginCancelableCall(ctx)
			if err != nil {
				return nil, nil, withOp(op, err)
			}
			return inner, func(err error) error { return withOp(op, end(err)) }, nil
		},
		ReadOnly: &Error{Status: StatusUnavailable, Code: CodeReadOnly, Op: op, Message: "the database is open read-only"},
	})
}

// Sealing returns the database's key and key slots, for copies that should share them,
// or nil if it is not encrypted.
func (i dbInside) Sealing() *container.Sealing { return i.db.engine().Container.Sealing() }

// Burst returns the burst of changes on a mount that a commit belongs to, or the zero value.
func (dbInside) Burst(t *Transaction) (burst tree.Burst) {
	for _, f := range slices.Backward(t.Facts) {
		value, isSet := f.Value.(*Document)
		if isSet && f.Entity == catalog.Root && f.Attribute == catalog.AttributeBurst {
			_ = value.Decode(&burst) // a value of another form names no burst
			break
		}
	}
	return burst
}

// treeInside has the further methods of a Tree.
type treeInside struct{ v Tree }

// For implements what [inside.Of] asks for.
func (treeInside) For(v Tree) treeInside { return treeInside{v} }

// PinLocal is [Tree.Pin] for a caller that has caught up with the bucket already.
func (i treeInside) PinLocal() (_ Tree, unpin func(), _ error) { return i.v.withoutCatchUp().Pin() }

// DatedChildren is [Tree.DescribedChildren] with the modification times of [tree.ContentTimes.Of]. If times is nil, they
// are the stored ones.
func (i treeInside) DatedChildren(times *tree.ContentTimes, parent int64) iter.Seq2[Described, error] {
	return i.v.describedChildren(parent, times)
}

// DatedAttributes returns the metadata of one node, as DatedChildren does.
func (i treeInside) DatedAttributes(times *tree.ContentTimes, entity int64) (file FileAttributes, _ error) {
	err := i.v.read(func(v *catalog.View) error {
		n, exists, err := v.Node(entity)
		if err == nil && exists {
			file, err = describeNode(v, &n, times)
		}
		return err
	})
	return file, withOp(opAttributes, err)
}

package stardust

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// The names in this file are exported only because other packages of this module need them: bucketdb, the
// commands and the C library. Programs have no use for them.

// Leaving keeps a suspended holder process from blocking a guest's shutdown. Until stop is called, the guest
// disconnects from a holder that does not answer, which ends the calls that wait for that holder. Close does the
// same, so Leaving is for a caller that waits for its own calls before Close. It is for use within this module.
func (db *DB) Leaving() (stop func()) {
	return db.currentHandle().initialEngine.DisconnectIfHolderHangs()
}

// Outlast returns a context for a write that should complete even if ctx ends. The returned context ends only when
// ctx has ended and, in a guest, the holder does not answer. The caller calls stop after the write. Outlast is for
// use within this module.
func (db *DB) Outlast(ctx context.Context) (_ context.Context, stop func()) {
	return db.engine().ShieldFromCancel(ctx)
}

// Hurry signals that a waiting write is about to be canceled, at a deadline that the write's context does not
// carry. A retried or abandoned batch that has the turn (the write lock) then gives the turn up. Hurry is for use
// within this module.
func (db *DB) Hurry() { db.engine().RequestTurnYield() }

// RetryInTurn calls try until try reports that no other write has overtaken it, and returns try's last error. try
// reads, and then makes one conditional write with the context that it gets. After the first conflict, each try has
// the turn (the write lock), so that a slow writer does not lose against a fast one forever. RetryInTurn is for use
// within this module.
func (db *DB) RetryInTurn(ctx context.Context, try func(context.Context) (isOvertaken bool, _ error)) error {
	return db.retryInTurn(ctx, try)
}

// StoreTag is [DB.SetTag] for a tag with all its fields. Without mayMove, it refuses a tag that exists with
// CodeNameTaken. It is for use within this module.
func (db *DB) StoreTag(ctx context.Context, tag tree.Tag, mayMove bool) error {
	return db.setTag(ctx, tag, mayMove)
}

// StoredTags is [DB.Tags] with all fields of each tag. It is for use within this module.
func (db *DB) StoredTags() (tags []tree.Tag, _ error) {
	err := db.viewLatest(context.Background(), false, func(v *catalog.View) (err error) {
		tags, err = tree.AllTags(v)
		return err
	})
	return tags, withOp("tags", err)
}

// RequireUnchangedTree makes the commit conflict as [Batch.Find] does, and has its errors. It reports whether the batch
// itself has edited a node at or beneath path. It is for use within this module.
func (b *Batch) RequireUnchangedTree(path string) (isEdited bool, _ error) {
	top, _ := tree.SplitPath(path) // read checks the path
	err := b.read(commit.Stat, path, func(_ *catalog.View, found *commit.Found) error {
		b.view.staging.TrackSearch(&found.Node)
		isEdited = commit.ChangesWithin(b.edits, top)
		return nil
	})
	return isEdited, err
}

// Now returns the time by the clock of the database's commits. It is for use within this module.
func (db *DB) Now() time.Time { return db.options.Now() }

// EntryTime is [tree.EntryTimes.Of] for the file's latest state. It is for use within this module.
func (db *DB) EntryTime(times *tree.EntryTimes, directory int64) (tree.EntryTime, error) {
	found, err := times.Of(db.Tree().withoutCatchUp().read, directory)
	return found, withOp("entry_time", err)
}

// Burst returns the burst of changes on a mount that the commit belongs to, or the zero value. It is for use within this
// module.
func (t *Transaction) Burst() (burst tree.Burst) {
	for _, f := range slices.Backward(t.Facts) {
		value, isSet := f.Value.(*Document)
		if isSet && f.Entity == catalog.Root && f.Attribute == catalog.AttributeBurst {
			_ = value.Decode(&burst) // a value of another form names no burst
			break
		}
	}
	return burst
}

// PinLocal is [Tree.Pin] for a caller that has caught up with the bucket already. It is for use within this module.
func (v Tree) PinLocal() (_ Tree, unpin func(), _ error) { return v.withoutCatchUp().Pin() }

// LocalTransactions is [DB.Transactions] for a caller that has caught up with the bucket already. It is for use within
// this module.
func (db *DB) LocalTransactions(from int64) iter.Seq2[Transaction, error] {
	return db.transactions(from, db.localSnapshot)
}

// The methods that end in IfFree are for a language whose thread cannot be interrupted inside a call. Each does its work
// only if the work is short, and waits for no other writer, process or bucket. Otherwise it does nothing, and says so.

// The most content, in bytes, and the most edits that count as short work.
const (
	maxShortContentSize = chunk.Min
	maxShortEdits       = 100
)

// WriteFileIfFree is [Tree.WriteFile], or does nothing and reports false. It is for use within this module.
func (v Tree) WriteFileIfFree(path string, data []byte, options *PutOptions) (_ Record, isFree bool, _ error) {
	if len(data) > maxShortContentSize || !v.canWriteNow() {
		return Record{}, false, nil
	}
	ctx, leave := v.db.engine().AdmitIfFree(v.context())
	if leave == nil {
		return Record{}, false, nil
	}
	defer leave()
	r, err := v.WithContext(ctx).WriteFile(path, data, options)
	return r, true, err
}

// ExclusiveBatchIfFree begins an exclusive batch, or returns nil. It is for use within this module.
func (v Tree) ExclusiveBatchIfFree() *Batch {
	if !v.canWriteNow() {
		return nil
	}
	turn := v.db.engine().TakeFreeTurn()
	if turn == nil {
		return nil
	}
	return v.newBatch(BatchOptions{}, turn)
}

// CommitIfFree is [Batch.Commit], or does nothing and reports false. It is for use within this module.
func (b *Batch) CommitIfFree() (_ BatchResult, isFree bool, _ error) {
	if !b.hasShortCommit() || !b.tree.canWriteNow() {
		return BatchResult{}, false, nil
	}
	ctx, leave := b.tree.db.engine().AdmitIfFree(b.turn.commitContext(b.tree.context()))
	if leave == nil {
		return BatchResult{}, false, nil
	}
	defer leave()
	result, err := b.commitWith(ctx)
	return result, true, err
}

// hasShortCommit reports whether the commit visits few nodes, and has little content to flush or to free.
func (b *Batch) hasShortCommit() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	checksDirectories := b.view != nil && len(b.view.staging.DirectoryChecks()) > 0
	if len(b.edits) > maxShortEdits || checksDirectories {
		return false
	}
	var contentSize int64
	for i := range b.edits {
		if b.edits[i].MayVisitManyNodes() {
			return false
		}
		contentSize += b.edits[i].Size
	}
	return contentSize <= maxShortContentSize
}

// canWriteNow reports whether the tree is writable, and its context has not ended.
func (v Tree) canWriteNow() bool { return v.checkWritable() == nil && v.context().Err() == nil }

// DeferCleanup is for a caller that adds edits on an event loop. A failed edit then ends the batch and its turn, but
// only [Batch.Close] frees the batch's content, which waits for the disk. DeferCleanup is for use within this module.
func (b *Batch) DeferCleanup() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.defersCleanup = true
}

// Fail ends the batch as a failed edit does. Later calls return StatusClosed. It is for use within this module.
func (b *Batch) Fail() {
	if b.tree.db.beginCall() != nil { // DB.Close ends the batch
		return
	}
	defer b.tree.db.activeCalls.Done()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = errBatchEnded()
	b.failLocked(nil)
}

// WatchWrites tells a watcher of the writes that this process commits, those of its guests too, until stop is called.
// seesAll reports whether nothing else can change the tree; see [commit.Queue.Watch]. That is never so in a guest, in a
// read-only database or in one with a bucket. WatchWrites is for use within this module.
func (db *DB) WatchWrites(w commit.Watcher) (seesAll func() bool, stop func()) {
	queue := db.engine().Queue
	if queue == nil || db.mayHaveBucket() {
		return func() bool { return false }, func() {}
	}
	return queue.Watch(w)
}

// Replica returns row-level access to the database, for the packages of this module
// that replicate databases, such as bucketdb.
func (db *DB) Replica() *replica.DB {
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
// or nil if it is not encrypted. It is for use within this module.
func (db *DB) Sealing() *container.Sealing { return db.engine().Container.Sealing() }

// NewSealing returns the keys for a new database encrypted according to e, or nil for
// an unencrypted one. It is for use within this module.
func (e *Encryption) NewSealing() (*container.Sealing, error) {
	return e.keysForNewFile(seal.DefaultCost())
}

// Unseal unlocks the key of the named encrypted database, as Open does for a file. It
// is for use within this module.
func (e *Encryption) Unseal(name string, slots []seal.Slot) (seal.Key, error) {
	c, err := e.credentials()
	if err != nil {
		return seal.Key{}, err
	}
	key, err := c.Open(slots)
	if coded := keyError(name, err); coded != nil {
		err = coded
	}
	return key, err
}

// Slots is a list of key slots. Each slot stores the database's encryption key, encrypted with one user key (see
// [DB.Keys]). Slots is for use within this module.
type Slots []seal.Slot

// Keys returns a description of each slot. key is the database's encryption key, which decrypts the labels.
func (s Slots) Keys(key seal.Key) []Key {
	keys := make([]Key, len(s))
	for i := range s {
		keys[i] = describeKey(&s[i], key)
	}
	return keys
}

// Add returns the slots with a new one appended, which gets the first free number. It
// returns StatusConflict if there are already ten.
func (s Slots) Add(newSlot func() (seal.Slot, error)) (Slots, error) {
	if len(s) >= seal.MaxSlots {
		return nil, withOp(opAddKey, conflictError("", "there are already %d keys, the maximum; remove one first", len(s)))
	}
	slot, err := newSlot()
	if err != nil {
		return nil, err
	}
	taken := make(map[byte]bool)
	for i := range s {
		taken[s[i].Number] = true
	}
	for slot.Number = 1; taken[slot.Number]; slot.Number++ {
	}
	return append(slices.Clip(s), slot), nil
}

// Remove returns the slots without the one that has the given number. It returns
// StatusNotFound if there is no such slot, and StatusConflict if it is the only one
// left.
func (s Slots) Remove(number int) (Slots, error) {
	var left Slots
	for _, slot := range s {
		if int(slot.Number) != number {
			left = append(left, slot)
		}
	}
	switch len(left) {
	case len(s):
		return nil, withOp(opRemoveKey, notFoundError("there is no key %d", number))
	case 0:
		return nil, withOp(opRemoveKey, conflictError("", "key %d is the last one; without it nobody could open the database", number))
	}
	return left, nil
}

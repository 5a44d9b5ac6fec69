package stardust

import (
	"context"
	"iter"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/inside"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// The names in this file were exported for other packages of this module, which reach them through package inside.
// The names stay because a release has had them.

// Leaving is for use within this module.
//
// Deprecated: Programs have no use for it.
func (db *DB) Leaving() (stop func()) { return inside.Of(db).Leaving() }

// Outlast is for use within this module.
//
// Deprecated: Programs have no use for it.
func (db *DB) Outlast(ctx context.Context) (_ context.Context, stop func()) {
	return inside.Of(db).Outlast(ctx)
}

// Hurry is for use within this module.
//
// Deprecated: Programs have no use for it.
func (db *DB) Hurry() { inside.Of(db).Hurry() }

// RetryInTurn is for use within this module.
//
// Deprecated: Programs have no use for it.
func (db *DB) RetryInTurn(ctx context.Context, try func(context.Context) (isOvertaken bool, _ error)) error {
	return inside.Of(db).RetryInTurn(ctx, try)
}

// StoreTag is for use within this module.
//
// Deprecated: Programs have no use for it.
func (db *DB) StoreTag(ctx context.Context, tag tree.Tag, mayMove bool) error {
	return inside.Of(db).StoreTag(ctx, tag, mayMove)
}

// StoredTags is for use within this module.
//
// Deprecated: Programs have no use for it.
func (db *DB) StoredTags() (tags []tree.Tag, _ error) { return inside.Of(db).StoredTags() }

// RequireUnchangedTree is for use within this module.
//
// Deprecated: Programs have no use for it.
func (b *Batch) RequireUnchangedTree(path string) (isEdited bool, _ error) {
	return inside.Of(b).RequireUnchangedTree(path)
}

// Now is for use within this module.
//
// Deprecated: Programs have no use for it.
func (db *DB) Now() time.Time { return inside.Of(db).Now() }

// EntryTime is for use within this module.
//
// Deprecated: Programs have no use for it.
func (db *DB) EntryTime(times *tree.EntryTimes, directory int64) (tree.EntryTime, error) {
	return inside.Of(db).EntryTime(times, directory)
}

// PinLocal is for use within this module.
//
// Deprecated: Programs have no use for it.
func (v Tree) PinLocal() (_ Tree, unpin func(), _ error) { return inside.Of(v).PinLocal() }

// LocalTransactions is for use within this module.
//
// Deprecated: Programs have no use for it.
func (db *DB) LocalTransactions(from int64) iter.Seq2[Transaction, error] {
	return inside.Of(db).LocalTransactions(from)
}

// WriteFileIfFree is for use within this module.
//
// Deprecated: Programs have no use for it.
func (v Tree) WriteFileIfFree(path string, data []byte, options *PutOptions) (_ Record, isFree bool, _ error) {
	return inside.Of(v).WriteFileIfFree(path, data, options)
}

// ExclusiveBatchIfFree is for use within this module.
//
// Deprecated: Programs have no use for it.
func (v Tree) ExclusiveBatchIfFree() *Batch { return inside.Of(v).ExclusiveBatchIfFree() }

// CommitIfFree is for use within this module.
//
// Deprecated: Programs have no use for it.
func (b *Batch) CommitIfFree() (_ BatchResult, isFree bool, _ error) {
	return inside.Of(b).CommitIfFree()
}

// DeferCleanup is for use within this module.
//
// Deprecated: Programs have no use for it.
func (b *Batch) DeferCleanup() { inside.Of(b).DeferCleanup() }

// Fail is for use within this module.
//
// Deprecated: Programs have no use for it.
func (b *Batch) Fail() { inside.Of(b).Fail() }

// WatchWrites is for use within this module.
//
// Deprecated: Programs have no use for it.
func (db *DB) WatchWrites(w commit.Watcher) (seesAll func() bool, stop func()) {
	return inside.Of(db).WatchWrites(w)
}

// Replica is for use within this module.
//
// Deprecated: Programs have no use for it.
func (db *DB) Replica() *replica.DB { return inside.Of(db).Replica() }

// Sealing is for use within this module.
//
// Deprecated: Programs have no use for it.
func (db *DB) Sealing() *container.Sealing { return inside.Of(db).Sealing() }

// Burst is for use within this module.
//
// Deprecated: Programs have no use for it.
func (t *Transaction) Burst() (burst tree.Burst) { return dbInside{}.Burst(t) }

// NewSealing is for use within this module.
//
// Deprecated: Programs have no use for it.
func (e *Encryption) NewSealing() (*container.Sealing, error) { return dbInside{}.NewSealing(e) }

// Unseal is for use within this module.
//
// Deprecated: Programs have no use for it.
func (e *Encryption) Unseal(name string, slots []seal.Slot) (seal.Key, error) {
	return dbInside{}.Unseal(e, name, slots)
}

// Slots is for use within this module.
//
// Deprecated: Programs have no use for it.
type Slots []seal.Slot

// Keys describes each slot.
func (s Slots) Keys(key seal.Key) []Key { return dbInside{}.DescribeSlots(s, key) }

// Add returns the slots with a new one.
func (s Slots) Add(newSlot func() (seal.Slot, error)) (Slots, error) {
	return dbInside{}.AddSlot(s, newSlot)
}

// Remove returns the slots without one.
func (s Slots) Remove(number int) (Slots, error) { return dbInside{}.RemoveSlot(s, number) }

// Search is for use within this module.
//
// Deprecated: Programs have no use for it.
type Search struct{ *search }

// Search is for use within this module.
//
// Deprecated: Programs have no use for it.
func (v Tree) Search(path string, filter Filter, options *FindOptions) (*Search, error) {
	return exportedSearch(inside.Of(v).Search(path, filter, options))
}

// Search is for use within this module.
//
// Deprecated: Programs have no use for it.
func (b *Batch) Search(path string, filter Filter, options *FindOptions) (*Search, error) {
	return exportedSearch(inside.Of(b).Search(path, filter, options))
}

func exportedSearch(s *search, err error) (*Search, error) {
	if err != nil {
		return nil, err
	}
	return &Search{s}, nil
}

// Query is for use within this module.
//
// Deprecated: Programs have no use for it.
type Query struct{ *checkedQuery }

// ParseQuery is for use within this module.
//
// Deprecated: Programs have no use for it.
func ParseQuery(filter Filter, options *FindOptions) (*Query, error) {
	q, err := dbInside{}.ParseQuery(filter, options)
	return &Query{q}, err
}

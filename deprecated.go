package stardust

import (
	"context"
	"io/fs"
	"iter"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/inside"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// The names in this file stay only because a release has had them.

// Record returns the record of a file or directory.
//
// Deprecated: Use [Tree.Get].
func (v Objects) Record(entity int64) (Record, error) { return v.tree.Get(entity) }

// LookupRecord returns the record of a directory's child.
//
// Deprecated: Use [Tree.Lookup].
func (v Objects) LookupRecord(parent int64, name string) (Record, error) {
	return v.tree.Lookup(parent, name)
}

// PathNames returns the names from the root to a node.
//
// Deprecated: Use [Tree.Path].
func (v Objects) PathNames(entity int64) ([]string, error) { return v.tree.Path(entity) }

// Versions returns an entity's versions.
//
// Deprecated: Use [Tree.History].
func (v Objects) Versions(entity int64) ([]Version, error) { return v.tree.History(entity) }

// List yields the records of a directory's children.
//
// Deprecated: Use [Tree.Children].
func (v Objects) List(parent int64) iter.Seq2[Record, error] { return v.tree.Children(parent) }

// Resolve returns the record at a path.
//
// Deprecated: Use [Tree.Resolve].
func (v Objects) Resolve(path string) (Record, error) { return v.tree.Resolve(path) }

// Walk yields a node and everything beneath it.
//
// Deprecated: Use [Tree.Walk].
func (v Objects) Walk(entity int64) iter.Seq2[Entry, error] { return v.tree.Walk(entity) }

// Chunks yields a payload's chunks.
//
// Deprecated: Use [Tree.Chunks].
func (v Objects) Chunks(digest Digest) iter.Seq2[Chunk, error] { return v.tree.Chunks(digest) }

// FS returns the tree as a read-only file system.
//
// Deprecated: Use [Tree.FS].
func (v Objects) FS() fs.FS { return v.tree.FS() }

// OpenDigest opens a stream that reads a published payload.
//
// Deprecated: Use [Tree.Open].
func (v Objects) OpenDigest(digest Digest) (*PluginStream, error) { return v.tree.open(digest) }

// FinishPayload is like [PluginStream.Finish], but returns a Go value instead of a document.
//
// Deprecated: Use [Tree.Upload] and [Upload.Finish].
func (s *PluginStream) FinishPayload() (Published, error) { return s.finish() }

// TransferOptions are the options of [Objects.Import] and [Objects.Export], with the
// meanings that they have in [ExportOptions]. A nil pointer means the zero value.
//
// Deprecated: Use [ImportOptions] or [ExportOptions].
type TransferOptions struct {
	Workers  int
	Progress func(Progress)
	Problem  func(Problem)
	Replace  bool // for exports only
}

// Import copies files and directories into a directory of the tree. Symbolic links are
// skipped and reported.
//
// Deprecated: Use [Tree.Import], which stores links too.
func (v Objects) Import(ctx context.Context, from fs.FS, into int64, options *TransferOptions) (*TransferReport, error) {
	o := orZero(options)
	return v.tree.Import(ctx, noSymlinkFS{from}, into, &ImportOptions{Workers: o.Workers, Progress: o.Progress, Problem: o.Problem})
}

// noSymlinkFS wraps a file system so that it does not implement fs.ReadLinkFS. An import then skips symbolic
// links.
type noSymlinkFS struct{ fs.FS }

func (f noSymlinkFS) ReadDir(name string) ([]fs.DirEntry, error) { return fs.ReadDir(f.FS, name) }
func (f noSymlinkFS) Stat(name string) (fs.FileInfo, error)      { return fs.Stat(f.FS, name) }

// Export copies a file or directory of the tree to a directory of the operating system.
//
// Deprecated: Use [Tree.Export].
func (v Objects) Export(ctx context.Context, entity int64, to string, options *TransferOptions) (*TransferReport, error) {
	o := orZero(options)
	return v.tree.Export(ctx, entity, to, &ExportOptions{Workers: o.Workers, Progress: o.Progress, Problem: o.Problem, Replace: o.Replace})
}

// The remaining names have no replacement for programs. The other packages of this module use package inside instead.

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

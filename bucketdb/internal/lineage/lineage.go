// Package lineage decides who is ahead: a file, or the log that it replicates.
//
// # The problem
//
// A push must not drop a commit that the file has never seen, and a pull must not drop one that
// the log has never seen. Both sides number their rows alike, so equal numbers prove nothing. And
// either side may have forgotten the rows that would show a common past.
//
// # Invariants
//
//   - A transaction stands for all rows that came before it. Two sides that have had the same
//     transaction were equal when it was committed. But after a forget, a push that stops at a
//     revision may leave out content without a name.
//   - Two sides that differ in one transaction have no later one in common, however alike it looks.
//   - A chunk or a payload stands only for itself. Two files may store the same one under the same
//     number, after different ones.
//   - A missing row is never proof. A side that has forgotten revision 12 may have had another 12.
//   - Chunks that no payload lists are not history, and either side may lose them.
//
// # Steps
//
// [Relate] asks the questions of docs/design/replication.md, "Who is ahead", in order:
//
//  1. Has the file been in the state after the head? Then it is ahead, or level.
//  2. Did an earlier batch end in the file's state? Then it is behind.
//  3. Has it been in the head's state, but for chunks that no payload lists? Then it is ahead.
//  4. Has the log had its last commit, and its content without a name? Then it is behind.
//  5. Otherwise the two have diverged.
//
// The first two usually need a few batches. The others read the log's whole state. Another file is
// compared as a log of one batch; see [AsLog].
package lineage

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// File is the side whose rows are at hand. The methods are those of [replica.DB].
type File interface {
	replica.Reader
	Position(ctx context.Context) (replica.Position, error)
	At(ctx context.Context, at replica.Position) (record []byte, chunk, payload digest.Digest, err error)
	ForgetID(ctx context.Context, n int64) (catalog.ForgetID, error)
	HadRecord(ctx context.Context, id int64, sum uint64) (bool, error)
	RemovalSince(ctx context.Context, at replica.Position) (*replica.Removal, error)
	Bookmarks() ([]replica.Bookmark, error)
}

// Log is the other side.
type Log interface {
	// Head returns the last batch, or nil if there is none.
	Head() *batchlog.Batch
	// Get returns an earlier batch or its tombstone.
	Get(ctx context.Context, n int64) (*batchlog.Batch, error)
	// Rows returns the state after the head. That may take long.
	Rows(ctx context.Context) (replica.Reader, error)
}

// AsLog returns a file as a log whose only batch ends where the file does now.
func AsLog(ctx context.Context, file File) (Log, error) {
	at, err := file.Position(ctx)
	if err != nil {
		return nil, err
	}
	tip, err := TipOf(ctx, file, at)
	return fileLog{file, &batchlog.Batch{Batch: &bucketformat.Batch{Number: 1, Before: at, After: at, Tip: tip}}}, err
}

type fileLog struct {
	file File
	head *batchlog.Batch
}

func (f fileLog) Head() *batchlog.Batch                               { return f.head }
func (f fileLog) Get(context.Context, int64) (*batchlog.Batch, error) { return f.head, nil }
func (f fileLog) Rows(context.Context) (replica.Reader, error)        { return f.file, nil }

// TipOf returns a file's last rows up to a position. Those that it has forgotten are zero.
func TipOf(ctx context.Context, file File, at replica.Position) (tip bucketformat.Tip, err error) {
	record, chunk, payload, err := file.At(ctx, at)
	tip = bucketformat.Tip{Record: bucketformat.RecordSum(record), Chunk: chunk, Payload: payload}
	if err == nil && at.Forgets > 0 {
		tip.Forget, err = file.ForgetID(ctx, at.Forgets)
	}
	return tip, err
}

// BookmarkOf returns a file's bookmark of a place, or the zero value.
func BookmarkOf(file File, place uint64) replica.Bookmark {
	all, _ := file.Bookmarks() // without one, other proof is looked for
	if i := slices.IndexFunc(all, func(b replica.Bookmark) bool { return b.Remote == place }); i >= 0 {
		return all[i]
	}
	return replica.Bookmark{}
}

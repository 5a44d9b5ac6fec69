// Package lineage decides whether a database file is ahead of the log that it replicates, is behind it, or has
// diverged from it.
//
// # The problem
//
// A push must not drop a commit that the file has never seen, and a pull must not drop a commit that the log has
// never seen. The file and the log number their rows in the same way, so equal numbers prove nothing. And either
// may have forgotten the rows that would show a common past.
//
// # Invariants
//
//   - A transaction is proof of all rows that came before it. Two replicas that have had the same transaction were
//     equal when it was committed. But after a forget, a push that stops at a revision may leave out unreferenced
//     payloads: those that no transaction names.
//   - Two replicas that differ in one transaction have no later transaction in common, however similar it looks.
//   - A chunk or a payload proves nothing about earlier rows. Two files may store the same chunk under the same
//     number, after different chunks.
//   - A missing row is never proof. A replica that has forgotten revision 12 may have had a different revision 12.
//   - Chunks that no payload lists are not history, and either replica may lose them.
//
// # Steps
//
// [Relate] asks the questions of docs/design/replication.md, "Who is ahead", in order:
//
//  1. Has the file been in the state after the head? Then the file is ahead, or up to date.
//  2. Did an earlier batch end in the file's state? Then the file is behind.
//  3. Has the file been in the head's state, except for chunks that no payload lists? Then the file is ahead.
//  4. Has the file had the log's last commit and unreferenced payloads? Then the file is ahead (proofs.go).
//  5. Has the log had the file's last commit and unreferenced payloads? Then the file is behind.
//  6. Otherwise the two have diverged.
//
// The first two questions usually need only a few batches. The others read the log's whole state. [AsLog] lets a
// second file be compared as a log of one batch.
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

// File is the local database that is compared with a log. Its methods are documented on [replica.DB].
type File interface {
	replica.Reader
	Position(ctx context.Context) (replica.Position, error)
	At(ctx context.Context, at replica.Position) (record []byte, chunk, payload digest.Digest, err error)
	ForgetID(ctx context.Context, n int64) (catalog.ForgetID, error)
	HadRecord(ctx context.Context, id int64, sum uint64) (bool, error)
	RemovalSince(ctx context.Context, at replica.Position) (*replica.Removal, error)
	Gaps(ctx context.Context) (catalog.Gaps, error)
	Bookmarks() ([]replica.Bookmark, error)
}

// Log is the remote database that a File is compared with: a bucket's log, or another file wrapped by AsLog.
type Log interface {
	// Head returns the last batch, or nil if there is none.
	Head() *batchlog.Batch
	// Get returns an earlier batch or its tombstone.
	Get(ctx context.Context, n int64) (*batchlog.Batch, error)
	// Rows returns the state after the head. Loading it may take a long time.
	Rows(ctx context.Context) (replica.Reader, error)
	// Gaps returns the revisions that the state after the head has forgotten. It loads that state.
	Gaps(ctx context.Context) (catalog.Gaps, error)
}

// AsLog presents a file as a log with a single batch, which ends at the file's current position.
func AsLog(ctx context.Context, file File) (Log, error) {
	at, err := file.Position(ctx)
	if err != nil {
		return nil, err
	}
	tip, err := TipOf(ctx, file, at)
	return fileLog{file, &batchlog.Batch{Batch: &bucketformat.Batch{Number: 1, Before: at, After: at, Tip: tip}}}, err
}

// fileLog implements Log for a database file.
type fileLog struct {
	file File
	head *batchlog.Batch
}

func (f fileLog) Head() *batchlog.Batch                               { return f.head }
func (f fileLog) Get(context.Context, int64) (*batchlog.Batch, error) { return f.head, nil }
func (f fileLog) Rows(context.Context) (replica.Reader, error)        { return f.file, nil }
func (f fileLog) Gaps(ctx context.Context) (catalog.Gaps, error)      { return f.file.Gaps(ctx) }

// TipOf returns the digests of a file's last transaction, chunk and payload at a position. The digest of a row that
// the file has forgotten is zero.
func TipOf(ctx context.Context, file File, at replica.Position) (tip bucketformat.Tip, err error) {
	record, chunk, payload, err := file.At(ctx, at)
	tip = bucketformat.Tip{Record: bucketformat.RecordDigest(record), Chunk: chunk, Payload: payload}
	if err == nil && at.Forgets > 0 {
		tip.Forget, err = file.ForgetID(ctx, at.Forgets)
	}
	return tip, err
}

// BookmarkOf returns the file's record of the last state that it shared with a remote, or the zero value.
func BookmarkOf(file File, remote uint64) replica.Bookmark {
	all, _ := file.Bookmarks() // on an error, the caller falls back on other proof
	if i := slices.IndexFunc(all, func(b replica.Bookmark) bool { return b.RemoteID == remote }); i >= 0 {
		return all[i]
	}
	return replica.Bookmark{}
}

package engine

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/stardustdb/stardust/internal/base/spool"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// A process appends its first bytesBeforeFreeSpaceSearch at the end of the database file, without searching for free
// space. If the file has at most maxChunksForEagerSpaceSearch chunks, the search is nearly free, so it is not put off.
const (
	bytesBeforeFreeSpaceSearch   = 4 << 20
	maxChunksForEagerSpaceSearch = 2048
)

// File is the single file of a database: the container, and the heap of chunks in the container.
type File struct {
	Container *container.Container
	Heap      *heap.Heap

	cancelRecordScan context.CancelFunc // cancels the background listing of the records that are in use
	// fastCommitRecordEnds maps a record's offset to its end, for the records that had a fast-commit copy in the
	// tables when the file was opened.
	fastCommitRecordEnds map[int64]int64
}

func newFile(c *container.Container) *File {
	return &File{Container: c, Heap: heap.New(c), cancelRecordScan: func() {}}
}

// close ends the heap's background work, then closes the file.
func (f *File) close() error {
	f.Heap.Close()
	return errors.Join(f.Heap.CutEnd(), f.Container.Close())
}

// Identity returns the file's unique identifier, in hexadecimal digits.
func (f *File) Identity() string {
	identity := f.Container.Identity()
	return hex.EncodeToString(identity[:])
}

// Size returns the file's length in bytes.
func (f *File) Size() (int64, error) {
	size, _, err := f.Container.Sizes()
	return size, err
}

// initHeap tells the heap which records are in use, so that the heap may reuse the other space. It refuses a file
// that ends before its last record does.
//
// Listing the records reads every chunk row, so it is put off until it is worth the time. Until then new records
// are appended after the end of the file. That is safe once no row is known to point there. After a clean close the
// superblock guarantees this. After a crash only the rows can show it. A running writer has checked that already.
func (f *File) initHeap(v *catalog.View, c *catalog.Catalog, readOnly bool) error {
	switch {
	case f.Container.IsSparse() && readOnly:
		return nil
	case f.Container.IsSparse() && !v.MayHaveLocalChunks():
		return f.Heap.SetLive(func(func(heap.Location, error) bool) {})
	}
	closedCleanly := f.Container.WasClosedCleanly()
	var end int64
	var err error
	if !closedCleanly && !f.Container.IsBesideWriter() {
		end, err = f.lastRecordEnd(v)
		if err == nil {
			err = f.checkNotTruncated(v, end)
		}
	}
	if err != nil || readOnly {
		return err
	}
	for _, end := range f.fastCommitRecordEnds {
		f.Container.ExtendOnBegin(end)
	}
	many, err := v.HasMoreChunksThan(maxChunksForEagerSpaceSearch)
	if err != nil {
		return err
	}
	if !closedCleanly && (!many || !f.mayKeepTrailingBytes(end)) {
		now := func(fn func(*catalog.View) error) error { return fn(v) }
		return f.Heap.SetLive(liveRecords(context.Background(), now))
	}
	patience := int64(0)
	if many {
		patience = bytesBeforeFreeSpaceSearch
	}
	ctx, cancel := context.WithCancel(context.Background())
	f.cancelRecordScan = cancel
	later := func(fn func(*catalog.View) error) error { return c.Read(ctx, catalog.LatestRevision, fn) }
	f.Heap.SetLiveLater(liveRecords(ctx, later), patience)
	return nil
}

// mayKeepTrailingBytes reports whether a file that was not closed cleanly may keep the bytes after its last record,
// which ends at end. Truncating those bytes requires reading all chunk rows, since an outdated page may hide a row.
// That cost is worth paying after a large interrupted upload, and in a file that has lost commits.
func (f *File) mayKeepTrailingBytes(end int64) bool {
	c := f.Container
	for _, e := range c.ReservedRanges() {
		end = max(end, e.End())
	}
	return c.Tail()-end <= bytesBeforeFreeSpaceSearch && c.AcceptedLoss() == nil && !c.HasDiscardedLastCommit()
}

// liveRecords yields the location of each record that a chunk row references, until ctx ends.
func liveRecords(ctx context.Context, read tree.Reader) iter.Seq2[heap.Location, error] {
	return func(yield func(heap.Location, error) bool) {
		more := true
		err := read(func(v *catalog.View) error {
			return v.AllChunksChecked(ctx, func(c *catalog.Chunk) bool {
				more = !c.IsLocal() || yield(payload.RecordLocation(c), nil)
				return more
			})
		})
		if err != nil && more {
			yield(heap.Location{}, err)
		}
	}
}

// lastRecordEnd returns the file offset at which the last record that a chunk row references ends.
func (f *File) lastRecordEnd(v *catalog.View) (int64, error) {
	last, found, err := v.LastChunk()
	if err != nil || !found || !last.IsLocal() {
		return 0, err
	}
	return f.Heap.End(payload.RecordLocation(&last)), nil
}

// NewSpool returns a spool in the database file's directory, whose volume needs free space for the content anyway.
func (f *File) NewSpool() *spool.Spool { return spool.In(filepath.Dir(f.Container.Path())) }

// Owns reports whether info describes the database file or one of its auxiliary files (FILE-wal, FILE-shm), under
// any name.
func (f *File) Owns(info fs.FileInfo) bool { return f.ownFiles().has(info) }

// ownFiles identifies the database file and its auxiliary files. The database keeps the files open, so the
// identities of the existing ones do not change.
type ownFiles struct {
	existing []fs.FileInfo
	missing  []string // paths of the auxiliary files that do not exist yet
}

func (f *File) ownFiles() (own ownFiles) {
	if main, err := f.Container.Stat(); err == nil {
		own.existing = append(own.existing, main)
	}
	for _, path := range f.Container.AuxiliaryPaths() {
		auxiliary, err := system.Stat(path)
		if err == nil {
			own.existing = append(own.existing, auxiliary)
		} else {
			own.missing = append(own.missing, path)
		}
	}
	return own
}

func (o ownFiles) has(info fs.FileInfo) bool {
	if !system.IsRegular(info) {
		return false
	}
	for _, own := range o.existing {
		if system.MayBeSame(own, info) {
			return true
		}
	}
	for _, path := range o.missing {
		own, err := system.Stat(path)
		if err == nil && system.MayBeSame(own, info) {
			return true
		}
	}
	return false
}

// checkNotExist returns an ExistsError if path exists. what names the operation in the message, such as "a backup".
func checkNotExist(path, what string) error {
	switch _, err := os.Lstat(path); {
	case err == nil:
		return &ExistsError{path + " already exists; " + what + " makes a new file"}
	case errors.Is(err, fs.ErrNotExist):
		return nil
	default:
		return err
	}
}

// writeNewFile creates a database file at path. fill writes a temporary file next to path, which is renamed once it
// is complete. The temporary file is removed after an error, or by the next call after a crash. The file is
// encrypted unless sealing is nil.
func writeNewFile(path string, log *slog.Logger, sealing *container.Sealing, fill func(*File) error) error {
	return writeTempFile(path, container.Options{Logger: log, Encryption: sealing}, fill, func(c *container.Container) error {
		err := c.CloseAs(path)
		if errors.Is(err, fs.ErrExist) {
			err = &ExistsError{path + " appeared while the copy was written, and was not replaced"}
		}
		return err
	})
}

// writeTempFile creates the temporary database file path+".partial", and calls fill on it. finish then closes and
// renames the file. After an error the temporary file is removed.
func writeTempFile(path string, o container.Options, fill func(*File) error, finish func(*container.Container) error) error {
	partial := path + ".partial"
	const advice = "its name is needed for the copy: move it away, or choose another name"
	switch err := container.RemoveTemporary(partial); {
	case errors.Is(err, container.ErrNotTemporary):
		return &ExistsError{partial + " is not what an interrupted copy left; " + advice}
	case errors.Is(err, container.ErrLocked):
		return &OpenError{partial, err}
	case err != nil:
		return &OpenError{partial, fmt.Errorf("%w; %s", err, advice)}
	}
	o.Create, o.Temporary = true, true
	c, err := container.Open(partial, o)
	if err != nil {
		return &OpenError{partial, err}
	}
	temp := newFile(c)
	if err = fill(temp); err != nil {
		_ = temp.close() // fill's error is the one to report
	} else {
		err = temp.finalizeAndClose(finish)
	}
	if err != nil {
		err = errors.Join(err, container.RemoveTemporary(partial))
	}
	return err
}

// finalizeAndClose closes a completely written temporary file. It calls finish instead of Container.Close.
func (f *File) finalizeAndClose(finish func(*container.Container) error) error {
	f.Heap.Close()
	if err := f.Heap.CutEnd(); err != nil {
		return errors.Join(err, f.Container.Close())
	}
	return finish(f.Container)
}

// After a crash, the records of the newest chunks are probed before the file is changed, up to these limits. The
// records may be missing if the file is a copy that was made during a write.
const (
	maxProbedChunks = 20_000
	maxProbedBytes  = 256 << 20
	// The first minProbedChunks are probed without finding out which commits were acknowledged, since finding
	// out takes about as long.
	minProbedChunks = 256
)

// checkAfterCrash checks a file that was not closed cleanly. It looks for missing chunks of the last commits. If
// SQLite's WAL is missing, it also checks that the tables do not mix different points in time.
func (e *Engine) checkAfterCrash(ctx context.Context, v *catalog.View) error {
	if lacking := e.Container.AcceptedLoss(); lacking != nil {
		if err := v.FirstProblem(ctx); err != nil {
			return fmt.Errorf("its tables are from different points in time (%w); salvage what is left: %w", lacking, err)
		}
		return nil
	}
	if e.Container.HasDiscardedLastCommit() {
		return e.checkLastCommitWasDiscarded(ctx, v)
	}
	if !e.Container.HasUnacknowledgedCommits() || e.options.AcceptMissingChunks || e.Container.IsSparse() {
		return nil
	}
	chunks, bytes := 0, int64(0)
	var missing error
	// Chunks up to this id were durable before any copy of the file began. Damage to them does not indicate a torn
	// copy.
	acknowledged := sync.OnceValue(func() int64 { return e.lastAcknowledgedChunk(ctx) })
	err := v.NewestChunks(func(c *catalog.Chunk) bool {
		if !c.IsLocal() || e.fastCommitRecordEnds[c.Offset] != 0 {
			return true
		}
		if chunks >= minProbedChunks && c.ID <= acknowledged() {
			return false
		}
		chunks++
		bytes += min(c.Size, heap.BlockSize)
		err := e.Heap.Probe(payload.RecordLocation(c), c.Digest)
		if err == nil || !payload.IsDamage(err) {
			return chunks < maxProbedChunks && bytes < maxProbedBytes
		}
		if c.ID > acknowledged() {
			missing = fmt.Errorf("%w: chunk %v of its last commits is not there: %w", container.ErrTornCopy, c.Digest, err)
		}
		return false
	})
	return errors.Join(err, missing)
}

// checkLastCommitWasDiscarded verifies that an earlier writer has already continued without the last commit in SQLite's
// WAL. In that case the writer has truncated the file exactly at the end of the previous state, and no checkpoint
// has mixed the two states.
func (e *Engine) checkLastCommitWasDiscarded(ctx context.Context, v *catalog.View) error {
	end, err := e.lastRecordEnd(v)
	if err != nil {
		return err
	}
	if !e.Container.EndsAt(end) {
		return container.ErrTruncated
	}
	return v.FirstProblem(ctx)
}

// lastAcknowledgedChunk returns the id of the newest chunk as of the last commit that the container's control
// record acknowledges. It returns zero if that is unknown.
func (f *File) lastAcknowledgedChunk(ctx context.Context) (id int64) {
	_ = f.Container.WithAcknowledgedState(func(dsn string) error { // if the tables are unreadable, id stays zero
		tables, err := catalog.Open(dsn, catalog.Options{ReadOnly: true, Readers: 1})
		if err != nil {
			return err
		}
		defer tables.Close()
		return tables.ReadSingleQuery(ctx, catalog.LatestRevision, func(v *catalog.View) error {
			return v.NewestChunks(func(c *catalog.Chunk) bool {
				id = c.ID
				return false
			})
		})
	})
	return id
}

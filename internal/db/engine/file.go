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

// A process appends its first smallJob bytes at the end of the file without looking for free
// space, unless the file has so few chunks that looking costs next to nothing.
const (
	smallJob  = 4 << 20
	fewChunks = 2048
)

// File is the one file of a database: the container, and the heap of chunks in it.
type File struct {
	Container *container.Container
	Heap      *heap.Heap

	stopListing context.CancelFunc // of the live records
	// copyEnds has the ends of the records that had copies when the file was opened, by their offsets.
	copyEnds map[int64]int64
}

func newFile(c *container.Container) *File {
	return &File{Container: c, Heap: heap.New(c), stopListing: func() {}}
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
	info, err := os.Stat(f.Container.Path())
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// adopt tells the heap which records are live, so that it may use the rest, and
// refuses a file that is shorter than its records reach.
//
// The rows are read only when that is worth it, since it takes time in proportion to the chunks.
// Until then new records go after the file's end, which is safe once no row names anything there.
// After a clean close the superblock says so. After a kill only the rows do.
func (f *File) adopt(v *catalog.View, c *catalog.Catalog, readOnly bool) error {
	settled := f.Container.WasClosedCleanly()
	var end int64
	var err error
	if !settled {
		end, err = f.lastRecord(v)
		if err == nil {
			err = f.checkEnd(v, end)
		}
	}
	if err != nil || readOnly {
		return err
	}
	for _, end := range f.copyEnds {
		f.Container.Extend(end)
	}
	many, err := v.HasMoreChunks(fewChunks)
	if err != nil {
		return err
	}
	if !settled && (!many || !f.mayKeepTail(end)) {
		now := func(fn func(*catalog.View) error) error { return fn(v) }
		return f.Heap.SetLive(liveRecords(context.Background(), now))
	}
	patience := int64(0)
	if many {
		patience = smallJob
	}
	ctx, cancel := context.WithCancel(context.Background())
	f.stopListing = cancel
	later := func(fn func(*catalog.View) error) error { return c.Read(ctx, catalog.Live, fn) }
	f.Heap.SetLiveLater(liveRecords(ctx, later), patience)
	return nil
}

// mayKeepTail reports whether a file that was not closed may keep what follows its last record, which
// ends at end. Cutting that off takes all rows, since a page that is out of date may hide one. It is
// worth it after a large upload, and in a file that has lost commits.
func (f *File) mayKeepTail(end int64) bool {
	c := f.Container
	for _, e := range c.Reserved() {
		end = max(end, e.End())
	}
	return c.Tail()-end <= smallJob && c.Accepted() == nil && !c.WithoutLastCommit()
}

// liveRecords yields the locations that the rows of chunks name, until ctx ends.
func liveRecords(ctx context.Context, read tree.Reader) iter.Seq2[heap.Location, error] {
	return func(yield func(heap.Location, error) bool) {
		more := true
		err := read(func(v *catalog.View) error {
			return v.EveryChunk(ctx, func(c *catalog.Chunk) bool {
				more = !c.Local() || yield(payload.RecordLocation(c), nil)
				return more
			})
		})
		if err != nil && more {
			yield(heap.Location{}, err)
		}
	}
}

// lastRecord returns where the last record that a row names ends.
func (f *File) lastRecord(v *catalog.View) (int64, error) {
	last, found, err := v.LastChunk()
	if err != nil || !found || !last.Local() {
		return 0, err
	}
	return f.Heap.End(payload.RecordLocation(&last)), nil
}

// NewSpool returns a spool beside the file, where there must be room for its content anyway.
func (f *File) NewSpool() *spool.Spool { return spool.In(filepath.Dir(f.Container.Path())) }

// Owns reports whether a file is this one, or its log or shared memory, by whatever
// name it was opened.
func (f *File) Owns(info fs.FileInfo) bool { return f.ownFiles().has(info) }

// ownFiles are the files of an open database. It keeps them open, so those that it has stay the same.
type ownFiles struct {
	there []fs.FileInfo
	later []string // paths of side files that it does not have yet
}

func (f *File) ownFiles() (own ownFiles) {
	if main, err := f.Container.Stat(); err == nil {
		own.there = append(own.there, main)
	}
	for _, path := range f.Container.Beside() {
		side, err := system.Stat(path)
		if err == nil {
			own.there = append(own.there, side)
		} else {
			own.later = append(own.later, path)
		}
	}
	return own
}

func (o ownFiles) has(info fs.FileInfo) bool {
	if !system.IsRegular(info) {
		return false
	}
	for _, own := range o.there {
		if system.MayBeSame(own, info) {
			return true
		}
	}
	for _, path := range o.later {
		own, err := system.Stat(path)
		if err == nil && system.MayBeSame(own, info) {
			return true
		}
	}
	return false
}

// checkNew rejects a path that exists. The what argument names the operation, such as
// "a backup".
func checkNew(path, what string) error {
	switch _, err := os.Lstat(path); {
	case err == nil:
		return &ExistsError{path + " already exists; " + what + " makes a new file"}
	case errors.Is(err, fs.ErrNotExist):
		return nil
	default:
		return err
	}
}

// writeDraft fills a new file beside a path, and gives it that name when it is whole.
// After an error it is gone, and after a kill the next call removes it. It is encrypted
// unless sealing is nil.
func writeDraft(path string, log *slog.Logger, sealing *container.Sealing, fill func(*File) error) error {
	return fillDraft(path, container.Options{Logger: log, Seal: sealing}, fill, func(c *container.Container) error {
		err := c.CloseAs(path)
		if errors.Is(err, fs.ErrExist) {
			err = &ExistsError{path + " appeared while the copy was written, and was not replaced"}
		}
		return err
	})
}

// fillDraft is writeDraft with finish to close and name the file.
func fillDraft(path string, o container.Options, fill func(*File) error, finish func(*container.Container) error) error {
	partial := path + ".partial"
	const advice = "its name is needed for the copy: move it away, or choose another name"
	switch err := container.RemoveDraft(partial); {
	case errors.Is(err, container.ErrNotDraft):
		return &ExistsError{partial + " is not what an interrupted copy left; " + advice}
	case errors.Is(err, container.ErrLocked):
		return &OpenError{partial, err}
	case err != nil:
		return &OpenError{partial, fmt.Errorf("%w; %s", err, advice)}
	}
	o.Create, o.Draft = true, true
	c, err := container.Open(partial, o)
	if err != nil {
		return &OpenError{partial, err}
	}
	draft := newFile(c)
	if err = fill(draft); err != nil {
		_ = draft.close() // what matters is why it failed
	} else {
		err = draft.closeWith(finish)
	}
	if err != nil {
		err = errors.Join(err, container.RemoveDraft(partial))
	}
	return err
}

// closeWith is close for a draft that is complete.
func (f *File) closeWith(finish func(*container.Container) error) error {
	f.Heap.Close()
	if err := f.Heap.CutEnd(); err != nil {
		return errors.Join(err, f.Container.Close())
	}
	return finish(f.Container)
}

// After a crash the records of the newest chunks are examined before the file
// is changed: in a copy that was made while somebody wrote, they may be
// missing.
const (
	proofChunks = 20_000
	proofBytes  = 256 << 20
	// To examine so many takes about as long as to find out which were acknowledged.
	proofBlindly = 256
)

// proof checks a file that was not closed cleanly for missing chunks of its last
// commits, and, where the log is missing, tables from different points in time.
func (e *Engine) proof(ctx context.Context, v *catalog.View) error {
	if lacking := e.Container.Accepted(); lacking != nil {
		if err := v.FirstProblem(ctx); err != nil {
			return fmt.Errorf("its tables are from different points in time (%w); salvage what is left: %w", lacking, err)
		}
		return nil
	}
	if e.Container.WithoutLastCommit() {
		return e.proofWithoutLastCommit(ctx, v)
	}
	if !e.Container.Unacknowledged() || e.options.AcceptMissingChunks {
		return nil
	}
	chunks, bytes := 0, int64(0)
	var missing error
	// This chunk and all older ones were durable before any copy began: they can have only plain damage.
	acknowledged := sync.OnceValue(func() int64 { return e.lastAcknowledgedChunk(ctx) })
	err := v.NewestChunks(func(c *catalog.Chunk) bool {
		if !c.Local() || e.copyEnds[c.Offset] != 0 {
			return true
		}
		if chunks >= proofBlindly && c.ID <= acknowledged() {
			return false
		}
		chunks++
		bytes += min(c.Size, heap.BlockSize)
		err := e.Heap.Probe(payload.RecordLocation(c), c.Digest)
		if err == nil || !payload.IsDamage(err) {
			return chunks < proofChunks && bytes < proofBytes
		}
		if c.ID > acknowledged() {
			missing = fmt.Errorf("%w: chunk %v of its last commits is not there: %w", container.ErrTornCopy, c.Digest, err)
		}
		return false
	})
	return errors.Join(err, missing)
}

// proofWithoutLastCommit makes sure that an earlier writer has gone on without the log's last commit. It
// has then cut the file exactly where the state before ends, and no checkpoint has mixed the two states.
func (e *Engine) proofWithoutLastCommit(ctx context.Context, v *catalog.View) error {
	end, err := e.lastRecord(v)
	if err != nil {
		return err
	}
	if !e.Container.EndsAt(end) {
		return container.ErrTruncated
	}
	return v.FirstProblem(ctx)
}

// lastAcknowledgedChunk returns the id of the newest chunk of the commits that the file
// itself records, or zero when that cannot be told.
func (f *File) lastAcknowledgedChunk(ctx context.Context) (id int64) {
	_ = f.Container.Acknowledged(func(dsn string) error { // unreadable tables vouch for no chunk
		tables, err := catalog.Open(dsn, catalog.Options{ReadOnly: true, Readers: 1})
		if err != nil {
			return err
		}
		defer tables.Close()
		return tables.ReadOne(ctx, catalog.Live, func(v *catalog.View) error {
			return v.NewestChunks(func(c *catalog.Chunk) bool {
				id = c.ID
				return false
			})
		})
	})
	return id
}

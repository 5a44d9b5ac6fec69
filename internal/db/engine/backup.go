package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// A backup makes its chunks durable in batches of at most maxBackupBatchChunks chunks and about maxBackupBatchBytes
// bytes.
const (
	maxBackupBatchChunks = 16_000
	maxBackupBatchBytes  = 256 << 20
)

// Backup copies the current state of the database to a new file, and verifies every chunk that it copies. progress
// may be nil, and is never called concurrently.
func (e *Engine) Backup(ctx context.Context, path string, progress func(ChunkProgress)) error {
	if err := cmp.Or(checkNotExist(path, "a backup"), ctx.Err()); err != nil {
		return err
	}
	b := backup{engine: e, onProgress: progress}
	return writeNewFile(path, e.options.Logger, e.Container.Sealing(), func(target *File) error { return b.write(ctx, target) })
}

// backup holds the state of one call of Engine.Backup.
type backup struct {
	engine     *Engine
	onProgress func(ChunkProgress)

	mu       sync.Mutex
	progress ChunkProgress
}

// write copies the tables, the list of remotes, and the chunks into target.
func (b *backup) write(ctx context.Context, target *File) error {
	// Read the bookmarks before the tables, so that they refer only to states that the copy includes.
	bookmarks, err := b.engine.Container.Bookmarks()
	if err != nil {
		return err
	}
	// A purge overrides the pins of pinAllAndRead, but not the pins of readers.
	defer b.engine.Container.Pin(container.PinBackup, 0)()
	unpin, err := b.engine.pinAllAndRead(ctx, func(v *catalog.View) error {
		totals, err := v.ChunkTotals()
		if err != nil {
			return err
		}
		b.progress.TotalChunks, b.progress.TotalBytes = totals.Chunks, totals.Bytes
		return v.CopyTo(target.Container.DSN())
	})
	if err != nil {
		return err
	}
	defer unpin()
	pushes, err := b.engine.Container.PushedRemotes()
	if err == nil {
		err = target.Container.SetPushedRemotes(pushes)
	}
	if err == nil {
		err = target.Container.SetBookmarks(bookmarks...)
	}
	if err != nil {
		return err
	}
	// So that dropping the retained rows leaves no trace of them.
	pragmas := append(container.Pragmas(), `PRAGMA secure_delete = ON`)
	copied, err := catalog.Open(target.Container.DSN(), catalog.Options{Pragmas: pragmas, Terms: tree.Terms})
	if err != nil {
		return err
	}
	if err := copied.Migrate(ctx); err != nil {
		return errors.Join(err, copied.Close())
	}
	err = runWhileCheckingTables(ctx, copied, func(ctx context.Context) error {
		if err := copied.Write(ctx, dropRowsOfSource); err != nil {
			return err
		}
		return b.copyChunks(ctx, copied, target)
	})
	if err == nil { // the copy has every chunk, since the missing ones were fetched from the bucket
		err = copied.Write(ctx, (*catalog.Tx).MakeComplete)
	}
	return errors.Join(err, copied.Close())
}

// dropRowsOfSource deletes from copied tables the rows that only make sense in the file that they came from.
func dropRowsOfSource(tx *catalog.Tx) error {
	return cmp.Or(tx.DropRetainedRowsExcept(catalog.RetainedRows{}), tx.DiscardRecordCopies())
}

// runWhileCheckingTables runs work, and concurrently checks a snapshot of the tables from before work began. With small
// files the two take equally long. If the check finds a problem, work is canceled and the problem is returned.
func runWhileCheckingTables(ctx context.Context, tables *catalog.Catalog, work func(context.Context) error) error {
	workCtx, stop := context.WithCancel(ctx)
	defer stop()
	var working errgroup.Group
	problem := tables.Read(ctx, catalog.LatestRevision, func(v *catalog.View) error {
		_, err := v.LastRevision() // a read transaction takes its snapshot at the first query
		if err != nil {
			return err
		}
		working.Go(func() error { return work(workCtx) })
		return v.FirstProblem(ctx)
	})
	if problem != nil {
		stop()
	}
	return cmp.Or(problem, working.Wait())
}

// copyChunks copies the chunk of each row in the backup's catalog, in batches, and updates each row to the chunk's
// location in target.
func (b *backup) copyChunks(ctx context.Context, to *catalog.Catalog, target *File) error {
	for after := int64(0); ; {
		var batch []catalog.Chunk
		var bytes int64
		err := to.ReadSingleQuery(ctx, catalog.LatestRevision, func(v *catalog.View) error {
			return v.Chunks(after, func(c *catalog.Chunk) bool {
				batch = append(batch, *c)
				bytes += c.Size
				return len(batch) < maxBackupBatchChunks && bytes < maxBackupBatchBytes
			})
		})
		if err != nil || len(batch) == 0 {
			return err
		}
		after = batch[len(batch)-1].ID
		copies, err := b.copyBatch(ctx, batch, target)
		if err != nil {
			return err
		}
		err = to.Write(ctx, func(tx *catalog.Tx) error {
			for i, at := range copies {
				err := tx.MoveKnownChunk(&batch[i], at.Offset, at.Stored)
				if err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
}

// copyBatch copies chunks to target in parallel, syncs target, and returns the location of each copy.
func (b *backup) copyBatch(ctx context.Context, batch []catalog.Chunk, target *File) ([]heap.Location, error) {
	group, ctx := errgroup.WithContext(ctx)
	plan := b.engine.Payloads.NewPrefetchPlan(ctx)
	defer plan.Close()
	reads := plan.AddMissingChunks(batch)
	copies := make([]heap.Location, len(batch))
	var taken atomic.Int64 // the workers take the chunks in order, as payload.PrefetchPlan requires
	for range runtime.GOMAXPROCS(0) {
		group.Go(func() (err error) {
			for err == nil {
				i := taken.Add(1) - 1
				if i >= int64(len(batch)) {
					break
				}
				copies[i], err = b.copyChunk(ctx, &batch[i], reads[i], target)
			}
			return err
		})
	}
	err := group.Wait()
	if err != nil {
		return nil, err
	}
	return copies, target.Heap.Sync()
}

// copyChunk copies one chunk to target. planned is nil unless the chunk is being fetched from the bucket.
func (b *backup) copyChunk(ctx context.Context, c *catalog.Chunk, planned *payload.PlannedRead, target *File) (heap.Location, error) {
	err := cmp.Or(ctx.Err(), payload.CheckSize(c))
	if err != nil {
		return heap.Location{}, err
	}
	buffer, err := b.engine.Payloads.Buffer(ctx, c.Size, "the backup's buffer")
	if err != nil {
		return heap.Location{}, err
	}
	defer buffer.Release()
	location, gone, err := b.engine.Payloads.CopyStored(ctx, c, planned, buffer.Data, target.Heap)
	if gone {
		err = fmt.Errorf("chunk %v %w", c.Digest, ErrChunkForgotten)
	}
	if err != nil {
		return heap.Location{}, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.progress.addChunk(location.Size, b.onProgress)
	return location, nil
}

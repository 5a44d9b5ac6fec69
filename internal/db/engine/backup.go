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
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// The chunks of a backup become durable in batches, of at most so many chunks and about so many bytes.
const (
	backupChunks = 16_000
	backupBytes  = 256 << 20
)

// Backup copies the database as it is now to a new file, and verifies every chunk on the
// way. Progress, which may be nil, gets one call at a time.
func (e *Engine) Backup(ctx context.Context, path string, progress func(ChunkProgress)) error {
	if err := cmp.Or(checkNew(path, "a backup"), ctx.Err()); err != nil {
		return err
	}
	b := backup{engine: e, report: progress}
	return writeDraft(path, e.options.Logger, e.Container.Sealing(), func(target *File) error { return b.write(ctx, target) })
}

// backup is one backup under way.
type backup struct {
	engine *Engine
	report func(ChunkProgress)

	mu       sync.Mutex
	progress ChunkProgress
}

// write fills the new file.
func (b *backup) write(ctx context.Context, target *File) error {
	// They must be of states that the copy has been through.
	bookmarks, err := b.engine.Container.Bookmarks()
	if err != nil {
		return err
	}
	unpin, err := b.engine.pinAllOf(ctx, func(v *catalog.View) error {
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
	pushes, err := b.engine.Container.Pushes()
	if err == nil {
		err = target.Container.SetPushes(pushes)
	}
	if err == nil {
		err = target.Container.SetBookmarks(bookmarks...)
	}
	if err != nil {
		return err
	}
	pragmas := append(container.Pragmas(), `PRAGMA secure_delete = ON`) // for the departed rows
	copied, err := catalog.Open(target.Container.DSN(), catalog.Options{Pragmas: pragmas})
	if err != nil {
		return err
	}
	err = whileChecking(ctx, copied, func(ctx context.Context) error {
		err := copied.Write(ctx, func(tx *catalog.Tx) error {
			return cmp.Or(tx.DropDepartedExcept(catalog.Departed{}), tx.DiscardCopies())
		})
		if err != nil {
			return err
		}
		return b.copyChunks(ctx, copied, target)
	})
	if err == nil { // what the file lacked came from the bucket
		err = copied.Write(ctx, (*catalog.Tx).MakeWhole)
	}
	return errors.Join(err, copied.Close())
}

// whileChecking runs work beside a check of the tables as they were before it. With small files
// the two take equally long. A problem of the tables ends the work, and is the error.
func whileChecking(ctx context.Context, tables *catalog.Catalog, work func(context.Context) error) error {
	workCtx, stop := context.WithCancel(ctx)
	defer stop()
	var working errgroup.Group
	problem := tables.Read(ctx, catalog.Live, func(v *catalog.View) error {
		_, err := v.LastRevision() // the snapshot begins with its first query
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

// copyChunks copies the chunks that the copied rows name, in batches, and
// points the rows at the copies.
func (b *backup) copyChunks(ctx context.Context, to *catalog.Catalog, target *File) error {
	for after := int64(0); ; {
		var batch []catalog.Chunk
		var bytes int64
		err := to.ReadOne(ctx, catalog.Live, func(v *catalog.View) error {
			return v.Chunks(after, func(c *catalog.Chunk) bool {
				batch = append(batch, *c)
				bytes += c.Size
				return len(batch) < backupChunks && bytes < backupBytes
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

// copyBatch copies chunks, and returns where each copy is.
func (b *backup) copyBatch(ctx context.Context, batch []catalog.Chunk, target *File) ([]heap.Location, error) {
	group, ctx := errgroup.WithContext(ctx)
	plan := b.engine.Payloads.NewPlan(ctx)
	defer plan.Close()
	reads := plan.AddMissing(batch)
	copies := make([]heap.Location, len(batch))
	var taken atomic.Int64 // the workers take the chunks in order, as the plan needs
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

// copyChunk copies one chunk. planned is nil unless that is on its way from the bucket.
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
		err = fmt.Errorf("chunk %v %w", c.Digest, ErrOvertaken)
	}
	if err != nil {
		return heap.Location{}, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.progress.step(location.Size, b.report)
	return location, nil
}

package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/payload"
)

// backupBatch is how many chunks of a backup become durable together.
const backupBatch = 256

// Backup copies the database as it is now to a new file, and verifies every chunk on the
// way. Progress, which may be nil, gets one call at a time.
func (e *Engine) Backup(ctx context.Context, path string, progress func(ChunkProgress)) error {
	if err := cmp.Or(checkNew(path, "a backup"), ctx.Err()); err != nil {
		return err
	}
	unpin, err := e.PinAll(ctx)
	if err != nil {
		return err
	}
	defer unpin()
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
	err = b.engine.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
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
	err = copied.Sound(ctx)
	if err == nil {
		err = copied.Write(ctx, func(tx *catalog.Tx) error { return tx.DropDepartedExcept(catalog.Departed{}) })
	}
	if err == nil {
		err = b.copyChunks(ctx, copied, target)
	}
	if err == nil { // what the file lacked came from the bucket
		err = copied.Write(ctx, (*catalog.Tx).MakeWhole)
	}
	return errors.Join(err, copied.Close())
}

// copyChunks copies the chunks that the copied rows name, in batches, and
// points the rows at the copies.
func (b *backup) copyChunks(ctx context.Context, to *catalog.Catalog, target *File) error {
	for after := int64(0); ; {
		var batch []catalog.Chunk
		err := to.ReadOne(ctx, catalog.Live, func(v *catalog.View) error {
			return v.Chunks(after, func(c *catalog.Chunk) bool {
				batch = append(batch, *c)
				return len(batch) < backupBatch
			})
		})
		if err != nil || len(batch) == 0 {
			return err
		}
		after = batch[len(batch)-1].ID
		if err := b.copyBatch(ctx, batch, target); err != nil {
			return err
		}
		err = to.Write(ctx, func(tx *catalog.Tx) error {
			for _, c := range batch {
				if err := tx.MoveChunk(c.ID, c.Offset, c.Stored); err != nil {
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

// copyBatch copies chunks and sets their new offsets.
func (b *backup) copyBatch(ctx context.Context, batch []catalog.Chunk, target *File) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(runtime.GOMAXPROCS(0))
	plan := b.engine.Payloads.NewPlan(ctx)
	defer plan.Close()
	reads := plan.AddMissing(batch)
	for i := range batch {
		group.Go(func() error { return b.copyChunk(ctx, &batch[i], reads[i], target) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return target.Heap.Sync()
}

// copyChunk copies one chunk. planned is nil unless that is on its way from the bucket.
func (b *backup) copyChunk(ctx context.Context, c *catalog.Chunk, planned *payload.PlannedRead, target *File) error {
	if err := payload.CheckSize(c); err != nil {
		return err
	}
	buffer, err := b.engine.Payloads.Buffer(ctx, c.Size, "the backup's buffer")
	if err != nil {
		return err
	}
	defer buffer.Release()
	location, gone, err := b.engine.Payloads.CopyStored(ctx, c, planned, buffer.Data, target.Heap)
	if gone {
		err = fmt.Errorf("chunk %v %w", c.Digest, ErrOvertaken)
	}
	if err != nil {
		return err
	}
	c.Offset, c.Stored = location.Offset, location.Stored
	b.mu.Lock()
	defer b.mu.Unlock()
	b.progress.step(location.Size, b.report)
	return nil
}

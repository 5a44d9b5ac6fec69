package engine

import (
	"context"

	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/container"
)

// compactStep bounds how many holes are made while writes wait.
const compactStep = 256

// CompactProgress says how many bytes of free space were examined.
type CompactProgress struct{ Bytes, TotalBytes int64 }

// CompactReport says what a compaction did; the root package's CompactReport documents
// the fields.
type CompactReport struct {
	SizeBefore, SizeAfter     int64
	StoredBefore, StoredAfter int64
	FreeBytes                 int64
	Holes, Tables, Waiting    bool
}

// Compact gives the file's free space back to the file system, between commits.
// Progress may be nil.
func (e *Engine) Compact(ctx context.Context, progress func(CompactProgress)) (CompactReport, error) {
	c := compaction{engine: e, progress: progress}
	err := c.run(ctx)
	return c.report, err
}

// compaction is one compaction under way.
type compaction struct {
	engine   *Engine
	progress func(CompactProgress)
	report   CompactReport
}

func (c *compaction) run(ctx context.Context) (err error) {
	f := c.engine.File
	if err := f.Heap.Learn(); err != nil {
		return err
	}
	if c.report.SizeBefore, c.report.StoredBefore, err = f.Container.Sizes(); err != nil {
		return err
	}
	if err = c.engine.Catalog.Shorten(ctx); err != nil {
		return err
	}
	if c.report.Tables, err = c.engine.Catalog.Vacuum(ctx); err != nil {
		return err
	}
	settled, err := c.engine.Catalog.Settle(ctx, c.settle)
	if err != nil {
		return err
	}
	c.report.Waiting = !settled
	if err := c.lowerTrailer(ctx); err != nil {
		return err
	}
	if err := c.step(ctx, f.Heap.CutEnd); err != nil {
		return err
	}
	if err := c.punch(ctx); err != nil {
		return err
	}
	c.report.FreeBytes = f.Heap.FreeBytes()
	c.report.SizeAfter, c.report.StoredAfter, err = f.Container.Sizes()
	return err
}

// settle runs when all of the tables are in the file and no write is in progress. From
// here on, a file copy that began earlier is detectable, so the free space may change.
func (c *compaction) settle() error {
	f := c.engine.File
	if !c.engine.Payloads.Departing() {
		f.Heap.Reuse()
	}
	gone, err := f.Container.TrimPages()
	f.Heap.Release(gone...)
	return err
}

// step runs fn between two commits.
func (c *compaction) step(ctx context.Context, fn func() error) error {
	_, err := c.engine.Queue.Commit(ctx, commit.Write{Local: true, Plan: func(*commit.Plan) error { return fn() }})
	return err
}

// lowerTrailer moves the trailer to the lowest possible offset, since the file cannot
// be truncated below it.
func (c *compaction) lowerTrailer(ctx context.Context) error {
	f := c.engine.File
	return c.step(ctx, func() error {
		earliest, now := f.Container.LowestTrailer()
		at, ok := f.Heap.TakeLowest(container.TrailerSize, container.PageSize, earliest, now)
		if !ok {
			return nil
		}
		old, err := f.Container.LowerTrailer(at)
		if err != nil {
			return err // a slot may reference the allocated space; it is free at the next open
		}
		f.Heap.Release(old)
		return nil
	})
}

// punch turns the free ranges into holes, a few at a time.
func (c *compaction) punch(ctx context.Context) error {
	holes := c.engine.Heap.Holes()
	progress := CompactProgress{TotalBytes: total(holes)}
	c.report.Holes = true
	for len(holes) > 0 && c.report.Holes {
		n := min(compactStep, len(holes))
		err := c.step(ctx, func() error {
			for _, h := range holes[:n] {
				can, err := c.engine.Heap.Punch(h)
				if err != nil {
					return err
				}
				c.report.Holes = c.report.Holes && can
			}
			return nil
		})
		if err != nil {
			return err
		}
		progress.Bytes += total(holes[:n])
		if c.progress != nil {
			c.progress(progress)
		}
		holes = holes[n:]
	}
	return nil
}

func total(holes []container.Extent) (n int64) {
	for _, h := range holes {
		n += h.Size
	}
	return n
}

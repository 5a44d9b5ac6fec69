package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// compactStep bounds how many holes are made while writes wait.
const compactStep = 256

// briefPages is the size of the largest tables that a compaction which nobody watches rewrites. Writes wait
// meanwhile. Larger tables keep their free pages, and use them again.
const briefPages = 256

// compactOptions say how much a compaction does.
type compactOptions struct {
	quick      bool // it does not erase
	unattended bool // it does nothing for which writes would wait long
}

// CompactProgress says how many bytes of free space were examined.
type CompactProgress struct{ Bytes, TotalBytes int64 }

// CompactReport says what a compaction did; the root package's CompactReport documents
// the fields.
type CompactReport struct {
	SizeBefore, SizeAfter     int64
	StoredBefore, StoredAfter int64
	FreeBytes                 int64
	Holes, Tables, Waiting    bool
	Unerased                  bool
	// Blocked says that forgotten records stay because a reader keeps the log.
	Blocked bool
}

// Compact gives the file's free space back to the file system, between commits.
// Unless it is quick, it also erases what is left of forgotten content and rows. Progress
// may be nil.
func (e *Engine) Compact(ctx context.Context, quick bool, progress func(CompactProgress)) (CompactReport, error) {
	return e.compact(ctx, compactOptions{quick: quick}, progress)
}

func (e *Engine) compact(ctx context.Context, o compactOptions, progress func(CompactProgress)) (CompactReport, error) {
	if e.guest != nil {
		return e.guest.compact(ctx, o, progress)
	}
	// One at a time, so that one rewrite of the tables serves all the erases that have waited for it.
	release, err := acquire(ctx, e.compacting)
	if err != nil {
		return CompactReport{}, err
	}
	defer release()
	c := compaction{engine: e, erase: !o.quick, unattended: o.unattended, progress: progress, punched: make(map[container.Extent]bool)}
	run := c.run
	if c.erase {
		run = c.wipe
	}
	err = e.withRoom(func() error { return run(ctx) })
	return c.report, err
}

// KeepReserve has the file's holder keep room for withRoom, as much as the volume has, until it ends or calls
// DropReserve. Call it now and then.
func (e *Engine) KeepReserve() {
	if e.guest != nil {
		e.guest.link.tell(&message{Op: opReserve})
		return
	}
	e.Container.KeepReserve()
}

// withRoom calls a write that frees space. If the disk is full, it calls it again with the room of
// the reserve and of the log.
func (e *Engine) withRoom(write func() error) error {
	err := write()
	if !errors.Is(err, catalog.ErrFull) && !system.IsFull(err) {
		return err
	}
	takeBack, lent := e.Container.LendReserve()
	if !lent {
		return err
	}
	defer takeBack()
	emptyLog := func() { _, _ = e.Catalog.WithEmptyLog(context.Background(), func() error { return nil }) } // or it stays as long
	emptyLog()
	defer emptyLog()
	return write()
}

// compaction is one compaction under way.
type compaction struct {
	engine     *Engine
	erase      bool
	unattended bool
	progress   func(CompactProgress)
	report     CompactReport
	punched    map[container.Extent]bool
	examined   int64    // bytes of these
	withheld   bool     // forgotten records are still in use
	departed   []string // the names of those rows
	unread     []string // the ones that nobody needs
}

func (c *compaction) run(ctx context.Context) (err error) {
	f := c.engine.File
	if err := f.Heap.Learn(); err != nil {
		return err
	}
	if c.report.SizeBefore, c.report.StoredBefore, err = f.Container.Sizes(); err != nil {
		return err
	}
	c.report.Holes = true
	// Rewriting the tables takes room, so a full disk first gets back what takes none.
	_, err = c.whenSettled(ctx, c.reuse)
	if err = cmp.Or(err, c.giveBack(ctx)); err != nil { // both run
		return err
	}
	err = c.dropUnread(ctx)
	if err != nil && !errors.Is(err, catalog.ErrFull) { // the rows then stay, and the report says so
		return err
	}
	if err = c.engine.Catalog.Shorten(ctx); err != nil {
		return err
	}
	forgotRows, err := c.engine.Catalog.HoldsForgotten(ctx)
	if err != nil {
		return err
	}
	mark, err := c.rewriteTables(ctx)
	if err != nil {
		return err
	}
	settled, err := c.whenSettled(ctx, c.settle)
	if err == nil && settled && mark != "" {
		err = c.noteErased(ctx, mark)
	}
	if err != nil {
		return err
	}
	c.withheld = c.withheld || len(c.unread) > 0 // their reader ended too late for this compaction
	c.report.Waiting = !settled || c.withheld
	c.report.Blocked = !settled && f.Heap.HasRetired()
	c.report.Unerased = c.withheld || c.report.Blocked || !settled && forgotRows
	if err := c.lowerTrailer(ctx); err != nil {
		return err
	}
	if err := c.giveBack(ctx); err != nil {
		return err
	}
	c.report.FreeBytes = f.Heap.FreeBytes()
	c.report.SizeAfter, c.report.StoredAfter, err = f.Container.Sizes()
	return err
}

// rewriteTables counts the totals again, and rewrites the tables if that is worth it. The mark is that of Catalog.Vacuum.
func (c *compaction) rewriteTables(ctx context.Context) (mark string, err error) {
	tables := c.engine.Catalog
	pages, err := tables.UsedPages(ctx)
	if err != nil || c.unattended && pages > briefPages {
		return "", err
	}
	err = tables.Recount(ctx)
	if err != nil {
		return "", err
	}
	worth, err := tables.WorthVacuum(ctx, c.erase)
	if err != nil || !worth {
		return "", err
	}
	err = c.engine.needSound(ctx)
	if err != nil {
		return "", err
	}
	mark, err = tables.Vacuum(ctx)
	c.report.Tables = err == nil
	return mark, err
}

// noteErased is Catalog.NoteErased, and empties the log again unless a reader keeps it.
func (c *compaction) noteErased(ctx context.Context, mark string) error {
	err := c.engine.Catalog.RecordErased(ctx, mark)
	if err == nil {
		_, err = c.engine.Catalog.WithEmptyLog(ctx, func() error { return nil })
	}
	return err
}

// whenSettled is Catalog.Settle for reuse and settle. It lists the departed rows first, while writes go on.
func (c *compaction) whenSettled(ctx context.Context, fn func() error) (settled bool, err error) {
	err = c.engine.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		c.departed, err = v.DepartedExcept(catalog.Departed{})
		return err
	})
	if err != nil {
		return false, err
	}
	return c.engine.Catalog.WithEmptyLog(ctx, fn)
}

// reuse runs when all of the tables are in the file and no write is in progress. From
// here on, a file copy that began earlier is detectable, so the free space may change.
func (c *compaction) reuse() error {
	return c.engine.Catalog.Read(context.Background(), catalog.Live, func(v *catalog.View) error {
		needed, err := c.engine.stillRead(v)
		if err == nil {
			c.unread = slices.DeleteFunc(c.departed, needed.Has)
			c.withheld = c.engine.Payloads.FreeForgottenRecords(needed.Chunks)
		}
		return err
	})
}

// dropUnread drops the departed rows whose records reuse has freed.
func (c *compaction) dropUnread(ctx context.Context) error {
	names := c.unread
	c.unread = nil
	return c.engine.dropDeparted(ctx, names)
}

// settle is reuse, and also frees the pages that the tables no longer need.
func (c *compaction) settle() error {
	f := c.engine.File
	if err := c.reuse(); err != nil {
		return err
	}
	gone, err := f.Container.TrimPages()
	if err != nil {
		return err
	}
	return f.Heap.Shorten(f.Container, append(gone, f.Container.Leftovers()...)...)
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
	return c.step(ctx, func() error { return f.Heap.Shorten(f.Container) })
}

// giveBack cuts off the free space at the end, and turns the other free ranges into
// holes, a few at a time, unless that was done before.
func (c *compaction) giveBack(ctx context.Context) error {
	if err := c.step(ctx, c.engine.Heap.CutEnd); err != nil {
		return err
	}
	list := c.engine.Heap.NewHoles
	if c.erase { // the edges of a hole may still have bytes
		list = c.engine.Heap.Holes
	}
	holes := slices.DeleteFunc(list(), func(h container.Extent) bool { return c.punched[h] })
	all := c.examined + total(holes)
	for len(holes) > 0 && (c.report.Holes || c.erase) {
		n := min(compactStep, len(holes))
		err := c.step(ctx, func() error {
			for _, h := range holes[:n] {
				can, err := c.engine.Heap.Punch(h, c.erase)
				if err != nil {
					return err
				}
				c.report.Holes = c.report.Holes && can
				c.punched[h] = true
			}
			return nil
		})
		if err != nil {
			return err
		}
		c.examined += total(holes[:n])
		if c.progress != nil {
			c.progress(CompactProgress{c.examined, all})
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

// wipe runs the compaction, and records how far the last purge is wiped, so that another process can finish that.
func (c *compaction) wipe(ctx context.Context) error {
	e := c.engine
	var pending catalog.PendingWipe
	err := e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		pending, err = v.PendingWipe()
		return err
	})
	if err != nil {
		return err
	}
	// A full disk must get its room back first, so this error waits.
	errBegin := c.beginWipe(ctx, pending)
	err = c.run(ctx)
	if err == nil && errBegin != nil {
		err = c.beginWipe(ctx, pending)
	}
	if err != nil || pending.Revision == 0 || c.report.Unerased {
		return err
	}
	if err := e.Heap.Sync(); err != nil {
		return err
	}
	err = e.Catalog.Write(ctx, func(tx *catalog.Tx) error { return tx.EndWipe(pending) })
	if err == nil {
		_, err = e.Catalog.WithEmptyLog(ctx, func() error { return nil }) // so that the log is empty again
	}
	return err
}

func (c *compaction) beginWipe(ctx context.Context, pending catalog.PendingWipe) error {
	err := c.engine.Payloads.FlushFetched(ctx)
	if err != nil || pending.Revision == 0 || pending.Begun {
		return err
	}
	return c.engine.Catalog.Write(ctx, func(tx *catalog.Tx) error { return tx.BeginWipe(pending) })
}

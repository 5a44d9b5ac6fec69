package bucketdb

import (
	"context"
	"slices"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// expiry is what a GC does beyond deleting unreferenced packs, in a log of format 3. Any writer
// can commit a forget, a move or a base, so it acts only on batches that are older than the grace
// period, and on a base only once it has made the same snapshot from the log.
type expiry struct {
	trusted batch.Base // that the log was read from
	base    batch.Base // that the GC leaves
	object  []byte     // the snapshot of a new base, or nil

	state *logState // after the head, with the chunks of every state from the base on
	// held has the packs that recent batches have emptied, which stay as they are.
	held map[batch.Name]bool
	// erases says that something was purged up to the base.
	erases bool
	// replaced has the snapshots of the batches after the trusted base.
	replaced map[objectstore.Path]bool

	steps   []repackStep
	batches []int64 // that become tombstones, the base's own first
	log     map[int64]objectstore.ObjectMeta
	// tombstones has those of the batches that were read.
	tombstones map[int64]*batch.Tombstone
}

// planExpiry reads the log up to its head, and works out what can go.
func (c *collection) planExpiry(ctx context.Context, head *batchlog.Batch) (err error) {
	e := &expiry{held: make(map[batch.Name]bool), replaced: make(map[objectstore.Path]bool), tombstones: make(map[int64]*batch.Tombstone)}
	if e.trusted, err = c.bucket.trustedBase(ctx, head); err != nil {
		return err
	}
	cut, err := c.lastOld(ctx, e, head)
	if err != nil {
		return err
	}
	if e.state, err = c.bucket.stateAt(ctx, e.trusted); err != nil {
		return err
	}
	e.base = e.trusted
	removes, erases := false, false // since e.base
	err = e.state.each(ctx, head, func(l *batchlog.Batch) error {
		e.tombstones[l.Number] = l.Summary()
		if l.Number > cut {
			c.hold(e, l)
		}
		if l.Snapshot != (digest.Digest{}) {
			e.replaced[statePath(l.Number, l.Snapshot)] = true
		}
		if err := e.state.apply(ctx, l); err != nil || l.Number > cut {
			return err
		}
		removes = removes || l.Removes()
		erases = erases || l.Snapshot != digest.Digest{} || l.Rows.Removal != nil && l.Rows.Removal.Purge
		due := l.Number == cut && cut > head.Base.Number && (removes || cut-e.base.Number >= c.bucket.log.BundleSizes[0]/4+2)
		if l.Number != head.Base.Number && !due {
			return nil
		}
		e.erases, removes = erases, false
		return c.takeBase(e, l, head.Base)
	})
	if err != nil {
		return err
	}
	if err := e.state.about(head, e.state.Check()); err != nil {
		return err
	}
	for name := range e.state.Packs {
		if !name.InLog() {
			c.named[name] = true
		}
	}
	for name := range e.held {
		if !name.InLog() {
			c.named[name] = true
		}
	}
	c.expiry, c.last = e, head
	e.steps = planRepack(e, int64(c.push.packSize))
	c.planSweep(e)
	return nil
}

// lastOld returns the last batch up to which all are older than the grace period.
func (c *collection) lastOld(ctx context.Context, e *expiry, head *batchlog.Batch) (int64, error) {
	e.log = make(map[int64]objectstore.ObjectMeta)
	for meta, err := range c.bucket.store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix, Offset: string(batchlog.Path(e.trusted.Swept))}) {
		if err != nil {
			return 0, err
		}
		if n, ok := batchlog.Number(meta.Path); ok {
			e.log[n] = meta
		}
	}
	if c.options.Grace < 0 {
		return head.Number, nil
	}
	now, err := c.now(ctx)
	cut := e.trusted.Number
	for old := func(t time.Time) bool { return !t.IsZero() && now.Sub(t) >= c.options.Grace }; cut < head.Number && old(e.log[cut+1].LastModified); {
		cut++
	}
	return cut, err
}

// hold keeps the packs that a recent batch is about to empty.
func (c *collection) hold(e *expiry, l *batchlog.Batch) {
	for _, m := range l.Moves {
		if chunk := e.state.Chunks[m.Row]; chunk != nil {
			e.held[chunk.Pack] = true
		}
	}
	for _, name := range l.Retired {
		e.held[name] = true
	}
	if l.Abandons {
		for row, chunk := range e.state.Chunks {
			if row > l.Before.Chunk {
				e.held[chunk.Pack] = true
			}
		}
	}
	if l.Removes() {
		c.plan.Spared++
	}
}

// takeBase makes the state after a batch the base: the log's own if that is of this batch, and
// otherwise a new one.
func (c *collection) takeBase(e *expiry, l *batchlog.Batch, own batch.Base) error {
	if err := e.state.about(l, e.state.Check()); err != nil {
		return err
	}
	e.state.DropForgotten()
	object, sum, err := e.state.Snapshot(c.bucket.identity, l.Number)
	switch {
	case err != nil:
		return err
	case l.Number != own.Number:
		e.base, e.object = batch.Base{Number: l.Number, Snapshot: sum, Packs: int64(len(e.state.Packs)), Swept: e.swept()}, object
	case sum != own.Snapshot:
		return damage.Errorf("%q in %s is not the state that the log has at that batch", statePath(own.Number, own.Snapshot), c.bucket.store)
	default:
		e.base = own
	}
	return nil
}

// swept returns a batch up to which all are tombstones.
func (e *expiry) swept() int64 {
	n := e.trusted.Swept
	for n < e.trusted.Number && e.log[n+1].Size == batch.TombstoneSize {
		n++
	}
	return n
}

// planSweep lists the batches up to the base that are not known to be tombstones.
func (c *collection) planSweep(e *expiry) {
	for n := e.trusted.Swept + 1; n <= e.base.Number; n++ {
		if size := e.log[n].Size; size != batch.TombstoneSize {
			e.batches = append(e.batches, n)
			c.plan.LogBytes += max(0, size-batch.TombstoneSize)
		}
	}
	slices.Reverse(e.batches)
	c.plan.Batches = int64(len(e.batches))
	c.plan.Written = int64(len(e.object))
	for _, step := range e.steps {
		c.plan.Repacked += int64(len(step.sources))
		for _, chunks := range step.packs {
			c.plan.Named++
			c.plan.Written += batch.PackSize(chunks)
		}
	}
}

// expire writes the new packs and the base.
func (c *collection) expire(ctx context.Context) error {
	e := c.expiry
	if e.object != nil {
		if err := c.bucket.putState(ctx, e.base.Number, e.base.Snapshot, e.object); err != nil {
			return err
		}
		c.report.Written += int64(len(e.object))
	}
	for i, step := range e.steps {
		moves, err := c.repack(ctx, &step)
		if err != nil {
			return err
		}
		if err := c.commit(ctx, moves, i == len(e.steps)-1); err != nil {
			return err
		}
		c.report.Repacked += int64(len(step.sources))
	}
	if e.object != nil && len(e.steps) == 0 {
		return c.commit(ctx, new(batch.Batch), true)
	}
	return nil
}

// commit writes a batch with the packs, moves and retired packs of another, after whatever others
// write meanwhile. The last one has the new base, and a horizon for the garbage.
func (c *collection) commit(ctx context.Context, with *batch.Batch, last bool) error {
	for {
		b := c.bucket.next(c.last, &c.push, c.writer)
		b.Packs, b.Moves, b.Retired = with.Packs, with.Moves, with.Retired
		if slices.ContainsFunc(b.Packs, func(p batch.PackRef) bool { return timeOf(p.Name) <= b.Horizon }) {
			return errOtherGC
		}
		if last {
			b.Horizon = c.horizon()
		}
		if last && c.expiry.object != nil {
			b.Base = c.expiry.base
		}
		if written, err := c.write(ctx, b); written || err != nil {
			return err
		}
		if err := c.read(ctx); err != nil {
			return err
		}
	}
}

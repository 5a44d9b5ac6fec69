// Package collect frees the space that a database in a bucket no longer needs.
//
// # The problem
//
// Others push, pull and collect at the same time. Any of them may stall for a year or be killed, and
// any request may arrive late. There is no lock, and no clock can be trusted. A writer's key may be
// stolen, and must not be able to make a GC destroy the backup at once.
//
// # Invariants
//
//   - The log says what is about to go before anything does. A GC that stalls after that can only
//     remove what no later batch may name.
//   - Nothing is freed that a batch younger than the grace period has given up.
//   - A base is trusted only once its own batch is a tombstone, which only a GC can write.
//   - Nothing is removed while something that a clone needs is missing.
//
// # Steps
//
//  1. Replay the log from the trusted base. The last batch that is old enough may become the new base.
//  2. List the packs. Choose those to delete, and those to rewrite. A dry run ends here.
//  3. Write the new packs and the base's snapshot. Commit the moves, the base and the horizon. If
//     another GC's batch is in the way, begin again.
//  4. Delete the packs.
//  5. Write the spare snapshot of the head, and delete the older ones.
//  6. Turn the batches up to the base into tombstones, the base's own first.
//  7. Delete the snapshots and bundles that the base has made useless.
//  8. If asked to, grow the trim over the old tombstones, and delete them.
//
// A log that never forgot gets no base and no new packs, unless Merge asks for them.
//
// The batches hold the small files, so step 1 downloads those. A GC therefore first plans from the
// spare snapshot and the batches after it. Any writer could have forged that, so such a plan is
// carried out only if it removes nothing.
package collect

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/bucketdb/internal/lease"
	"github.com/stardustdb/stardust/objectstore"
)

// Repack is bucketdb.Repack.
type Repack int

// The choices of packs to rewrite.
const (
	RepackThin Repack = iota
	RepackAll
	RepackNone
)

// Options are those of bucketdb.GC, without defaults.
type Options struct {
	Grace          time.Duration
	KeepTombstones time.Duration
	Merge          bool
	DryRun         bool
	Workers        int
	Repack         Repack
	Planned        func(Report)
	Final          func(*batchlog.Batch) // is told of each forget that is past the grace period, once for each plan
	Progress       func(written int64)
	Now            func() time.Time
	Random         io.Reader
	PackSize       int64 // in bytes
	// Needed has packs that commits outside the log refer to. Run returns such a pack's error if no batch has ever named it.
	Needed map[bucketformat.Name]error
}

// Report is bucketdb.GCReport.
type Report struct {
	Packs, Bytes       int64
	Young              int64
	Named              int64
	Snapshots, Bundles int64
	Repacked           int64
	Written            int64
	Batches, LogBytes  int64
	Stay               int64
	Spared             int64
	Locked             int64
	Tombstones         int64
}

// errOtherGC says that a plan is out of date.
var errOtherGC = errors.New("another GC came in between")

// errReplay says that a plan from the spare snapshot will not do.
var errReplay = errors.New("the log must be replayed")

// Run collects, and adds what it does to a report.
func Run(ctx context.Context, b *bucket.Bucket, options *Options, report *Report) error {
	attempt := func(maySkip bool) error {
		c := &collection{Options: options, bucket: b, log: b.NewWriter(options.Now, options.Random), report: report, maySkip: maySkip}
		return c.run(ctx)
	}
	var restarts batchlog.Restarts
	for {
		err := b.BesideGC(func() error {
			err := attempt(true)
			if errors.Is(err, errReplay) {
				err = attempt(false)
			}
			return err
		})
		if !errors.Is(err, errOtherGC) {
			return err
		}
		if !restarts.Allow(b.Known()) {
			return restarts.GaveUp(err)
		}
	}
}

// collection is one attempt at a GC.
type collection struct {
	*Options
	bucket *bucket.Bucket
	log    *bucket.Writer
	plan   Report
	report *Report
	time   time.Time // the store's; zero until it is needed
	lease  *lease.Job
	// present is how many machines the last batch has counted, other than a lease.
	present int
	// maySkip lets it skip the batches up to the spare snapshot, and skipped says that it did.
	maySkip, skipped bool

	// state is that after the last batch read, with the chunks of every state from the base on.
	state     *bucket.State
	snapshots []bucket.Snapshot // as listed before the head was read
	expiry
	trim trimming

	named    map[bucketformat.Name]bool  // the packs that stay
	garbage  map[bucketformat.Name]int64 // sizes of the packs to delete
	emptied  map[bucketformat.Name]int64 // and of those to delete once they are rewritten
	steps    []repackStep                // that empty them
	copies   []objectstore.ObjectMeta    // snapshots and bundles to delete
	archived bool                        // a pack could not be read, and that was said

	mu      sync.Mutex // guards report and what follows while objects are removed
	refusal error      // why the store did not delete an object
	deleted bool       // it has deleted one
}

func (c *collection) run(ctx context.Context) error {
	defer func() { c.snapshot.Close() }()
	err := c.makePlan(ctx)
	if c.skipped && (err != nil || c.plan != Report{Named: c.plan.Named, Young: c.plan.Young}) {
		return errReplay
	}
	if err != nil {
		return err
	}
	if c.Planned != nil {
		c.Planned(c.plan)
	}
	if c.DryRun {
		*c.report = c.plan
		return nil
	}
	c.report.Young, c.report.Spared = c.plan.Young, c.plan.Spared
	c.lease = lease.NewJob(c.log, c.take)
	if c.log.Last != nil {
		c.present = c.log.Last.Present()
	}
	// Rule 9: packs are deleted only after the batches that retire them, and that put the others
	// behind the horizon, are in the log.
	steps := []func(context.Context) error{c.commitPlan, c.commitHorizon, c.deletePacks, c.writeSpare, c.sweep, c.deleteCopies, c.deleteTombstones}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return c.explainRefusal()
}

// makePlan reads the log, and works out what goes.
func (c *collection) makePlan(ctx context.Context) (err error) {
	if c.snapshots, err = c.bucket.Snapshots(ctx); err != nil {
		return err
	}
	if c.log.Last, err = c.bucket.Head(ctx); err != nil {
		return err
	}
	if err := c.bucket.CheckEnd(ctx, c.log.Last, c.snapshots); err != nil {
		return err
	}
	c.state = c.bucket.Empty()
	if c.log.Last != nil {
		if err := c.replay(ctx, c.log.Last); err != nil {
			return err
		}
	}
	c.named = make(map[bucketformat.Name]bool)
	maps.Copy(c.named, c.held)
	for name := range c.state.Packs {
		c.named[name] = true
	}
	maps.DeleteFunc(c.named, func(name bucketformat.Name, _ bool) bool { return name.InLog() })
	c.planRepack()
	if err := c.findGarbage(ctx); err != nil {
		return err
	}
	for _, sizes := range []map[bucketformat.Name]int64{c.garbage, c.emptied} {
		for _, size := range sizes {
			c.plan.Packs++
			c.plan.Bytes += size
		}
	}
	c.plan.Named += int64(len(c.named))
	c.planSweep()
	err = c.planTrim(ctx)
	if err != nil {
		return err
	}
	return c.planCopies(ctx)
}

// lastTime is the largest timestamp accepted in a pack name. It is beyond any real
// clock, and ensures that a horizon always leaves room for later names.
const lastTime = 1 << 47

// findGarbage lists the packs, and finds those that no batch names and that are old enough.
func (c *collection) findGarbage(ctx context.Context) error {
	c.garbage = make(map[bucketformat.Name]int64)
	listed, ages := make(map[objectstore.Path]int64), make(map[bucketformat.Name]time.Time)
	for meta, err := range c.bucket.Store.List(ctx, &objectstore.ListOptions{Prefix: bucket.PackPrefix}) {
		if err != nil {
			return err
		}
		listed[meta.Path] = meta.Size
		name, ok := bucket.PackName(meta.Path)
		if _, emptied := c.emptied[name]; !ok || c.named[name] || emptied {
			continue // referenced, or not ours
		}
		if c.Needed[name] != nil && !c.ever[name] && (c.log.Last == nil || bucket.TimeOf(name) > c.log.Last.Horizon) {
			return c.Needed[name]
		}
		if bucket.TimeOf(name) >= lastTime {
			c.plan.Young++
			continue
		}
		c.garbage[name], ages[name] = meta.Size, meta.LastModified
	}
	if err := check.RequirePacks(ctx, c.bucket, c.state.State, listed); err != nil {
		return err
	}
	if len(c.garbage) == 0 || c.Grace < 0 {
		return nil
	}
	now, err := c.now(ctx)
	if err != nil {
		return err
	}
	for name, modified := range ages {
		if now.Sub(modified) < c.Grace {
			delete(c.garbage, name)
			c.plan.Young++
		}
	}
	return nil
}

// commitPlan writes the new packs and the base.
func (c *collection) commitPlan(ctx context.Context) error {
	if c.snapshot != nil {
		err := c.announceTrim(ctx)
		if err != nil {
			return err
		}
		if err := c.bucket.PutSnapshot(ctx, c.snapshot); err != nil {
			return err
		}
		c.report.Written += c.snapshot.Size
	}
	moves := new(bucketformat.Batch)
	for i, step := range c.steps {
		if err := c.repack(ctx, step, moves); err != nil {
			return err
		}
		if i == len(c.steps)-1 || len(moves.Packs) < batchPacks && len(moves.Moves) < batchMoves {
			continue
		}
		if err := c.commit(ctx, moves, false); err != nil {
			return err
		}
		moves = new(bucketformat.Batch)
	}
	if c.snapshot == nil && len(moves.Retired) == 0 {
		return nil
	}
	return c.commit(ctx, moves, true)
}

// commit writes a batch with the packs, moves and retired packs of another, after whatever others
// write meanwhile. The last one has the new base, and a horizon for the garbage.
func (c *collection) commit(ctx context.Context, with *bucketformat.Batch, last bool) error {
	slices.SortFunc(with.Moves, func(a, b bucketformat.Move) int { return cmp.Compare(a.Row, b.Row) })
	slices.SortFunc(with.Retired, bucketformat.Name.Compare)
	for {
		if err := c.lease.Await(ctx); err != nil {
			return err
		}
		b := c.log.Next()
		b.Packs, b.Moves, b.Retired = with.Packs, with.Moves, with.Retired
		if slices.ContainsFunc(b.Packs, func(p bucketformat.PackRef) bool { return bucket.TimeOf(p.Name) <= b.Horizon }) {
			return errOtherGC
		}
		if last {
			b.Horizon = c.horizon()
		}
		if last && c.snapshot != nil {
			b.Base = c.base
		}
		written, err := c.append(ctx, b)
		if written {
			c.report.Repacked += int64(len(b.Retired))
		}
		if written || err != nil {
			return err
		}
	}
}

// commitHorizon makes sure that no later batch references a garbage pack, whatever comes in between.
func (c *collection) commitHorizon(ctx context.Context) error {
	for len(c.garbage) > 0 {
		if c.log.Last != nil && c.horizon() == c.log.Last.Horizon {
			return nil
		}
		if err := c.lease.Await(ctx); err != nil {
			return err
		}
		b := c.log.Next()
		b.Horizon = c.horizon()
		if written, err := c.append(ctx, b); written || err != nil {
			return err
		}
	}
	return nil
}

// horizon returns the one after which no batch can reference a pack that is garbage now.
func (c *collection) horizon() (horizon int64) {
	if c.log.Last != nil {
		horizon = c.log.Last.Horizon
	}
	for name := range c.garbage {
		horizon = max(horizon, bucket.TimeOf(name))
	}
	return horizon
}

// append writes a batch. It returns false if somebody else's came in between.
func (c *collection) append(ctx context.Context, b *bucketformat.Batch) (written bool, err error) {
	b.SetIdle()
	b.SetPresent(c.present)
	err = c.lease.Commit(ctx, b)
	if errors.Is(err, bucket.ErrTaken) {
		return false, nil
	}
	return err == nil, err
}

// take adds a batch that follows the plan to the state.
func (c *collection) take(ctx context.Context, l *batchlog.Batch) error {
	hasNewBase := c.log.Last != nil && l.Base != c.log.Last.Base
	movesChunks := hasNewBase || l.Abandons || len(l.Moves)+len(l.Retired) > 0
	if movesChunks && l.Writer != c.log.ID {
		return errOtherGC
	}
	if l.Lease() == 0 {
		c.present = l.Present()
	}
	for _, p := range l.Packs {
		if !p.Name.InLog() {
			c.named[p.Name] = true
			delete(c.garbage, p.Name)
		}
	}
	return c.state.Take(ctx, l)
}

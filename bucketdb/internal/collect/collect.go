// Package collect frees the space that a database in a bucket no longer needs.
//
// # The problem
//
// Other processes push, pull and collect at the same time. Any of them may stall for a year or be killed, and any
// request may arrive late. There is no lock, and no clock can be trusted. A writer's credentials may be stolen, and
// must not be enough to make a GC destroy the backup at once.
//
// # Invariants
//
//   - The log records what will be deleted before anything is deleted. A GC that stalls after that can only delete
//     objects that no later batch may refer to.
//   - Nothing is freed that a batch within the grace period has removed.
//   - A base is trusted only once its own batch is a tombstone, which only a GC can write.
//   - Nothing is deleted while an object that a clone needs is missing.
//
// # Steps
//
//  1. Replay the log from the trusted base. The last batch that is older than the grace period may become the new
//     base.
//  2. List the packs. Choose which to delete, and which to rewrite. A dry run ends here.
//  3. Write the new packs and the base's snapshot. Commit the moves, the base and the horizon. If another GC has
//     committed meanwhile, restart.
//  4. Delete the packs.
//  5. Write the spare snapshot of the head, and delete the older spare snapshots.
//  6. Turn the batches up to the base into tombstones, the base's own first.
//  7. Delete the snapshots and bundles that the base has made obsolete.
//  8. On request, grow the trim over the old tombstones, and delete them.
//
// Small files are embedded in batches, so step 1 has to download them. A GC therefore first plans from the spare
// snapshot and the batches after it. Any writer could have forged that snapshot, so such a plan is carried out only
// if it removes nothing.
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

// Repack selects which packs a GC rewrites. The values are documented on bucketdb.Repack.
type Repack int

// The choices of packs to rewrite.
const (
	RepackThin Repack = iota
	RepackAll
	RepackNone
)

// Options configures Run. Most fields are documented on bucketdb.GCOptions, but here no defaults are applied.
type Options struct {
	Grace          time.Duration
	KeepTombstones time.Duration
	DryRun         bool
	Workers        int
	Repack         Repack
	OnPlan         func(Report)
	OnFinalForget  func(*batchlog.Batch) // called for each forget that is past the grace period, once per plan
	Progress       func(written int64)
	Now            func() time.Time
	Random         io.Reader
	PackSize       int64 // in bytes
	// NeededPacks holds the packs that a cache's lost commits refer to, each with an error. Run returns that error
	// instead of deleting such a pack, if no batch has ever referred to the pack.
	NeededPacks map[bucketformat.PackName]error
}

// Report counts what a GC did. Its fields are documented on bucketdb.GCReport, and must match that type's.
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

// errConcurrentGC means that another GC has changed the log, so the plan is out of date.
var errConcurrentGC = errors.New("another GC came in between")

// errNeedsFullReplay means that a plan made from the spare snapshot cannot be used, so the log must be replayed
// from the trusted base.
var errNeedsFullReplay = errors.New("the log must be replayed")

// Run garbage-collects bucket b, and adds what it does to report. It restarts if another GC interferes.
func Run(ctx context.Context, b *bucket.Bucket, options *Options, report *Report) error {
	attempt := func(mayStartFromSpare bool) error {
		c := &gcAttempt{Options: options, bucket: b, log: b.NewWriter(options.Now, options.Random), report: report, mayStartFromSpare: mayStartFromSpare}
		return c.run(ctx)
	}
	var restarts batchlog.Restarts
	for {
		err := b.RetryOnGCRace(func() error {
			err := attempt(true)
			if errors.Is(err, errNeedsFullReplay) {
				err = attempt(false)
			}
			return err
		})
		if !errors.Is(err, errConcurrentGC) {
			return err
		}
		if !restarts.Allow(b.HeadHint()) {
			return restarts.GiveUpError(err)
		}
	}
}

// gcAttempt holds the state of one attempt to plan and carry out a GC.
type gcAttempt struct {
	*Options
	bucket   *bucket.Bucket
	log      *bucket.Writer
	plan     Report
	report   *Report
	storeNow time.Time // the store's current time; zero until first needed
	lease    *lease.Job
	// mayStartFromSpare allows the replay to skip the batches up to the spare snapshot. startedFromSpare is true if
	// it did.
	mayStartFromSpare, startedFromSpare bool

	// state is the state after the last batch read. It also retains the forgotten chunks of every state from the
	// base on.
	state     *bucket.State
	snapshots []bucket.Snapshot // listed before the head was read
	basePlan
	trim trimPlan

	referencedPacks  map[bucketformat.PackName]bool  // the packs that are kept
	garbage          map[bucketformat.PackName]int64 // sizes of the unreferenced packs to delete
	repackedPacks    map[bucketformat.PackName]int64 // sizes of the packs to delete once their chunks are moved
	repackSteps      []repackStep                    // each step merges some packs into one new pack
	obsoleteObjects  []objectstore.ObjectMeta        // snapshots and bundles to delete
	reportedArchived bool                            // the warning about unreadable archived packs was already given

	mu            sync.Mutex // guards report and the next two fields while objects are deleted
	deleteRefusal error      // the store's last refusal to delete an object, or nil
	hasDeletedAny bool       // the store has accepted at least one deletion
}

func (c *gcAttempt) run(ctx context.Context) error {
	defer func() { c.snapshot.Close() }()
	err := c.makePlan(ctx)
	if c.startedFromSpare && (err != nil || c.plan != Report{Named: c.plan.Named, Young: c.plan.Young}) {
		return errNeedsFullReplay
	}
	if err != nil {
		return err
	}
	if c.OnPlan != nil {
		c.OnPlan(c.plan)
	}
	if c.DryRun {
		*c.report = c.plan
		return nil
	}
	c.report.Young, c.report.Spared = c.plan.Young, c.plan.Spared
	c.lease = lease.NewJob(c.log, c.applyNewBatch)
	// Rule 9: a pack is deleted only after the log has a batch that retires it, or that moves the horizon past it.
	steps := []func(context.Context) error{c.commitPlan, c.commitHorizon, c.deletePacks, c.writeSpareSnapshot, c.writeTombstones, c.deleteObsoleteObjects, c.deleteTombstones}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return c.reportDeleteRefusal()
}

// makePlan reads the log, and decides which objects to delete, rewrite or turn into tombstones.
func (c *gcAttempt) makePlan(ctx context.Context) (err error) {
	if c.snapshots, err = c.bucket.Snapshots(ctx); err != nil {
		return err
	}
	if c.log.Last, err = c.bucket.Head(ctx); err != nil {
		return err
	}
	if err := c.bucket.CheckEndNotLost(ctx, c.log.Last, c.snapshots); err != nil {
		return err
	}
	c.state = c.bucket.EmptyState()
	if c.log.Last != nil {
		if err := c.replay(ctx, c.log.Last); err != nil {
			return err
		}
	}
	c.referencedPacks = make(map[bucketformat.PackName]bool)
	maps.Copy(c.referencedPacks, c.retainedPacks)
	for name := range c.state.Packs {
		c.referencedPacks[name] = true
	}
	maps.DeleteFunc(c.referencedPacks, func(name bucketformat.PackName, _ bool) bool { return name.IsEmbedded() })
	c.planRepack()
	if err := c.findGarbage(ctx); err != nil {
		return err
	}
	for _, sizes := range []map[bucketformat.PackName]int64{c.garbage, c.repackedPacks} {
		for _, size := range sizes {
			c.plan.Packs++
			c.plan.Bytes += size
		}
	}
	c.plan.Named += int64(len(c.referencedPacks))
	c.planTombstones()
	err = c.planTrim(ctx)
	if err != nil {
		return err
	}
	return c.planObsoleteObjects(ctx)
}

// maxPackTimestamp bounds the timestamps of the packs that a GC deletes. It is beyond any real clock, and ensures
// that later pack names always exist beyond the horizon.
const maxPackTimestamp = 1 << 47

// findGarbage lists the packs, and puts those that are unreferenced and past the grace period into c.garbage. It
// fails if a needed pack is missing.
func (c *gcAttempt) findGarbage(ctx context.Context) error {
	c.garbage = make(map[bucketformat.PackName]int64)
	listed, ages := make(map[objectstore.Path]int64), make(map[bucketformat.PackName]time.Time)
	for meta, err := range c.bucket.Store.List(ctx, &objectstore.ListOptions{Prefix: bucket.PackPrefix}) {
		if err != nil {
			return err
		}
		listed[meta.Path] = meta.Size
		name, ok := bucket.ParsePackPath(meta.Path)
		if _, emptied := c.repackedPacks[name]; !ok || c.referencedPacks[name] || emptied {
			continue // not a pack, or a pack that is kept or rewritten
		}
		if c.NeededPacks[name] != nil && !c.everReferenced[name] && (c.log.Last == nil || bucket.PackTimestamp(name) > c.log.Last.Horizon) {
			return c.NeededPacks[name]
		}
		if bucket.PackTimestamp(name) >= maxPackTimestamp {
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

// commitPlan uploads the new packs and the base's snapshot, and appends the batches that refer to them.
func (c *gcAttempt) commitPlan(ctx context.Context) error {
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
	for i, step := range c.repackSteps {
		if err := c.repack(ctx, step, moves); err != nil {
			return err
		}
		if i == len(c.repackSteps)-1 || len(moves.Packs) < maxPacksPerBatch && len(moves.Moves) < maxMovesPerBatch {
			continue
		}
		if err := c.commit(ctx, moves, false); err != nil {
			return err
		}
		moves = new(bucketformat.Batch)
	}
	if c.snapshot == nil && len(moves.RetiredPacks) == 0 {
		return nil
	}
	return c.commit(ctx, moves, true)
}

// commit appends a batch with the packs, moves and retired packs of with, and retries if other writers append
// first. If last is true, the batch also sets the new base and moves the horizon past the garbage.
func (c *gcAttempt) commit(ctx context.Context, with *bucketformat.Batch, last bool) error {
	slices.SortFunc(with.Moves, func(a, b bucketformat.Move) int { return cmp.Compare(a.Row, b.Row) })
	slices.SortFunc(with.RetiredPacks, bucketformat.PackName.Compare)
	for {
		if err := c.lease.Await(ctx); err != nil {
			return err
		}
		b := c.log.Next()
		b.Packs, b.Moves, b.RetiredPacks = with.Packs, with.Moves, with.RetiredPacks
		if slices.ContainsFunc(b.Packs, func(p bucketformat.PackRef) bool { return bucket.PackTimestamp(p.Name) <= b.Horizon }) {
			return errConcurrentGC
		}
		if last {
			b.Horizon = c.horizon()
		}
		if last && c.snapshot != nil {
			b.Base = c.base
		}
		written, err := c.append(ctx, b)
		if written {
			c.report.Repacked += int64(len(b.RetiredPacks))
		}
		if written || err != nil {
			return err
		}
	}
}

// commitHorizon moves the log's horizon past all garbage packs, unless it is already there, so that no later batch
// can refer to them. It retries if other writers append first.
func (c *gcAttempt) commitHorizon(ctx context.Context) error {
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

// horizon returns the lowest valid horizon that keeps later batches from referring to any pack in c.garbage.
func (c *gcAttempt) horizon() (horizon int64) {
	if c.log.Last != nil {
		horizon = c.log.Last.Horizon
	}
	for name := range c.garbage {
		horizon = max(horizon, bucket.PackTimestamp(name))
	}
	return horizon
}

// append appends batch b to the log. It returns false if another writer took the batch's number.
func (c *gcAttempt) append(ctx context.Context, b *bucketformat.Batch) (written bool, err error) {
	b.SetIdle()
	err = c.lease.Commit(ctx, b)
	if errors.Is(err, bucket.ErrNumberTaken) {
		return false, nil
	}
	return err == nil, err
}

// applyNewBatch applies to the state a batch that was appended after the plan was made, and keeps that batch's
// packs. It returns errConcurrentGC if another process has moved chunks or the base.
func (c *gcAttempt) applyNewBatch(ctx context.Context, l *batchlog.Batch) error {
	hasNewBase := c.log.Last != nil && l.Base != c.log.Last.Base
	movesChunks := hasNewBase || l.AbandonsChunks || len(l.Moves)+len(l.RetiredPacks) > 0
	if movesChunks && l.Writer != c.log.ID {
		return errConcurrentGC
	}
	for _, p := range l.Packs {
		if !p.Name.IsEmbedded() {
			c.referencedPacks[p.Name] = true
			delete(c.garbage, p.Name)
		}
	}
	return c.state.ApplyBatch(ctx, l)
}

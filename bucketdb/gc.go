package bucketdb

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/objectstore"
)

// GCOptions are the options of [GC]. A nil pointer means the zero value.
type GCOptions struct {
	// Grace is how old a forget must be, by the store's clock, before its space is freed, and an
	// unreferenced pack before it is deleted. Until then a forget can be undone, and a slow push
	// need not send its packs again; any value is safe. Zero means a day; a negative value means
	// no grace period.
	Grace time.Duration
	// DryRun reports what would be deleted without writing or deleting anything. Ages
	// are then measured with Now.
	DryRun bool
	// Workers is how many objects are read, overwritten or deleted at a time; zero means 8.
	Workers int
	// Planned is called with what a dry run would report, before anything is changed. It is called
	// again if another GC comes in between.
	Planned func(GCReport)
	// Progress is called with the bytes written so far, one call at a time.
	Progress func(written int64)
	// Problem is as in PullOptions.
	Problem func(error)
	// Now is the clock for the informational timestamp of a batch. Nil means time.Now.
	Now func() time.Time

	sizes    []int64 // of bundles, for tests
	packSize int
	random   io.Reader
}

func (o *GCOptions) normalize() GCOptions {
	var n GCOptions
	if o != nil {
		n = *o
	}
	push := (&PushOptions{Now: n.Now, random: n.random}).normalize()
	n.Now, n.random = push.Now, push.random
	if n.Grace == 0 {
		n.Grace = 24 * time.Hour
	}
	if n.Workers <= 0 {
		n.Workers = 8
	}
	return n
}

// GCReport says what a [GC] did, or with DryRun would do.
type GCReport struct {
	// Packs is how many packs were deleted, and Bytes is their total size. They include those that
	// were rewritten.
	Packs, Bytes int64
	// Young counts unreferenced packs that are too recent to delete: a push in progress
	// may need them.
	Young int64
	// Named counts the packs that the log references, which are kept.
	Named int64
	// Snapshots and Bundles are how many old ones were deleted.
	Snapshots, Bundles int64
	// Repacked counts the thin and tiny packs whose chunks were moved to new ones.
	Repacked int64
	// Written is the bytes of the new packs and of the new base's snapshot.
	Written int64
	// Batches is how many became tombstones. LogBytes is what that freed, together with the
	// snapshots and bundles.
	Batches, LogBytes int64
	// Stay counts the batches that could not be overwritten for lack of permission.
	Stay int64
	// Spared counts the forgets that are too recent to free.
	Spared int64
}

// GC frees the space of what the database in a store has forgotten, and of pushes that were
// interrupted or came too late. It deletes the packs that nothing needs. Once something has been
// forgotten, it also rewrites thin and tiny packs, has a snapshot stand for the old part of the
// log, and replaces those batches with tombstones. After a purge it leaves no byte of what is gone.
//
// It may run alongside pushes, pulls and other GCs, on any machine with any clock, and be
// interrupted: the log says what is about to go before anything does. It holds the database's rows
// in memory, about 1.5 kB for each version of a file, and about 550 MB more to repack. It needs
// permission to read, list, create and delete, and to overwrite under log/.
//
// It returns ErrNoDatabase; ErrDamaged if the log is damaged, since the referenced
// packs are then unknown; and ErrUnknown if a response was lost. It never deletes what a
// revision that is kept needs.
//
// The report is never nil.
func GC(ctx context.Context, store objectstore.Store, options *GCOptions) (*GCReport, error) {
	report, o := new(GCReport), options.normalize()
	b, err := open(ctx, store)
	if err == nil && !o.DryRun {
		err = b.recreate(ctx) // the log is only reliable if the store honors create-only writes
	}
	if err != nil {
		return report, advise(err, gcRights)
	}
	b.set(o.sizes, o.Problem)
	for err = errOtherGC; errors.Is(err, errOtherGC); {
		err = b.besideGC(ctx, func() error { return newCollection(b, &o, report).run(ctx) })
	}
	return report, advise(err, gcRights)
}

// errOtherGC says that a plan is out of date.
var errOtherGC = errors.New("another GC came in between")

// collection is one attempt at a GC.
type collection struct {
	options *GCOptions
	push    PushOptions // for its batches and packs
	writer  batch.Nonce
	bucket  *bucket
	plan    GCReport
	report  *GCReport
	time    time.Time // the store's; zero until it is needed

	last    *batchlog.Batch // that was read
	named   map[batch.Name]bool
	garbage map[batch.Name]int64     // sizes of the packs to delete
	emptied map[batch.Name]int64     // and of those to delete once they are rewritten
	copies  []objectstore.ObjectMeta // snapshots and bundles to delete
	expiry  *expiry                  // nil unless the log is of format 3
}

func newCollection(b *bucket, o *GCOptions, report *GCReport) *collection {
	c := &collection{options: o, bucket: b, report: report, named: make(map[batch.Name]bool)}
	c.push = (&PushOptions{Now: o.Now, random: o.random, packSize: o.packSize}).normalize()
	_, _ = io.ReadFull(o.random, c.writer[:]) // it never fails
	return c
}

// lastTime is the largest timestamp accepted in a pack name. It is beyond any real
// clock, and ensures that a horizon always leaves room for later names.
const lastTime = 1 << 47

func (c *collection) run(ctx context.Context) (err error) {
	if err := c.makePlan(ctx); err != nil {
		return err
	}
	if c.options.Planned != nil {
		c.options.Planned(c.plan)
	}
	if c.options.DryRun {
		*c.report = c.plan
		return nil
	}
	c.report.Young, c.report.Spared = c.plan.Young, c.plan.Spared
	if c.expiry != nil {
		if err := c.expire(ctx); err != nil {
			return err
		}
	}
	if err := c.forbid(ctx); err != nil {
		return err
	}
	c.report.Named = int64(len(c.named))
	if err = c.remove(ctx); err == nil {
		err = c.sweep(ctx)
	}
	if err == nil {
		err = c.removeCopies(ctx)
	}
	return err
}

// makePlan reads the log, and works out what goes.
func (c *collection) makePlan(ctx context.Context) error {
	snapshots, err := c.bucket.listSnapshots(ctx)
	if err != nil {
		return err
	}
	head, err := c.bucket.head(ctx)
	if err == nil {
		err = checkEnd(head, snapshots)
	}
	switch {
	case err != nil || head == nil:
	case head.Expiring:
		err = c.planExpiry(ctx, head)
	default:
		err = c.readUpTo(ctx, head)
	}
	if err == nil {
		err = c.find(ctx)
	}
	if err != nil {
		return err
	}
	for _, sizes := range []map[batch.Name]int64{c.garbage, c.emptied} {
		for _, size := range sizes {
			c.plan.Packs++
			c.plan.Bytes += size
		}
	}
	c.plan.Named += int64(len(c.named))
	return c.planCopies(ctx, snapshots)
}

// checkEnd refuses a log that is known to have lost its end: the packs of the lost batches would
// pass for garbage.
func checkEnd(head *batchlog.Batch, snapshots []objectstore.ObjectMeta) error {
	for _, meta := range snapshots {
		n, _ := snapshotNumber(meta.Path)
		if meta.Path != snapshotPath(n) {
			n-- // it is written before its batch
		}
		if n > 0 && (head == nil || head.Number < n) {
			return damage.Errorf("the log ends before %q (delete that snapshot to give up the lost batches)", meta.Path)
		}
	}
	return nil
}

// forbid makes sure that no later batch references a garbage pack, whatever comes in
// between.
func (c *collection) forbid(ctx context.Context) error {
	for len(c.garbage) > 0 {
		b := c.bucket.next(c.last, &c.push, c.writer)
		if c.horizon() == b.Horizon {
			return nil
		}
		b.Horizon = c.horizon()
		if written, err := c.write(ctx, b); written || err != nil {
			return err
		}
		if err := c.read(ctx); err != nil {
			return err
		}
	}
	return nil
}

// read records the packs referenced by the part of the log not yet read.
func (c *collection) read(ctx context.Context) error {
	head, err := c.bucket.head(ctx)
	if err != nil || head == nil {
		return err
	}
	return c.readUpTo(ctx, head)
}

func (c *collection) readUpTo(ctx context.Context, head *batchlog.Batch) error {
	log := logState{bucket: c.bucket, last: c.last}
	return log.each(ctx, head, func(l *batchlog.Batch) error {
		if c.expiry != nil && (l.Base != c.last.Base || l.Abandons || len(l.Moves)+len(l.Retired) > 0) {
			return errOtherGC
		}
		c.last = l
		for _, p := range l.Packs {
			if !p.Name.InLog() {
				c.named[p.Name] = true
				delete(c.garbage, p.Name)
			}
		}
		return nil
	})
}

// find lists the packs that no batch names and that are old enough.
func (c *collection) find(ctx context.Context) error {
	c.garbage, c.emptied = make(map[batch.Name]int64), make(map[batch.Name]int64)
	for _, step := range c.expiry.repacks() {
		for _, p := range step.sources {
			if !p.Name.InLog() {
				c.emptied[p.Name] = p.Size
				delete(c.named, p.Name)
			}
		}
	}
	ages := make(map[batch.Name]time.Time)
	for meta, err := range c.bucket.store.List(ctx, &objectstore.ListOptions{Prefix: packPrefix}) {
		if err != nil {
			return err
		}
		name, ok := packName(meta.Path)
		if _, emptied := c.emptied[name]; !ok || c.named[name] || emptied {
			continue // referenced, or not ours
		}
		if timeOf(name) >= lastTime {
			c.plan.Young++
			continue
		}
		c.garbage[name], ages[name] = meta.Size, meta.LastModified
	}
	if len(c.garbage) == 0 || c.options.Grace < 0 {
		return nil
	}
	now, err := c.now(ctx)
	if err != nil {
		return err
	}
	for name, modified := range ages {
		if now.Sub(modified) < c.options.Grace {
			delete(c.garbage, name)
			c.plan.Young++
		}
	}
	return nil
}

// now returns the time that ages are measured by.
func (c *collection) now(ctx context.Context) (_ time.Time, err error) {
	if c.options.DryRun {
		return c.options.Now(), nil
	}
	if c.time.IsZero() {
		c.time, err = c.storeTime(ctx)
	}
	return c.time, err
}

// storeTime returns the store's time by creating a probe object. It also removes
// day-old leftover probes, including those of first pushes.
func (c *collection) storeTime(ctx context.Context) (now time.Time, err error) {
	store := c.bucket.store
	var id [16]byte
	_, _ = io.ReadFull(c.options.random, id[:]) // it never fails
	path := objectstore.Path(probePrefix + hex.EncodeToString(id[:]))
	_, err = store.Put(ctx, path, objectstore.Bytes(nil), &objectstore.PutOptions{Mode: objectstore.Create})
	if err != nil && !errors.Is(err, objectstore.ErrAlreadyExists) { // which a repeated request may meet
		return now, err
	}
	meta, err := objectstore.Head(ctx, store, path)
	if gone := c.delete(context.WithoutCancel(ctx), path); err == nil {
		err = gone
	}
	if err != nil {
		return now, err
	}
	for old, err := range store.List(ctx, &objectstore.ListOptions{Prefix: probePrefix}) {
		if err == nil && meta.LastModified.Sub(old.LastModified) > 24*time.Hour {
			err = c.delete(ctx, old.Path)
		}
		if err != nil {
			return now, err
		}
	}
	return meta.LastModified, nil
}

func (c *collection) delete(ctx context.Context, path objectstore.Path) error {
	err := c.bucket.store.Delete(ctx, path)
	if errors.Is(err, objectstore.ErrNotFound) {
		err = nil
	}
	return err
}

// horizon returns the one after which no batch can reference a pack that is garbage now.
func (c *collection) horizon() (horizon int64) {
	if c.last != nil {
		horizon = c.last.Horizon
	}
	for name := range c.garbage {
		horizon = max(horizon, timeOf(name))
	}
	return horizon
}

// write appends a batch. It returns false when somebody else's came in between.
func (c *collection) write(ctx context.Context, b *batch.Batch) (written bool, err error) {
	data := b.Encode()
	if written, err = c.bucket.log.Append(ctx, b.Number, data, c.bucket.again); written {
		c.last = batchlog.NewBatch(b, data)
	}
	return written, err
}

// remove deletes the garbage packs, oldest first.
func (c *collection) remove(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.options.Workers)
	maps.Copy(c.garbage, c.emptied)
	gone := make(chan int64, len(c.garbage))
	for _, name := range slices.SortedFunc(maps.Keys(c.garbage), batch.Name.Compare) {
		size := c.garbage[name]
		group.Go(func() error {
			if err := c.delete(ctx, packPath(name)); err != nil {
				return fmt.Errorf("delete unreferenced objects: %w", err)
			}
			gone <- size
			return nil
		})
	}
	err := group.Wait()
	close(gone)
	for size := range gone {
		c.report.Packs++
		c.report.Bytes += size
	}
	return err
}

// packName returns the name of the pack at a path.
func packName(p objectstore.Path) (name batch.Name, ok bool) {
	text, found := strings.CutPrefix(string(p), packPrefix)
	id, err := ulid.ParseStrict(text)
	name = batch.Name(id)
	return name, found && err == nil && packPath(name) == p
}

// timeOf returns the time that is in a name, in milliseconds. Only the horizon depends
// on it.
func timeOf(name batch.Name) int64 { return int64(ulid.ULID(name).Time()) }

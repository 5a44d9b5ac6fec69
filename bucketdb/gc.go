package bucketdb

import (
	"bytes"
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
	// Grace is how old a pack must be, by the store's clock, before it is deleted. It
	// only saves slow pushes from sending packs again: any value is safe. Zero means a
	// day; a negative value means no grace period.
	Grace time.Duration
	// DryRun reports what would be deleted without writing or deleting anything. Ages
	// are then measured with Now.
	DryRun bool
	// Workers is how many packs are deleted at a time; zero means 8.
	Workers int
	// Problem is as in PullOptions.
	Problem func(error)
	// Now is the clock for the informational timestamp of a batch. Nil means time.Now.
	Now func() time.Time

	sizes  []int64 // of bundles, for tests
	random io.Reader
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
	// Packs is how many packs were deleted, and Bytes is their total size.
	Packs, Bytes int64
	// Young counts unreferenced packs that are too recent to delete: a push in progress
	// may need them.
	Young int64
	// Named counts the packs that the log references, which are kept.
	Named int64
	// Snapshots is how many old snapshots were deleted. The newest three stay.
	Snapshots int64
}

// GC deletes the packs that no batch references from the database in a store: leftovers
// of pushes that were interrupted or came too late. It may run alongside pushes, pulls
// and other GCs, on any machine with any clock, and be interrupted: before it deletes
// anything, it writes a batch with a horizon. From then on no batch may reference a
// pack whose name is not after the horizon, so a push that has sent such packs, however
// slow it is, sends them again under new names. GC keeps the newest three snapshots,
// which only save time. It needs permission to read, list and create, and to delete
// under packs/ and snapshots/ as well as an object of its own under the prefix.
//
// It returns ErrNoDatabase; ErrDamaged if the log is damaged, since the referenced
// packs are then unknown; and ErrUnknown if a response was lost. It never deletes a
// referenced pack.
//
// The report is never nil.
func GC(ctx context.Context, store objectstore.Store, options *GCOptions) (*GCReport, error) {
	c := &collection{options: options.normalize(), report: new(GCReport), named: make(map[batch.Name]bool)}
	return c.report, advise(c.run(ctx, store), gcRights)
}

// collection is one GC under way.
type collection struct {
	options GCOptions
	report  *GCReport
	bucket  *bucket

	log     puller // its last batch is the last that was read
	named   map[batch.Name]bool
	garbage map[batch.Name]int64 // sizes of the packs to delete
}

// lastTime is the largest timestamp accepted in a pack name. It is beyond any real
// clock, and ensures that a horizon always leaves room for later names.
const lastTime = 1 << 47

func (c *collection) run(ctx context.Context, store objectstore.Store) (err error) {
	if c.bucket, err = open(ctx, store); err != nil {
		return err
	}
	c.bucket.set(c.options.sizes, c.options.Problem)
	c.log.bucket = c.bucket
	if !c.options.DryRun {
		// The horizon is only reliable if the store honors create-only writes.
		if err := c.bucket.recreate(ctx); err != nil {
			return err
		}
	}
	if err := c.readWhole(ctx); err != nil {
		return err
	}
	if err := c.find(ctx); err != nil {
		return err
	}
	if c.options.DryRun {
		for _, size := range c.garbage {
			c.report.Packs++
			c.report.Bytes += size
		}
	} else {
		if err := c.forbid(ctx); err != nil {
			return err
		}
		err = c.remove(ctx)
	}
	c.report.Named = int64(len(c.named))
	if err == nil {
		err = c.snapshots(ctx)
	}
	return err
}

// keptSnapshots is how many stay: the newest, and others in case it is damaged
// or an earlier revision is asked for.
const keptSnapshots = 3

// snapshots deletes old snapshots.
func (c *collection) snapshots(ctx context.Context) error {
	numbers, err := c.bucket.snapshots(ctx)
	if err != nil {
		return err
	}
	for _, n := range numbers[min(keptSnapshots, len(numbers)):] {
		if !c.options.DryRun {
			if err := c.delete(ctx, snapshotPath(n)); err != nil {
				return fmt.Errorf("delete an old snapshot: %w", err)
			}
		}
		c.report.Snapshots++
	}
	return nil
}

// forbid makes sure that no later batch references a garbage pack, whatever comes in
// between.
func (c *collection) forbid(ctx context.Context) error {
	for len(c.garbage) > 0 {
		if written, err := c.writeHorizon(ctx); written || err != nil {
			return err
		}
		if err := c.read(ctx); err != nil {
			return err
		}
	}
	return nil
}

// readWhole reads the log, and refuses one that is known to have lost its end: the packs of
// the lost batches would pass for garbage.
func (c *collection) readWhole(ctx context.Context) error {
	snapshots, err := c.bucket.snapshots(ctx)
	if err == nil {
		err = c.read(ctx)
	}
	if err == nil && len(snapshots) > 0 && (c.log.last == nil || c.log.last.Number < snapshots[0]) {
		return damage.Errorf("the log ends before %q (delete that snapshot to give up the lost batches)", snapshotPath(snapshots[0]))
	}
	return err
}

// read records the packs referenced by the part of the log not yet read.
func (c *collection) read(ctx context.Context) error {
	head, err := c.bucket.log.Head(ctx)
	if err != nil || head == nil {
		return err
	}
	next := int64(1)
	if c.log.last != nil {
		next = c.log.last.Number + 1
	}
	for l, err := range c.bucket.log.Range(ctx, next, head.Number) {
		if err != nil {
			return err
		}
		if err := c.log.follows(l); err != nil {
			return err
		}
		c.log.last = l
		for _, p := range l.Packs {
			if !p.Name.InLog() {
				c.named[p.Name] = true
				delete(c.garbage, p.Name)
			}
		}
	}
	return nil
}

// find lists the packs that no batch names and that are old enough.
func (c *collection) find(ctx context.Context) error {
	c.garbage = make(map[batch.Name]int64)
	ages := make(map[batch.Name]time.Time)
	for meta, err := range c.bucket.store.List(ctx, &objectstore.ListOptions{Prefix: packPrefix}) {
		if err != nil {
			return err
		}
		name, ok := packName(meta.Path)
		if !ok || c.named[name] {
			continue // referenced, or not ours
		}
		if timeOf(name) >= lastTime {
			c.report.Young++
			continue
		}
		c.garbage[name], ages[name] = meta.Size, meta.LastModified
	}
	if len(c.garbage) == 0 || c.options.Grace < 0 {
		return nil
	}
	now := c.options.Now()
	if !c.options.DryRun {
		var err error
		if now, err = c.storeTime(ctx); err != nil {
			return err
		}
	}
	for name, modified := range ages {
		if now.Sub(modified) < c.options.Grace {
			delete(c.garbage, name)
			c.report.Young++
		}
	}
	return nil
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

// writeHorizon makes sure that no later batch references a pack that is garbage now. It
// returns false when somebody else's batch came in between.
func (c *collection) writeHorizon(ctx context.Context) (written bool, err error) {
	b := &batch.Batch{Identity: c.bucket.identity, Number: 1, Time: c.options.Now().UTC().Truncate(time.Millisecond)}
	if l := c.log.last; l != nil {
		b.Number, b.Previous, b.Before, b.After, b.Tip, b.Horizon = l.Number+1, l.Sum, l.After, l.After, l.Tip, l.Horizon
	}
	reached := true
	for name := range c.garbage {
		if t := timeOf(name); t > b.Horizon {
			b.Horizon, reached = t, false
		}
	}
	if reached {
		return true, nil
	}
	for _, id := range [][]byte{b.Writer[:], b.Nonce[:]} {
		_, _ = io.ReadFull(c.options.random, id) // it never fails
	}
	data := b.Encode()
	if written, err = c.bucket.log.Append(ctx, b.Number, data, c.bucket.again); written {
		c.log.last = batchlog.NewBatch(b, data)
	}
	return written, err
}

// remove deletes the garbage packs, oldest first.
func (c *collection) remove(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.options.Workers)
	gone := make(chan int64, len(c.garbage))
	for _, name := range slices.SortedFunc(maps.Keys(c.garbage), func(a, b batch.Name) int { return bytes.Compare(a[:], b[:]) }) {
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

package bucketdb

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/collect"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/objectstore"
)

// Repack says which packs a [GC] rewrites without their waste, the chunks that nothing needs.
type Repack int

const (
	// RepackThin rewrites packs once 15 % of all their bytes are waste, and merges tiny ones. After
	// a purge it is RepackAll.
	RepackThin = Repack(collect.RepackThin)
	// RepackAll rewrites every pack with any waste, so that no byte of what was forgotten stays.
	RepackAll = Repack(collect.RepackAll)
	// RepackNone reads no pack, and deletes only those that are all waste. It suits storage classes
	// that charge for reading or for deleting early. Purged content may stay.
	RepackNone = Repack(collect.RepackNone)
)

// GCOptions are the options of [GC]. A nil pointer means the zero value.
type GCOptions struct {
	// Grace is how old a forget must be, by the store's clock, before its space is freed, and an
	// unreferenced pack before it is deleted. Until then a forget can be undone, and a slow push
	// need not send its packs again; any value is safe. Zero means a day; a negative value means
	// no grace period.
	Grace time.Duration
	// KeepTombstones is how long a tombstone stays, by the store's clock. Zero means for good, and a
	// negative value no time. Those of the batches before the first GC that sets it always stay.
	//
	// Set it only if no release up to 39de5140 uses the bucket: one that has stalled for that long
	// could take a lost commit for stored. A replica that has been away for that long may count as
	// diverged. The store must support objectstore.Update.
	KeepTombstones time.Duration
	// Merge has GC merge tiny packs and shorten the log also if nothing was ever forgotten. Releases
	// up to 0.2 cannot read the bucket afterwards, as after a forget.
	Merge bool
	// DryRun reports what would be deleted without writing or deleting anything. Ages
	// are then measured with Now.
	DryRun bool
	// Repack says which packs are rewritten; zero is RepackThin.
	Repack Repack
	// Workers is how many objects are read, overwritten or deleted at a time; zero means 8.
	Workers int
	// Planned is called with what a dry run would report, before anything is changed. It is called
	// again if another GC comes in between.
	Planned func(GCReport)
	// Final is called before Planned, once with each forget that cannot be undone after this GC.
	Final func(Forget)
	// Progress is called with the bytes written so far, one call at a time.
	Progress func(written int64)
	// Problem is as in PullOptions.
	Problem func(error)
	// Now is the clock for the informational timestamp of a batch. Nil means time.Now.
	Now func() time.Time
	// Cache, if not nil, is asked for commits that the bucket has lost. GC then returns ErrLostCommits if the
	// bucket has packs of theirs, which would pass for garbage, or if it has had no commit since.
	Cache *Cache

	sizes    []int64 // of bundles, for tests
	packSize int
	random   io.Reader
}

func (o *GCOptions) normalize() *collect.Options {
	push := (&PushOptions{Now: o.Now, random: o.random, packSize: o.packSize}).normalize()
	n := &collect.Options{
		Grace: cmp.Or(o.Grace, 24*time.Hour), DryRun: o.DryRun, Workers: cmp.Or(max(0, o.Workers), 8), Repack: collect.Repack(o.Repack),
		KeepTombstones: o.KeepTombstones, Merge: o.Merge, Progress: o.Progress, Now: push.Now, Random: push.random, PackSize: int64(push.packSize),
	}
	if o.Planned != nil {
		n.Planned = func(plan collect.Report) { o.Planned(GCReport(plan)) }
	}
	told := int64(0) // the last batch; a second plan meets the same ones again
	n.Final = func(l *batchlog.Batch) {
		if o.Final != nil && l.Number > told {
			told = l.Number
			o.Final(newForget(l))
		}
	}
	return n
}

// GCReport says what a [GC] did, or with DryRun would do. It leaves out the spare snapshot, which
// only takes the place of the last one.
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
	// snapshots, bundles and old tombstones.
	Batches, LogBytes int64
	// Stay counts the batches that could not be overwritten for lack of permission.
	Stay int64
	// Spared counts the forgets that are too recent to free.
	Spared int64
	// Locked counts the objects that the store refused to delete, as under a retention rule.
	Locked int64
	// Tombstones is how many old ones were deleted; see GCOptions.KeepTombstones.
	Tombstones int64
}

// GC frees the space of what the database in a store has forgotten, and of pushes that were
// interrupted or came too late. It deletes the packs that nothing needs. Once something has been
// forgotten, or with Merge, it also rewrites thin and tiny packs, has a snapshot stand for the old part of the
// log, and replaces those batches with tombstones. After a purge it leaves no byte of what is gone.
//
// It then writes a spare snapshot, so that [Salvage] loses no name whichever one object is lost.
//
// It may run alongside pushes, pulls and other GCs, on any machine with any clock, and be
// interrupted: the log says what is about to go before anything does. It needs about 250 bytes of
// memory for each chunk, beside 80 MB, and keeps the other rows in an encrypted temporary
// file. It needs permission to read, list, create and delete, and to overwrite under log/. What a
// retention rule or an archive class keeps from it stays, and is told to Problem.
//
// It returns ErrNoDatabase; ErrDamaged, before it deletes anything, if the log is damaged or a pack
// that a clone needs is missing; and ErrUnknown if a response was lost. It never deletes what a
// revision that is kept needs.
//
// The report is never nil.
func GC(ctx context.Context, store objectstore.Store, options *GCOptions) (*GCReport, error) {
	report := new(GCReport)
	return report, advise(runGC(ctx, store, cmp.Or(options, new(GCOptions)), report), gcRights)
}

func runGC(ctx context.Context, store objectstore.Store, o *GCOptions, report *GCReport) error {
	if o.Repack < RepackThin || o.Repack > RepackNone {
		return &stardust.Error{Status: stardust.StatusInvalidArgument, Op: "gc", Message: fmt.Sprintf("there is no Repack %d", o.Repack)}
	}
	b, err := bucket.Open(ctx, store)
	if err != nil {
		return err
	}
	b.Configure(o.sizes, o.Problem)
	options := o.normalize()
	options.Needed, err = packsOfLost(ctx, store, o.Cache)
	if err != nil {
		return err
	}
	if !o.DryRun {
		// The log is only reliable if the store honors create-only writes.
		if err := b.CheckCreateOnly(ctx); err != nil {
			return err
		}
		if encrypted, ok := store.(*EncryptedStore); ok {
			encrypted.ensureSpareKeys(ctx, b.Tell)
		}
	}
	return collect.Run(ctx, b, options, (*collect.Report)(report))
}

// packsOfLost returns the packs that replicas with lost commits read from, each with the error to refuse with.
// Where a bucket has none of them, and commits of its own, it is likely another copy, and GC harms nothing.
func packsOfLost(ctx context.Context, store objectstore.Store, cache *Cache) (map[bucketformat.Name]error, error) {
	lost, err := cache.lost(ctx, store)
	if err != nil {
		return nil, err
	}
	packs := make(map[bucketformat.Name]error)
	for _, replica := range lost {
		refusal := replica.lostError()
		if replica.ahead {
			return nil, refusal
		}
		err := withContent(ctx, store, replicaIn(replica.dir), func(db *stardust.DB) error {
			return lazy.EachPack(ctx, db.Replica(), func(name bucketformat.Name) { packs[name] = refusal })
		})
		if err != nil {
			return nil, err
		}
	}
	return packs, nil
}

// Package check finds out which objects of a database in a bucket are lost or damaged, and what can still be read.
//
// # The problem
//
// A clone stops at the first damaged object. The bucket's owner needs to know all damaged objects and the files
// that they affect, and a repair or a salvage needs the best state that can still be read. Meanwhile others may
// push, and a GC may legitimately remove objects.
//
// # Invariants
//
//   - Nothing is written.
//   - Damage never ends a check. Any other error does.
//   - An object that a GC has removed since the check began is not damage. The check then restarts.
//
// # Steps
//
// [Run] does this:
//
//  1. It finds the database's identity: in the genesis object, in that object's spare copy, or in the log.
//  2. It lists the snapshots and the log, and takes the base from the last readable batch.
//  3. It applies the readable batches after the base. If rows are lost on the way, it continues from each valid
//     snapshot once it reaches that snapshot's batch.
//  4. It looks for every pack of the resulting state, and on request verifies every chunk against its digest.
//  5. It verifies the redundant copies: bundles and spare snapshots.
//
// [Audit] is the quick check that every push runs. It stops at the first damage.
package check

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// maxProblems is the most problems that Result.Problems retains.
const maxProblems = 1000

// Options configures Run. The fields other than CheckKeys are documented on bucketdb.CheckOptions.
type Options struct {
	Read     bool
	Workers  int
	Problem  func(error)
	Progress func(Counts)
	// CheckKeys, if not nil, returns the problems with the key slots of an encrypted database.
	CheckKeys func(ctx context.Context) (problems []error, err error)
}

// Counts holds the totals of a check. The fields are documented on bucketdb.CheckReport, where StoredBytes is
// Stored and UnreferencedPacks is Unnamed.
type Counts struct {
	Batches, Packs, Chunks, Payloads, Transactions int64
	StoredBytes, Bytes                             int64
	UnreferencedPacks, Bundles, Snapshots          int64
	Revision, Damaged                              int64
}

// Result is what a check found.
type Result struct {
	Counts
	Problems  []error
	LostFiles []LostFile

	// Bucket is nil if the database's identity is lost. All later fields of Result are then empty.
	Bucket *bucket.Bucket
	// BadGenesis lists the copies of the genesis object that are missing or wrong.
	BadGenesis []objectstore.Path
	// Head is the last batch that can be read, or nil. LastNumber is the largest batch number in the log's listing.
	Head       *batchlog.Batch
	LastNumber int64
	// BrokenBatches lists the numbers of the batches and tombstones that cannot be read.
	BrokenBatches []int64
	// HasBadTrim is true if the trim object cannot be read, or the log ends inside the trim. The check then ignored
	// the trim.
	HasBadTrim bool
	// BadSpareSnapshots lists the spare snapshots that are damaged, or that lie beyond the log's last batch.
	// LostEnd is the position of the newest readable one beyond that batch, which the log must once have reached.
	BadSpareSnapshots []bucket.Snapshot
	LostEnd           replica.Position
	// Images lists the images, which Run does not look at.
	Images []bucket.Snapshot

	// State is the most complete state that could be read. IsLogIntact is true if the base and the batches alone
	// lead to State. LacksRows is true if State lacks the rows of some batch or snapshot.
	State                  *bucket.State
	IsLogIntact, LacksRows bool
	// IsGapless is true if State has all rows up to its own position, though later rows may be lost.
	IsGapless bool
	// LostChunks holds the row ids of State's unreadable chunks. DamagedPacks holds the packs that are missing or
	// have wrong bytes.
	LostChunks   map[int64]bool
	DamagedPacks map[bucketformat.PackName]bool
	// PacksFromBundles holds the embedded packs of lost batches that were recovered from bundles, by batch number.
	PacksFromBundles map[int64][]byte
}

// checker holds the state of one attempt of Run.
type checker struct {
	*Result
	options Options

	logSizes         map[int64]int64                 // listed size of each log object, by batch number
	spareSnapshots   []bucket.Snapshot               // ascending by batch number
	regularSnapshots []bucket.Snapshot               // the snapshots that batches may refer to
	batchOfPack      map[bucketformat.PackName]int64 // number of the batch that introduced each pack
	batchDigests     map[int64]digest.Digest         // digest of each batch's whole object, to verify bundles against

	mu sync.Mutex // guards Result while packs are read

	// noGCUpTo is a batch number beyond LastNumber. No batch between the two was written by a GC.
	noGCUpTo atomic.Int64
}

// errConcurrentGC means that a GC has changed the bucket since the check began, so the check must restart.
var errConcurrentGC = errors.New("a GC came in between")

// Run checks the database in a store. Damage is reported in the result; the error is only for a failure of the
// check itself. The result is never nil.
func Run(ctx context.Context, store objectstore.Store, options Options) (*Result, error) {
	if options.Workers <= 0 {
		options.Workers = min(runtime.GOMAXPROCS(0), maxWorkers)
	}
	var restarts batchlog.Restarts
	for {
		c := &checker{
			Result:  &Result{LostChunks: make(map[int64]bool), DamagedPacks: make(map[bucketformat.PackName]bool), PacksFromBundles: make(map[int64][]byte)},
			options: options, batchOfPack: make(map[bucketformat.PackName]int64), batchDigests: make(map[int64]digest.Digest),
		}
		if err := c.run(ctx, store); !errors.Is(err, errConcurrentGC) {
			return c.Result, err
		}
		if !restarts.Allow(c.LastNumber) {
			return c.Result, restarts.GiveUpError(errConcurrentGC)
		}
	}
}

func (c *checker) run(ctx context.Context, store objectstore.Store) (err error) {
	if err := c.open(ctx, store); err != nil || c.Bucket == nil {
		return err
	}
	steps := []func(context.Context) error{c.checkKeys, c.listSnapshots, c.readTrim, c.findHead, c.checkTombstones, c.applyBatches, c.checkPacks, c.checkBundles, c.verifySpareSnapshots}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if c.Damaged > 0 {
		c.LostFiles, err = c.lostFiles(ctx)
	}
	return err
}

// recordDamage adds a damage error to the result and returns nil. It returns any other error unchanged, which ends
// the check.
func (c *checker) recordDamage(err error) error {
	if !errors.Is(err, damage.Err) {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Damaged++
	if len(c.Problems) < maxProblems {
		c.Problems = append(c.Problems, err)
	}
	if c.options.Problem != nil {
		c.options.Problem(err)
	}
	return nil
}

// recordDamageUnlessGC is like recordDamage, for an object that a GC may have removed. If a GC has moved chunks or
// the base since the check began, it returns errConcurrentGC instead.
func (c *checker) recordDamageUnlessGC(ctx context.Context, err error) error {
	err = c.Bucket.AsDamage(err)
	if !errors.Is(err, damage.Err) || c.Head == nil {
		return c.recordDamage(err)
	}
	from := max(c.LastNumber, c.noGCUpTo.Load())
	if _, other := c.Bucket.Log.GetRequired(ctx, from+1); other != nil {
		return c.recordDamage(err)
	}
	head, other := c.Bucket.Log.HeadFrom(ctx, from)
	if other != nil {
		return c.recordDamage(err)
	}
	for l, other := range c.Bucket.Log.Scan(ctx, from+1, head.Number) {
		movesChunks := other == nil && (l.Base != c.Head.Base || len(l.Moves) > 0)
		if movesChunks || batchlog.IsExpired(other) {
			return errConcurrentGC
		}
	}
	c.noGCUpTo.Store(head.Number)
	return c.recordDamage(err)
}

func (c *checker) checkKeys(ctx context.Context) error {
	if c.options.CheckKeys == nil {
		return nil
	}
	problems, err := c.options.CheckKeys(ctx)
	for _, problem := range problems {
		_ = c.recordDamage(problem) // an error other than damage is about a newer release's key, and is ignored
	}
	return err
}

func (c *checker) listSnapshots(ctx context.Context) error {
	all, err := c.Bucket.Snapshots(ctx)
	c.Images = bucket.Images(all)
	for _, s := range all {
		if s.Kind == bucket.SnapshotSpare {
			c.spareSnapshots = append(c.spareSnapshots, s)
		} else {
			c.Snapshots++
		}
		if s.Kind == bucket.SnapshotRegular {
			c.regularSnapshots = append(c.regularSnapshots, s)
		}
	}
	return err
}

// verifySpareSnapshots verifies each spare snapshot against its digest, if Options.Read is set.
func (c *checker) verifySpareSnapshots(ctx context.Context) error {
	for _, s := range c.spareSnapshots {
		if !c.options.Read || slices.Contains(c.BadSpareSnapshots, s) {
			continue
		}
		if err := c.recordSpareDamage(ctx, s, c.Bucket.VerifySnapshot(ctx, s)); err != nil {
			return err
		}
	}
	return nil
}

// recordSpareDamage is like recordDamage, for an error of reading a spare snapshot. It ignores a snapshot that is
// gone, since a GC may have replaced it.
func (c *checker) recordSpareDamage(ctx context.Context, s bucket.Snapshot, err error) error {
	if !errors.Is(err, damage.Err) {
		return err
	}
	if _, other := objectstore.Head(ctx, c.Bucket.Store, s.Path()); errors.Is(other, objectstore.ErrNotFound) {
		return nil
	}
	c.BadSpareSnapshots = append(c.BadSpareSnapshots, s)
	return c.recordDamage(err)
}

// checkBundles counts the bundles. With Options.Read, it also compares their batches with the log's.
func (c *checker) checkBundles(ctx context.Context) error {
	for meta, err := range c.Bucket.Store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.BundlePrefix}) {
		if err != nil {
			return err
		}
		s, ok := batchlog.ParseBundlePath(meta.Path)
		if !ok {
			continue // an unknown name belongs to a newer release
		}
		c.Bundles++
		if !c.options.Read || s.First <= c.base().Number || s.Last > c.State.Number() {
			continue
		}
		if err := c.recordDamageUnlessGC(ctx, c.checkBundle(ctx, s)); err != nil {
			return err
		}
	}
	return nil
}

func (c *checker) checkBundle(ctx context.Context, s batchlog.Span) error {
	u, err := c.Bucket.Log.GetBundle(ctx, s)
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil // deleted by a concurrent GC
	}
	if errors.Is(err, bucketformat.ErrNewer) {
		return nil // readers skip a bundle in a newer format
	}
	if err != nil {
		return err
	}
	for i, data := range u.Batches {
		n := s.First + int64(i)
		if sum, known := c.batchDigests[n]; known && sum != digest.Of(data) {
			return damage.Errorf("%q in %s disagrees with the log about batch %d", s.Path(), c.Bucket.Store, n)
		}
	}
	return nil
}

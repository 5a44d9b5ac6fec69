// Package check finds out what a bucket has lost, and what is left.
//
// # The problem
//
// A clone stops at the first damaged object. Its owner needs to know all of them and the files that
// they cost, and a repair or a salvage needs the best state that can still be had. Meanwhile others
// may push, and a GC may remove objects for good reasons.
//
// # Invariants
//
//   - Nothing is written.
//   - Damage never ends a check. Any other error does.
//   - What a GC has removed since the check began is no damage. The check begins again.
//
// # Steps
//
// [Run] does this:
//
//  1. It finds the database's identity: in the first object, in its spare, or in the log.
//  2. It lists the snapshots and the log, and takes the base from the last batch that can be read.
//  3. It applies the batches after the base that can be read. If rows are lost on the way, it goes on
//     from each snapshot that verifies, once it reaches that one's batch.
//  4. It looks for every pack of that state, and on request compares every chunk with its digest.
//  5. It compares the copies with the log: bundles and spares.
//
// [Audit] is the short form that every push runs. It stops at the first damage.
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

// maxProblems bounds the problems that a Result keeps.
const maxProblems = 1000

// Options are those of bucketdb.Check, and one more.
type Options struct {
	Read     bool
	Workers  int
	Problem  func(error)
	Progress func(Counts)
	// Keys, if not nil, returns what is wrong with the objects that open an encrypted database.
	Keys func(ctx context.Context) (problems []error, err error)
}

// Counts are those of bucketdb.CheckReport.
type Counts struct {
	Batches, Packs, Chunks, Payloads, Transactions int64
	Stored, Bytes                                  int64
	Unnamed, Bundles, Snapshots                    int64
	Revision, Damaged                              int64
}

// Result is what a check found.
type Result struct {
	Counts
	Problems  []error
	LostFiles []LostFile

	// Bucket is nil if the database's identity is lost. The fields after it are then empty.
	Bucket *bucket.Bucket
	// BadGenesis lists the copies of the first object that are missing or wrong.
	BadGenesis []objectstore.Path
	// Head is the last batch that can be read, or nil. LastNumber is the largest number in the log.
	Head       *batchlog.Batch
	LastNumber int64
	// Broken lists the batches and tombstones that cannot be read.
	Broken []int64
	// BadTrim says that the trim cannot be read, or that the log ends in it. The check has then ignored it.
	BadTrim bool
	// BadSpares lists the spare snapshots that are damaged, or of batches that are lost. Beyond is
	// the furthest position that any of those has.
	BadSpares []bucket.Snapshot
	Beyond    replica.Position

	// State is the best that is left. Whole says that the log itself leads there, and Partial that it
	// lacks the rows of a batch or a snapshot.
	State          *bucket.State
	Whole, Partial bool
	// Gapless says that it has all rows up to its own position, though later ones may be lost.
	Gapless bool
	// LostChunks has the rows of its chunks that cannot be read, and Spoiled the packs with wrong bytes.
	LostChunks map[int64]bool
	Spoiled    map[bucketformat.Name]bool
	// Bundled has the packs of lost batches that bundles have, by the batch's number.
	Bundled map[int64][]byte
}

// checker is one Run under way.
type checker struct {
	*Result
	options Options

	log        map[int64]int64             // the sizes of its objects, as listed
	spares     []bucket.Snapshot           // ascending
	named      []bucket.Snapshot           // the others, except images
	introduced map[bucketformat.Name]int64 // the batches that name the packs
	objects    map[int64]digest.Digest     // of batches, which bundles must agree with

	mu sync.Mutex // guards Result while packs are read

	// uncollected is a later batch, up to which none is of a GC.
	uncollected atomic.Int64
}

// errCollected says that a GC has changed the bucket since the check began.
var errCollected = errors.New("a GC came in between")

// Run checks the database in a store. The error says what ended the check itself. The result is
// never nil.
func Run(ctx context.Context, store objectstore.Store, options Options) (*Result, error) {
	if options.Workers <= 0 {
		options.Workers = min(runtime.GOMAXPROCS(0), maxWorkers)
	}
	var restarts batchlog.Restarts
	for {
		c := &checker{
			Result:  &Result{LostChunks: make(map[int64]bool), Spoiled: make(map[bucketformat.Name]bool), Bundled: make(map[int64][]byte)},
			options: options, introduced: make(map[bucketformat.Name]int64), objects: make(map[int64]digest.Digest),
		}
		if err := c.run(ctx, store); !errors.Is(err, errCollected) {
			return c.Result, err
		}
		if !restarts.Allow(c.LastNumber) {
			return c.Result, restarts.GaveUp(errCollected)
		}
	}
}

func (c *checker) run(ctx context.Context, store objectstore.Store) (err error) {
	if err := c.open(ctx, store); err != nil || c.Bucket == nil {
		return err
	}
	steps := []func(context.Context) error{c.keys, c.listSnapshots, c.readTrim, c.findHead, c.tombstones, c.batches, c.packs, c.bundles, c.readSpares}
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

// found notes a problem. If the error is not about the bucket's content, found returns it, which
// ends the check.
func (c *checker) found(err error) error {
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

// foundBesideGC is found for an object that a GC may have removed since the check began.
func (c *checker) foundBesideGC(ctx context.Context, err error) error {
	err = c.Bucket.AsDamage(err)
	if !errors.Is(err, damage.Err) || c.Head == nil {
		return c.found(err)
	}
	from := max(c.LastNumber, c.uncollected.Load())
	if _, other := c.Bucket.Log.MustGet(ctx, from+1); other != nil {
		return c.found(err)
	}
	head, other := c.Bucket.Log.HeadFrom(ctx, from)
	if other != nil {
		return c.found(err)
	}
	for l, other := range c.Bucket.Log.Scan(ctx, from+1, head.Number) {
		movesChunks := other == nil && (l.Base != c.Head.Base || len(l.Moves) > 0)
		if movesChunks || batchlog.IsExpired(other) {
			return errCollected
		}
	}
	c.uncollected.Store(head.Number)
	return c.found(err)
}

func (c *checker) keys(ctx context.Context) error {
	if c.options.Keys == nil {
		return nil
	}
	problems, err := c.options.Keys(ctx)
	for _, problem := range problems {
		_ = c.found(problem) // what is no damage is a later version's key
	}
	return err
}

func (c *checker) listSnapshots(ctx context.Context) error {
	all, err := c.Bucket.Snapshots(ctx)
	for _, s := range all {
		if s.Kind == bucket.Spare {
			c.spares = append(c.spares, s)
		} else {
			c.Snapshots++
		}
		if s.Kind == bucket.Named {
			c.named = append(c.named, s)
		}
	}
	return err
}

// readSpares compares the spares with their digests.
func (c *checker) readSpares(ctx context.Context) error {
	for _, s := range c.spares {
		if !c.options.Read || slices.Contains(c.BadSpares, s) {
			continue
		}
		if err := c.foundInSpare(ctx, s, c.Bucket.VerifySnapshot(ctx, s)); err != nil {
			return err
		}
	}
	return nil
}

// foundInSpare is found for an error of reading a spare, which a GC may have replaced.
func (c *checker) foundInSpare(ctx context.Context, s bucket.Snapshot, err error) error {
	if !errors.Is(err, damage.Err) {
		return err
	}
	if _, other := objectstore.Head(ctx, c.Bucket.Store, s.Path()); errors.Is(other, objectstore.ErrNotFound) {
		return nil
	}
	c.BadSpares = append(c.BadSpares, s)
	return c.found(err)
}

// bundles counts the bundles, and compares what is in them with the log.
func (c *checker) bundles(ctx context.Context) error {
	for meta, err := range c.Bucket.Store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.BundlePrefix}) {
		if err != nil {
			return err
		}
		s, ok := batchlog.SpanOf(meta.Path)
		if !ok {
			continue // a later version's
		}
		c.Bundles++
		if !c.options.Read || s.First <= c.base().Number || s.Last > c.State.Number() {
			continue
		}
		if err := c.foundBesideGC(ctx, c.bundle(ctx, s)); err != nil {
			return err
		}
	}
	return nil
}

func (c *checker) bundle(ctx context.Context, s batchlog.Span) error {
	u, err := c.Bucket.Log.GetBundle(ctx, s)
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil // deleted by a concurrent GC
	}
	if errors.Is(err, bucketformat.ErrNewer) {
		return nil // no reader uses it
	}
	if err != nil {
		return err
	}
	for i, data := range u.Batches {
		n := s.First + int64(i)
		if sum, known := c.objects[n]; known && sum != digest.Of(data) {
			return damage.Errorf("%q in %s disagrees with the log about batch %d", s.Path(), c.Bucket.Store, n)
		}
	}
	return nil
}

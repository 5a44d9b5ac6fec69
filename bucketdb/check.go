package bucketdb

import (
	"context"
	"errors"
	"runtime"
	"sync"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// maxProblems bounds the problems that a report keeps.
const maxProblems = 1000

// CheckOptions are the options of [Check]. A nil pointer means the zero value.
type CheckOptions struct {
	// Read reads every pack back, and compares every chunk with its digest, and every
	// bundle and snapshot with the log. Otherwise only the packs' sizes are checked,
	// from a listing.
	Read bool
	// Workers is how many packs are read at a time; zero means the number of
	// processors. Each takes up to 80 MiB of memory.
	Workers int
	// Problem is called for each problem, one call at a time.
	Problem func(error)
	// Progress is called now and then, one call at a time.
	Progress func(Progress)
}

// CheckReport says what a [Check] saw.
type CheckReport struct {
	Batches, Packs, Chunks, Payloads, Transactions int64
	// Stored is the bytes of all packs, Bytes those of the chunks in them.
	Stored, Bytes int64
	// Unnamed counts the packs that no batch references: an interrupted push left them.
	// They take space and do no harm; [GC] removes them.
	Unnamed int64
	// Bundles is how many bundles of batches there are, Snapshots how many snapshots.
	Bundles, Snapshots int64
	// Revision is the latest revision.
	Revision int64
	// Damaged counts the problems; Problems are the first 1000.
	Damaged  int64
	Problems []error
	// Lost lists the versions of files whose content the damage has taken, by path.
	Lost []LostFile
}

// Check reads the log of the database in a store, finds every pack that it names, and
// continues past any problems. The error says what ended the check itself. It needs
// read and list permissions, and about 1.5 kB of memory for each version of a file.
// Data pushed meanwhile may be missed.
//
// The report is never nil.
func Check(ctx context.Context, store objectstore.Store, options *CheckOptions) (*CheckReport, error) {
	c, err := runCheck(ctx, store, options)
	return c.report, advise(err, pullRights)
}

func runCheck(ctx context.Context, store objectstore.Store, options *CheckOptions) (*check, error) {
	for {
		c := &check{
			report: new(CheckReport), lost: make(map[int64]bool), bundled: make(map[int64][]byte),
			spoiled: make(map[batch.Name]bool), introduced: make(map[batch.Name]int64), copies: make(map[int64]batchSums),
		}
		if options != nil {
			c.options = *options
		}
		if c.options.Workers <= 0 {
			c.options.Workers = runtime.GOMAXPROCS(0)
		}
		if err := c.run(ctx, store); !errors.Is(err, errOtherGC) {
			return c, err
		}
	}
}

// check is one Check under way.
type check struct {
	options CheckOptions
	bucket  *bucket

	log        map[int64]int64      // the sizes of its objects, as listed
	head       *batchlog.Batch      // the last batch that can be read, or nil
	state      *logState            // after it, without what damaged batches had
	broken     []int64              // those, and damaged tombstones
	partial    bool                 // the state lacks the rows of a batch or of the base
	whole      bool                 // the log can be replayed
	introduced map[batch.Name]int64 // the batches that name the packs
	bundled    map[int64][]byte     // the packs of lost batches that bundles have
	copies     map[int64]batchSums  // what bundles and snapshots must agree with

	mu      sync.Mutex
	lost    map[int64]bool      // chunks
	spoiled map[batch.Name]bool // packs with wrong bytes
	report  *CheckReport
}

// batchSums are the digests of a batch without and with its pack.
type batchSums struct{ batch, object digest.Digest }

// found notes a problem. If the error is not about the bucket's content, found returns
// it, which ends the check.
func (c *check) found(err error) error {
	if !errors.Is(err, ErrDamaged) {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.Damaged++
	if len(c.report.Problems) < maxProblems {
		c.report.Problems = append(c.report.Problems, err)
	}
	if c.options.Problem != nil {
		c.options.Problem(err)
	}
	return nil
}

func (c *check) run(ctx context.Context, store objectstore.Store) (err error) {
	if c.bucket, err = open(ctx, store); err != nil {
		return c.found(err)
	}
	if err := c.keys(ctx, store); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{c.findHead, c.tombstones, c.batches, c.packs, c.bundles, c.snapshots} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	c.report.Lost = lostFiles(c.state.State, c.lost)
	return nil
}

// foundBesideGC is found for an object that a GC may have removed since the check began, which
// then begins again.
func (c *check) foundBesideGC(ctx context.Context, err error) error {
	if batchlog.IsExpired(err) {
		err = damage.Errorf("%s in %s, but no base stands for it", err.Error(), c.bucket.store)
	}
	if !errors.Is(err, ErrDamaged) || c.head == nil {
		return c.found(err)
	}
	for n := c.lastNumber() + 1; ; n++ {
		l, other := c.bucket.log.Get(ctx, n)
		if other != nil {
			return c.found(err)
		}
		if l.Expired != nil || l.Base != c.head.Base || len(l.Moves) > 0 {
			return errOtherGC
		}
	}
}

// keys checks the objects that open an encrypted database.
func (c *check) keys(ctx context.Context, store objectstore.Store) error {
	encrypted, ok := store.(*EncryptedStore)
	if !ok {
		return nil
	}
	_, problems, err := encrypted.inspectKeys(ctx)
	for _, problem := range problems {
		_ = c.found(problem) // what is no damage is a later version's key
	}
	return err
}

// bundles counts the bundles, and compares what is in them with the log.
func (c *check) bundles(ctx context.Context) error {
	for meta, err := range c.bucket.store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.BundlePrefix}) {
		if err != nil {
			return err
		}
		s, ok := batchlog.SpanOf(meta.Path)
		if !ok {
			continue // a later version's
		}
		c.report.Bundles++
		if !c.options.Read || s.First <= c.base().Number || s.Last > c.state.number() {
			continue
		}
		if err := c.foundBesideGC(ctx, c.bundle(ctx, s)); err != nil {
			return err
		}
	}
	return nil
}

// snapshots counts the snapshots.
func (c *check) snapshots(ctx context.Context) error {
	all, err := c.bucket.listSnapshots(ctx)
	c.report.Snapshots = int64(len(all))
	return err
}

func (c *check) bundle(ctx context.Context, s batchlog.Span) error {
	u, err := c.bucket.log.GetBundle(ctx, s)
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil // deleted by a concurrent GC
	}
	if err != nil {
		return err
	}
	for i, data := range u.Batches {
		n := s.First + int64(i)
		if sums, known := c.copies[n]; known && sums.object != digest.Of(data) {
			return damage.Errorf("%q in %s disagrees with the log about batch %d", s.Path(), c.bucket.store, n)
		}
	}
	return nil
}

// tell reports the progress. c.mu is held.
func (c *check) tell() {
	if c.options.Progress != nil {
		r := c.report
		c.options.Progress(Progress{Batches: r.Batches, Chunks: r.Chunks, TotalChunks: r.Chunks, Bytes: r.Bytes, Transactions: r.Transactions})
	}
}

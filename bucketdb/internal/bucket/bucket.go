// Package bucket names, reads and writes the objects of one database in a store. It knows nothing of database
// files. docs/design/replication.md defines the terms and the rules.
//
//   - A [Bucket] is opened by reading its genesis object, which holds the database's identity.
//   - A [Writer] appends batches to the bucket's log, and stores their packs.
//   - A [State] holds the database's rows as of some batch.
//   - A [PackRead] reads chunks from a pack.
//
// A GC may delete or overwrite what a reader is about to read. Readers therefore run inside [Bucket.RetryOnGCRace],
// which restarts them.
package bucket

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/bucketdb/internal/resend"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/objectstore"
)

// Errors that package bucketdb exports.
var (
	ErrNoDatabase    = errors.New("there is no database here")
	ErrOtherDatabase = errors.New("the file is a replica of another database")
)

// Bucket is the database under a prefix of a store. Its methods may be called concurrently.
type Bucket struct {
	Store    objectstore.Store
	Identity bucketformat.Identity
	Log      *batchlog.Log
	// ShouldRetry decides whether a failed request is retried; nil means never.
	ShouldRetry batchlog.RetryFunc

	// headHint is the number of a batch that the log probably has. The search for the last batch starts there.
	headHint atomic.Int64

	mu        sync.Mutex
	onProblem func(error) // called by ReportProblem while mu is held; may be nil
}

// New returns a Bucket for the database with that identity. It makes no request.
func New(store objectstore.Store, identity bucketformat.Identity) *Bucket {
	b := &Bucket{Store: store, Identity: identity}
	b.Log = batchlog.New(store, identity, b.ReportProblem)
	return b
}

// Configure sets the log's bundle sizes, unless bundleSizes is nil, and the callback that ReportProblem calls.
func (b *Bucket) Configure(bundleSizes []int64, problem func(error)) {
	if bundleSizes != nil {
		b.Log.BundleSizes, b.Log.ShortBundleSize = bundleSizes, 0
	}
	b.onProblem = problem
}

// ResendSilentRequests makes b send a request again if the store is silent; see [resend.New]. Call it before b is
// used concurrently.
func (b *Bucket) ResendSilentRequests(timeout time.Duration) {
	b.Store = resend.New(b.Store, timeout)
	b.Log.SetStore(b.Store)
}

// ReportProblem passes a nonfatal error to the configured callback, one call at a time.
func (b *Bucket) ReportProblem(err error) {
	if b.onProblem != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.onProblem(err)
	}
}

// RaiseHeadHint records that the log probably has batch n, which shortens the next search for the last batch.
func (b *Bucket) RaiseHeadHint(n int64) {
	for old := b.headHint.Load(); old < n && !b.headHint.CompareAndSwap(old, n); {
		old = b.headHint.Load()
	}
}

// SnapshotsAndHeadHint returns [Bucket.Snapshots], and raises the head hint as far as one page of the log after them shows.
func (b *Bucket) SnapshotsAndHeadHint(ctx context.Context) ([]Snapshot, error) {
	var listing sync.WaitGroup
	listing.Go(func() { b.hintHeadFromListing(ctx) }) // which is enough for a young log
	snapshots, err := b.Snapshots(ctx)
	listing.Wait()
	if len(snapshots) > 0 {
		b.hintHeadFromListing(ctx)
	}
	return snapshots, err
}

// hintHeadFromListing lists one page of the log and raises the head hint, so that Head need not search for the end
// of a short log. That search takes two round trips for each doubling of the log's length.
func (b *Bucket) hintHeadFromListing(ctx context.Context) {
	const page = 1000
	known := b.headHint.Load()
	for meta, err := range b.Store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix, Offset: string(batchlog.Path(known))}) {
		n, _ := batchlog.ParsePath(meta.Path)
		if err != nil || n != b.headHint.Load()+1 || n-known >= page {
			return // Head will report any error or gap
		}
		b.RaiseHeadHint(n)
	}
}

// Head returns the last batch, or nil when there is none.
func (b *Bucket) Head(ctx context.Context) (*batchlog.Batch, error) {
	head, err := b.Log.HeadWithHint(ctx, b.headHint.Load())
	if head != nil {
		b.headHint.Store(head.Number)
	}
	return head, err
}

// MissingError returns the damage error for an object that the log refers to but that does not exist.
func (b *Bucket) MissingError(path objectstore.Path) error {
	return damage.ObjectErrorf("%q in %s is missing, although the log refers to it: somebody deleted it", path, b.Store)
}

// WrongSizeError returns the damage error for an object whose size differs from the size that was written.
func (b *Bucket) WrongSizeError(path objectstore.Path, size, written int64) error {
	return damage.ObjectErrorf("%q in %s has %d bytes, %d were written", path, b.Store, size, written)
}

// AsDamage converts a batchlog.ExpiredError, an unexpected tombstone, into a damage error. It returns other errors
// unchanged.
func (b *Bucket) AsDamage(err error) error {
	expired, ok := errors.AsType[*batchlog.ExpiredError](err)
	if ok {
		return damage.ObjectErrorf("%q is a tombstone in %s, but no base stands for it", batchlog.Path(expired.Number), b.Store)
	}
	return err
}

// RetryOnGCRace calls fn, and calls it again after a damage error, since a concurrent GC may have deleted or
// overwritten what fn was about to read. If the same object fails twice, it is really damaged, and the error is
// returned. A batch may fail once more, since one GC can overwrite it and a later GC can trim it.
func (b *Bucket) RetryOnGCRace(fn func() error) error {
	type failure struct {
		object    string
		isTrimmed bool
	}
	var restarts batchlog.Restarts
	failed := make(map[failure]bool)
	for {
		err := b.AsDamage(fn())
		object := damage.ObjectPath(err)
		number, isBatch := batchlog.ParsePath(objectstore.Path(object))
		last := failure{object, isBatch && b.Log.CachedTrim().Covers(number)}
		if !errors.Is(err, damage.Err) || failed[last] || !restarts.Allow(b.HeadHint()) {
			return err
		}
		failed[last] = true
	}
}

// HeadHint returns the number of the newest batch that was seen recently.
func (b *Bucket) HeadHint() int64 { return b.headHint.Load() }

// ListSizes returns the size in bytes of each object under a prefix.
func (b *Bucket) ListSizes(ctx context.Context, prefix string) (map[objectstore.Path]int64, error) {
	sizes := make(map[objectstore.Path]int64)
	for meta, err := range b.Store.List(ctx, &objectstore.ListOptions{Prefix: prefix}) {
		if err != nil {
			return nil, err
		}
		sizes[meta.Path] = meta.Size
	}
	return sizes, nil
}

// Create writes an object with a create-only PUT, which fails if the object exists.
func Create(ctx context.Context, store objectstore.Store, path objectstore.Path, body objectstore.Body) error {
	_, err := store.Put(ctx, path, body, &objectstore.PutOptions{Mode: objectstore.Create})
	return err
}

// Retry calls try, and calls it again after each transient error for as long as b.ShouldRetry allows.
func (b *Bucket) Retry(ctx context.Context, try func() error) error {
	for attempt := 0; ; attempt++ {
		err := try()
		if !objectstore.IsTransient(err) || b.ShouldRetry == nil || !b.ShouldRetry(ctx, attempt) {
			return err
		}
	}
}

// RetryWithBackoff is a batchlog.RetryFunc that waits longer after each attempt, and allows retries until ctx ends.
func RetryWithBackoff(ctx context.Context, attempt int) bool {
	backoff := clock.Backoff{Init: 50 * time.Millisecond, Max: 5 * time.Second}
	return clock.Sleep(ctx, backoff.Wait(attempt)) == nil
}

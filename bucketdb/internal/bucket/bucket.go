// Package bucket is the objects of one database in a store. It knows their names, and reads and
// writes them; it knows no file. docs/design/replication.md defines the terms and the rules.
//
//   - A [Bucket] is opened by its first object, which has the database's identity.
//   - A [Writer] appends batches to its log, and stores their packs.
//   - A [State] is the rows that the log has after some batch.
//   - A [Request] reads chunks out of a pack.
//
// A GC may delete or overwrite what a reader is about to read. Readers therefore run in
// [Bucket.BesideGC], which lets them begin again.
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
	// Again decides whether a request that failed is repeated; nil means never.
	Again batchlog.RetryFunc

	// known is a batch that the log probably has, from which the search for its end begins.
	known atomic.Int64

	mu      sync.Mutex
	problem func(error) // may be nil
}

// New returns the bucket with an identity. It makes no request.
func New(store objectstore.Store, identity bucketformat.Identity) *Bucket {
	b := &Bucket{Store: store, Identity: identity}
	b.Log = batchlog.New(store, identity, b.Tell)
	return b
}

// Configure sets the sizes of bundles, unless they are nil, and the function that Tell calls.
func (b *Bucket) Configure(bundleSizes []int64, problem func(error)) {
	if bundleSizes != nil {
		b.Log.BundleSizes = bundleSizes
	}
	b.problem = problem
}

// Tell reports a nonfatal problem.
func (b *Bucket) Tell(err error) {
	if b.problem != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.problem(err)
	}
}

// Near notes that the log probably has batch n.
func (b *Bucket) Near(n int64) { b.known.Store(max(n, b.known.Load())) }

// Skim lists one page of the log, so that Head need not search for the end of a short one. That
// takes two round trips for each doubling of its length.
func (b *Bucket) Skim(ctx context.Context) {
	const page = 1000
	known := b.known.Load()
	for meta, err := range b.Store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix, Offset: string(batchlog.Path(known))}) {
		n, _ := batchlog.Number(meta.Path)
		if err != nil || n != b.known.Load()+1 || n-known >= page {
			return // Head comes across what is wrong
		}
		b.Near(n)
	}
}

// Head returns the last batch, or nil when there is none.
func (b *Bucket) Head(ctx context.Context) (*batchlog.Batch, error) {
	head, err := b.Log.HeadNear(ctx, b.known.Load())
	if head != nil {
		b.known.Store(head.Number)
	}
	return head, err
}

// Missing returns the damage of an object that is not there.
func (b *Bucket) Missing(path objectstore.Path) error {
	return damage.Objectf("%q in %s is missing, although the log refers to it: somebody deleted it", path, b.Store)
}

// WrongSize returns the damage of an object that has another size than was written.
func (b *Bucket) WrongSize(path objectstore.Path, size, written int64) error {
	return damage.Objectf("%q in %s has %d bytes, %d were written", path, b.Store, size, written)
}

// AsDamage returns the error of a tombstone that was not expected as damage, and others as they are.
func (b *Bucket) AsDamage(err error) error {
	expired, ok := errors.AsType[*batchlog.ExpiredError](err)
	if ok {
		return damage.Objectf("%q is a tombstone in %s, but no base stands for it", batchlog.Path(expired.Number), b.Store)
	}
	return err
}

// BesideGC calls fn again after an error that a GC causes when it deletes or overwrites what fn
// was about to read. An object that fails twice is damaged.
func (b *Bucket) BesideGC(fn func() error) error {
	var restarts batchlog.Restarts
	failed := make(map[string]bool)
	for {
		err := b.AsDamage(fn())
		object := damage.Object(err)
		if !errors.Is(err, damage.Err) || failed[object] || !restarts.Allow(b.Known()) {
			return err
		}
		failed[object] = true
	}
}

// Known returns the number of the newest batch that was seen lately.
func (b *Bucket) Known() int64 { return b.known.Load() }

// Sizes lists the objects under a prefix.
func (b *Bucket) Sizes(ctx context.Context, prefix string) (map[objectstore.Path]int64, error) {
	sizes := make(map[objectstore.Path]int64)
	for meta, err := range b.Store.List(ctx, &objectstore.ListOptions{Prefix: prefix}) {
		if err != nil {
			return nil, err
		}
		sizes[meta.Path] = meta.Size
	}
	return sizes, nil
}

// Create writes an object unless it exists.
func Create(ctx context.Context, store objectstore.Store, path objectstore.Path, body objectstore.Body) error {
	_, err := store.Put(ctx, path, body, &objectstore.PutOptions{Mode: objectstore.Create})
	return err
}

// Retry calls try again after each transient error, for as long as b.Again says so.
func (b *Bucket) Retry(ctx context.Context, try func() error) error {
	for attempt := 0; ; attempt++ {
		err := try()
		if !objectstore.IsTransient(err) || b.Again == nil || !b.Again(ctx, attempt) {
			return err
		}
	}
}

// Again is a batchlog.RetryFunc that waits longer after each attempt, until ctx ends.
func Again(ctx context.Context, attempt int) bool {
	backoff := clock.Backoff{Init: 50 * time.Millisecond, Max: 5 * time.Second}
	return clock.Sleep(ctx, backoff.Wait(attempt)) == nil
}

package bucketdb

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/objectstore"
)

// bucket is the database under a prefix of a store.
type bucket struct {
	store    objectstore.Store
	identity batch.Identity
	log      *batchlog.Log

	// again decides whether a request that failed is repeated; nil means never.
	again batchlog.RetryFunc

	// known is a batch that the log probably has, from which the search for its end begins.
	known atomic.Int64

	mu      sync.Mutex
	problem func(error) // reports nonfatal problems; may be nil
}

func newBucket(store objectstore.Store, identity batch.Identity) *bucket {
	b := &bucket{store: store, identity: identity}
	b.log = batchlog.New(store, identity, b.tell)
	return b
}

// set applies the options.
func (b *bucket) set(sizes []int64, problem func(error)) {
	if sizes != nil {
		b.log.BundleSizes = sizes
	}
	b.problem = problem
}

// near notes that the log probably has batch n.
func (b *bucket) near(n int64) { b.known.Store(max(n, b.known.Load())) }

// head returns the last batch, or nil when there is none.
func (b *bucket) head(ctx context.Context) (*batchlog.Batch, error) {
	head, err := b.log.HeadNear(ctx, b.known.Load())
	if head != nil {
		b.known.Store(head.Number)
	}
	return head, err
}

// next returns the beginning of the batch after another, which is nil for the first.
func (b *bucket) next(last *batchlog.Batch, o *PushOptions, writer batch.Nonce) *batch.Batch {
	next := &batch.Batch{Identity: b.identity, Number: 1}
	if last != nil {
		next = last.Next()
		next.Identity, next.Previous = b.identity, last.Sum
	}
	next.Writer, next.Time = writer, o.Now().UTC().Truncate(time.Millisecond)
	_, _ = io.ReadFull(o.random, next.Nonce[:]) // it never fails
	return next
}

// tell reports a nonfatal problem.
func (b *bucket) tell(err error) {
	if b.problem != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.problem(err)
	}
}

// readGenesis reads the object that begins the database, or returns ErrNoDatabase.
func readGenesis(ctx context.Context, store objectstore.Store) (batch.Genesis, error) {
	data, _, err := objectstore.ReadAll(ctx, store, genesisPath)
	if errors.Is(err, objectstore.ErrNotFound) {
		return batch.Genesis{}, fmt.Errorf("%w: %s has no object %q", ErrNoDatabase, store, genesisPath)
	}
	if err != nil {
		return batch.Genesis{}, err
	}
	g, err := batch.DecodeGenesis(data)
	if err != nil {
		return g, batchlog.DecodeError(store, genesisPath, err)
	}
	return g, nil
}

// open opens the existing database, or returns ErrNoDatabase.
func open(ctx context.Context, store objectstore.Store) (*bucket, error) {
	g, err := readGenesis(ctx, store)
	if err == nil && g.Encrypted() {
		err = &stardust.Error{
			Status: stardust.StatusInvalidArgument, Code: stardust.CodeKeyRequired,
			Message: fmt.Sprintf("the database in %s is encrypted; open it with bucketdb.Encrypt", store),
		}
	}
	if err != nil {
		return nil, err
	}
	return newBucket(store, g.Identity), nil
}

// openOrCreate is open, but creates a database if there is none. It refuses a store
// that does not honor create-only writes.
func openOrCreate(ctx context.Context, store objectstore.Store) (*bucket, error) {
	b, err := open(ctx, store)
	switch {
	case err == nil:
		return b, b.recreate(ctx)
	case !errors.Is(err, ErrNoDatabase):
		return nil, err
	}
	for meta, err := range store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix}) {
		if err != nil {
			return nil, err
		}
		if _, ok := batchlog.Number(meta.Path); ok {
			return nil, damage.Errorf("%s has %q but no %q: somebody deleted it", store, meta.Path, genesisPath)
		}
	}
	if err := objectstore.ProbeCreate(ctx, store, ""); errors.Is(err, objectstore.ErrUnsupported) {
		return nil, fmt.Errorf("%w; without them two writers could overwrite each other's commits. Use a store that has them, or copy a backup of the file there", err)
	} else if err != nil {
		return nil, err
	}
	var g batch.Genesis
	_, _ = rand.Read(g.Identity[:]) // it never fails
	_, err = store.Put(ctx, genesisPath, objectstore.Bytes(g.Encode()), &objectstore.PutOptions{Mode: objectstore.Create})
	// Whatever the response, use the stored object: an encrypted store has its own
	// identity, and another writer may have gotten there first.
	b, other := open(ctx, store)
	switch {
	case other == nil:
		return b, nil
	case err == nil, errors.Is(other, ErrOtherDatabase):
		return nil, other
	}
	return nil, err
}

// recreate writes the first object again, which must be refused: otherwise the
// store replaces what exists, perhaps because its settings changed since the
// first push. That does no harm, since the bytes are the same.
func (b *bucket) recreate(ctx context.Context) error {
	body := objectstore.Bytes(batch.Genesis{Identity: b.identity}.Encode())
	_, err := b.store.Put(ctx, genesisPath, body, &objectstore.PutOptions{Mode: objectstore.Create})
	switch {
	case errors.Is(err, objectstore.ErrAlreadyExists):
		return nil
	case errors.Is(err, objectstore.ErrPermissionDenied) && mayCreate(ctx, b.store):
		return nil
	case err == nil:
		return fmt.Errorf("%w: %s overwrote %q on a create-only write; it cannot hold a database",
			objectstore.ErrUnsupported, b.store, genesisPath)
	}
	return err
}

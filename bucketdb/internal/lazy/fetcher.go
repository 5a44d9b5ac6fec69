package lazy

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// getsTogether is how many requests for content are under way at a time. Each takes up
// to 8 MiB of memory beside the database's budget.
const getsTogether = 8

// LastEviction is how long Close waits for the bucket to confirm what is to be evicted.
const LastEviction = 2 * time.Second

// Fetcher is bucketdb.Fetcher. All methods may be called concurrently.
type Fetcher struct {
	file    *replica.DB
	keep    Keep
	keeper  *replica.Keeper // nil when read-only
	timeout time.Duration

	open   func(ctx context.Context) (*bucket.Bucket, error)
	advise func(error) error

	ctx  context.Context //nolint:containedctx // of the requests, which serve several reads; ends with Close
	stop context.CancelFunc
	// evicting ends a little later, so that Close can still make room.
	evicting     context.Context //nolint:containedctx // likewise
	stopEvicting context.CancelFunc
	work         sync.WaitGroup
	gets         chan struct{} // holds a token for each request

	locating chan struct{} // holds a token while locations are read
	// moved is what was last read of them, and stored what the file has; both nil at first.
	moved, stored atomic.Pointer[locations]

	mu         sync.Mutex
	compressor *bucketformat.Compressor // nil until it is needed
	closed     bool
	flights    map[int64]*flight // by the chunk's row

	exactly func(context.Context) context.Context
	// metDamage ends the use of exactly, so that a store cannot go on trying what changed bytes do.
	metDamage atomic.Bool
}

// Options are the options of Start.
type Options struct {
	// Exactly returns a context in which an encrypted store reads small ranges without authenticating them.
	Exactly func(context.Context) context.Context
	// Open returns the bucket. It is called for each request.
	Open func(ctx context.Context) (*bucket.Bucket, error)
	// Advise adds to an error of the bucket what the user can do.
	Advise func(error) error
	// Timeout and Problem are as in bucketdb.FetchOptions.
	Timeout time.Duration
	Problem func(error)
	// BoundWrites keeps the file within its bound also while a live database takes uploads.
	BoundWrites bool
}

// Start sends a file's reads of missing content to its bucket. The caller closes the Fetcher.
func Start(ctx context.Context, file *replica.DB, o Options) (_ *Fetcher, err error) {
	f := &Fetcher{file: file, open: o.Open, advise: o.Advise, exactly: o.Exactly, timeout: o.Timeout}
	if f.keep, err = KeepOf(ctx, file); err != nil {
		return nil, err
	}
	if f.timeout <= 0 {
		f.timeout = time.Minute
	}
	f.ctx, f.stop = context.WithCancel(context.WithoutCancel(ctx))
	f.evicting, f.stopEvicting = context.WithCancel(context.WithoutCancel(ctx))
	f.gets = make(chan struct{}, getsTogether)
	f.locating = make(chan struct{}, 1)
	f.flights = make(map[int64]*flight)
	var mu sync.Mutex
	f.keeper = f.file.NewKeeper(f.keep.evictsBy(f.confirm), func(err error) {
		if o.Problem != nil {
			mu.Lock()
			defer mu.Unlock()
			o.Problem(err)
		}
	})
	if o.BoundWrites {
		f.keeper.BoundWrites(int64(f.keep))
	}
	f.file.SetUpstream(chunkSource{f})
	return f, nil
}

// Keeper returns what stores and evicts the file's content, or nil if the file is read-only. f may be nil.
func (f *Fetcher) Keeper() *replica.Keeper {
	if f == nil {
		return nil
	}
	return f.keeper
}

// IsPartial reports whether the file need not have all content. f may be nil.
func (f *Fetcher) IsPartial() bool { return f != nil && f.keep != All }

// Pushed records, from within a transaction, the places of a written batch's chunks, so that they
// can be evicted. Chunks whose place cannot be recorded stay in the file. f may be nil.
func (f *Fetcher) Pushed(tx *catalog.Tx, l *batchlog.Batch) {
	if !f.IsPartial() {
		return
	}
	for _, p := range LocationsIn(l) {
		if err := tx.PutLocations(&p); err != nil {
			return
		}
	}
	f.keeper.Wake()
}

// confirm implements replica.Confirm. It also runs within Close.
func (f *Fetcher) confirm(ctx context.Context, w replica.Whereabouts) error {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	defer context.AfterFunc(f.evicting, cancel)()
	b, err := f.open(ctx)
	if err != nil {
		return err
	}
	if err = confirm(ctx, b, w); errors.Is(err, replica.ErrNotThere) {
		if w.Locations, err = f.elsewhere(ctx, &w, err); err == nil {
			err = confirm(ctx, b, w)
		}
	}
	return err
}

// Close cancels requests in progress and stores the fetched content. After that, reads
// of content that is not in the file fail.
func (f *Fetcher) Close() {
	if f == nil {
		return
	}
	f.mu.Lock()
	again := f.closed
	f.closed = true
	f.mu.Unlock()
	if again {
		return
	}
	f.file.SetUpstream(nil)
	f.stop()
	f.work.Wait()
	impatience := time.AfterFunc(LastEviction, f.stopEvicting)
	f.keeper.Close()
	impatience.Stop()
	f.stopEvicting()
	if f.compressor != nil {
		f.compressor.Close()
	}
}

func (f *Fetcher) decompressor() (c *bucketformat.Compressor, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.compressor == nil {
		f.compressor, err = bucketformat.NewCompressor()
	}
	return f.compressor, err
}

// chunkSource is a Fetcher as the database sees it.
type chunkSource struct{ f *Fetcher }

// Used implements payload.Upstream.
func (r chunkSource) Used(chunk int64) { r.f.keeper.Used(chunk) }

// Expect implements payload.Upstream.
func (r chunkSource) Expect(ctx context.Context, chunks []replica.ChunkRef) {
	f := r.f
	if f.keep == All || f.coming(chunks[0].Chunk) {
		return
	}
	// Most chunks are local; if the first is, the others can wait until they are
	// reached.
	first, err := f.file.Whereabouts(ctx, chunks[:1])
	if err != nil || first[0].Chunk.Local() {
		return // the read itself will come across the error
	}
	there, err := f.whereabouts(ctx, chunks)
	if err == nil {
		f.start(f.withPack(ctx, there), nil)
	}
}

// coming reports whether a chunk is being fetched or has arrived.
func (f *Fetcher) coming(row int64) bool {
	f.mu.Lock()
	_, flying := f.flights[row]
	f.mu.Unlock()
	return flying || f.keeper.Has(row)
}

// Read implements payload.Upstream.
func (r chunkSource) Read(ctx context.Context, c *catalog.Chunk, data []byte) error {
	var moved *replica.PackLocations
	for {
		l, err := r.f.read(ctx, c, moved, data)
		if l == nil || !errors.Is(err, damage.Err) {
			return r.f.explain(ctx, err)
		}
		if moved, err = r.f.elsewhere(ctx, &replica.Whereabouts{Chunk: *c, Locations: l.places}, err); err != nil {
			return r.f.explain(ctx, err)
		}
	}
}

// read reads a chunk from a place or, if that is nil, from where it is known to be. It returns
// the flight that it waited for, if any.
func (f *Fetcher) read(ctx context.Context, c *catalog.Chunk, from *replica.PackLocations, data []byte) (*flight, error) {
	l, w := f.join(c.ID, data)
	for l == nil {
		if f.ctx.Err() != nil {
			return nil, errClosed
		}
		if f.keeper.Read(ctx, c, data) {
			return nil, nil
		}
		there, err := f.whereabouts(ctx, []replica.ChunkRef{{Chunk: c.ID, Size: c.Size}})
		if err != nil {
			return nil, fileError{err}
		}
		now := &there[0]
		if now.Chunk.Local() && now.Chunk.Offset != c.Offset && f.file.ReadRecord(ctx, &now.Chunk, data) == nil {
			return nil, nil // it came meanwhile
		}
		if now.Chunk.Digest != c.Digest {
			now.Chunk = *c // forgotten, and still being read
		}
		now.Locations = cmp.Or(from, now.Locations)
		if now.Locations == nil {
			if now.Locations, err = f.search(ctx, c); err != nil {
				return nil, err
			}
		}
		l, w = f.start(f.withPack(ctx, there), data)
	}
	return l, f.wait(ctx, l, w)
}

// fileError is an error of the file, not of the bucket.
type fileError struct{ error }

// search finds out from the log where a chunk is: only partial files record places.
func (f *Fetcher) search(ctx context.Context, c *catalog.Chunk) (*replica.PackLocations, error) {
	l, err := f.locate(ctx)
	if places := l.places(c); err != nil || places != nil {
		return places, err
	}
	return nil, errNotThere
}

// errNotThere: neither the file nor the bucket has a chunk.
var errNotThere = errors.New("the bucket does not have it, either")

// explain converts a fetch error to a database error.
func (f *Fetcher) explain(ctx context.Context, err error) error {
	if own, ok := errors.AsType[fileError](err); ok {
		return own.error
	}
	switch {
	case err == nil, ctx.Err() != nil && errors.Is(err, ctx.Err()):
		return err
	case errors.Is(err, errClosed):
		return &status.Error{Status: status.Closed, Message: err.Error()}
	case errors.Is(err, errExpired):
		return expiredError()
	case errors.Is(err, damage.Err):
		return &status.Error{Status: status.EvaluationFailed, Message: f.advise(err).Error(), Err: err}
	}
	return &status.Error{
		Status: status.Unavailable, Code: status.CodeNotLocal,
		Message: "the file does not have this content, and it could not be read from the bucket; try again when the bucket is reachable", Err: f.advise(err),
	}
}

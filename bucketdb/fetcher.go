package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/payload"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// getsTogether is how many requests for content are under way at a time. Each takes up
// to 8 MiB of memory beside the database's budget.
const getsTogether = 8

// lastEviction is how long Close waits for the bucket to confirm what is to be evicted.
const lastEviction = 2 * time.Second

// Fetcher lets reads of an open database fall back to a bucket for content that is
// missing or damaged in its file. Fetched content stays in the file, unless the file is
// open read-only or keeps less; see [Keep]. Close it before the database.
type Fetcher struct {
	file    rowsOfContent
	keep    Keep
	keeper  *replica.Keeper // nil when read-only
	timeout time.Duration

	bucket func(ctx context.Context) (*bucket, error)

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
	compressor *batch.Compressor // nil until it is needed
	closed     bool
	flights    map[int64]*flight // by the chunk's row
}

// rowsOfContent are what a Fetcher needs of a file.
type rowsOfContent interface {
	partialRows
	ReadRecord(ctx context.Context, c *catalog.Chunk, data []byte) error
	SetUpstream(r payload.Upstream)
}

// FetchOptions are the options of [Fetch]. A nil pointer means the zero value.
type FetchOptions struct {
	// Timeout is how long to wait for the next chunk of a request; zero means a minute.
	Timeout time.Duration
	// Problem is called for nonfatal problems, such as a full disk that has no room for
	// fetched content, one call at a time.
	Problem func(error)
}

// Fetch starts a Fetcher for an open database and the bucket that it replicates. It
// opens the store and makes requests only once something is missing, or is to be evicted.
func Fetch(ctx context.Context, db *stardust.DB, from func(context.Context) (objectstore.Store, error), options *FetchOptions) (*Fetcher, error) {
	var o FetchOptions
	if options != nil {
		o = *options
	}
	file := rowsOfFile(db)
	f := &Fetcher{file: file, timeout: o.Timeout}
	f.bucket = once(func(ctx context.Context) (*bucket, error) {
		store, err := from(ctx)
		if err == nil {
			store, err = withKeysOf(ctx, store, db, true)
		}
		if err != nil {
			return nil, err
		}
		b, err := open(ctx, store)
		if err == nil {
			err = checkOrigin(ctx, file, b)
		}
		return b, err
	})
	return f, f.begin(ctx, o.Problem)
}

// fetch lets reads of a live database go to its bucket.
func (l *live) fetch(ctx context.Context) error {
	file, ok := l.file.(rowsOfContent)
	if !ok {
		return nil // rows in memory have all content
	}
	l.content = &Fetcher{file: file, timeout: l.options.Timeout, bucket: func(context.Context) (*bucket, error) { return l.bucket, nil }}
	err := l.content.begin(ctx, l.bucket.tell)
	l.content.keeper.BoundWrites(int64(l.content.keep))
	return err
}

// once remembers the first success of fn.
func once(fn func(ctx context.Context) (*bucket, error)) func(ctx context.Context) (*bucket, error) {
	turn := make(chan struct{}, 1)
	var known *bucket
	return func(ctx context.Context) (*bucket, error) {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if known != nil {
			return known, nil
		}
		b, err := fn(ctx)
		if err == nil {
			known = b
		}
		return b, err
	}
}

func (f *Fetcher) begin(ctx context.Context, problem func(error)) (err error) {
	if f.keep, err = keepOf(ctx, f.file); err != nil {
		return err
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
		if problem != nil {
			mu.Lock()
			defer mu.Unlock()
			problem(err)
		}
	})
	f.file.SetUpstream(chunkSource{f})
	return nil
}

// confirm implements replica.Confirm. It also runs within Close.
func (f *Fetcher) confirm(ctx context.Context, w replica.Whereabouts) error {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	defer context.AfterFunc(f.evicting, cancel)()
	b, err := f.bucket(ctx)
	if err != nil {
		return err
	}
	if err = b.confirm(ctx, w); errors.Is(err, replica.ErrNotThere) {
		if w.Places, err = f.elsewhere(ctx, &w, err); err == nil {
			err = b.confirm(ctx, w)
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
	impatience := time.AfterFunc(lastEviction, f.stopEvicting)
	f.keeper.Close()
	impatience.Stop()
	f.stopEvicting()
	if f.compressor != nil {
		f.compressor.Close()
	}
}

func (f *Fetcher) decompressor() (c *batch.Compressor, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.compressor == nil {
		f.compressor, err = batch.NewCompressor()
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
	if f.keep == KeepAll || f.coming(chunks[0].Chunk) {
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
		f.launch(f.withPack(ctx, there), nil)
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
	var moved *replica.Places
	for {
		l, err := r.f.read(ctx, c, moved, data)
		if l == nil || !errors.Is(err, ErrDamaged) {
			return explainFetch(ctx, err)
		}
		if moved, err = r.f.elsewhere(ctx, &replica.Whereabouts{Chunk: *c, Places: l.places}, err); err != nil {
			return explainFetch(ctx, err)
		}
	}
}

// read reads a chunk from a place or, if that is nil, from where it is known to be. It returns
// the flight that it waited for, if any.
func (f *Fetcher) read(ctx context.Context, c *catalog.Chunk, from *replica.Places, data []byte) (*flight, error) {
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
		if now.Places = cmp.Or(from, now.Places); now.Places == nil {
			if now.Places, err = f.search(ctx, c); err != nil {
				return nil, err
			}
		}
		l, w = f.launch(f.withPack(ctx, there), data)
	}
	return l, f.wait(ctx, l, w)
}

// fileError is an error of the file, not of the bucket.
type fileError struct{ error }

// search finds out from the log where a chunk is: only partial files record chunk
// locations.
func (f *Fetcher) search(ctx context.Context, c *catalog.Chunk) (*replica.Places, error) {
	b, err := f.bucket(f.ctx)
	if err != nil {
		return nil, err
	}
	head, err := b.head(ctx)
	if err != nil {
		return nil, err
	}
	if head != nil && head.Expiring {
		l, err := f.locate(ctx)
		if places := l.places(c); err != nil || places != nil {
			return places, err
		}
	} else if head != nil && head.After.Chunk >= c.ID {
		_, l, err := b.search(ctx, head.Number, func(l *batchlog.Batch) (bool, error) { return l.After.Chunk >= c.ID, nil })
		if err != nil {
			return nil, err
		}
		for i, row := range l.Rows.Chunks {
			if row.Row == c.ID && row.Digest == c.Digest {
				var g group
				g.chunk(l, i)
				return &placesOf(g.packs)[0], nil
			}
		}
	}
	return nil, errNotThere
}

// errNotThere: neither the file nor the bucket has a chunk.
var errNotThere = errors.New("the bucket does not have it, either")

// explainFetch converts a fetch error to a database error.
func explainFetch(ctx context.Context, err error) error {
	if own, ok := errors.AsType[fileError](err); ok {
		return own.error
	}
	switch {
	case err == nil, ctx.Err() != nil && errors.Is(err, ctx.Err()):
		return err
	case errors.Is(err, errClosed):
		return &stardust.Error{Status: stardust.StatusClosed, Message: err.Error()}
	case errors.Is(err, errExpired):
		return expiredError()
	case errors.Is(err, ErrDamaged):
		return &stardust.Error{Status: stardust.StatusEvaluationFailed, Message: advise(err, pullRights).Error(), Err: err}
	}
	return &stardust.Error{
		Status: stardust.StatusUnavailable, Code: stardust.CodeNotLocal,
		Message: "the file does not have this content, and it could not be read from the bucket; try again when the bucket is reachable", Err: advise(err, pullRights),
	}
}

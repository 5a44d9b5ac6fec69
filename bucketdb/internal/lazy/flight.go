package lazy

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/objectstore"
)

// errClosed: the Fetcher was closed while content was on its way.
var errClosed = errors.New("the database is being closed")

// flight is a chunk on its way from the bucket, for everybody who waits for it.
// The Fetcher's mu guards it until it is done.
type flight struct {
	chunk   catalog.Chunk
	places  *replica.PackLocations // where it is read from
	waiters map[*waiter]struct{}
	ended   bool
	done    chan struct{}
	err     error
}

// waiter is the buffer of a caller waiting for a chunk.
type waiter struct{ data []byte }

// join returns the flight of a chunk if there is one, and registers the caller as a
// waiter.
func (f *Fetcher) join(row int64, data []byte) (*flight, *waiter) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.flights[row]
	if l == nil {
		return nil, nil
	}
	return l, l.join(data)
}

// join registers a waiter. The Fetcher's mu is held.
func (l *flight) join(data []byte) *waiter {
	w := &waiter{data}
	l.waiters[w] = struct{}{}
	return w
}

// wait returns when the chunk has come, or ctx ends.
func (f *Fetcher) wait(ctx context.Context, l *flight, w *waiter) error {
	select {
	case <-l.done:
		return l.err
	case <-ctx.Done():
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if l.ended { // its bytes may be being copied into w's buffer right now
		<-l.done
		return l.err
	}
	delete(l.waiters, w)
	return ctx.Err()
}

// start starts one request for the first chunk that is not yet in flight and the given
// chunks near it. If data is set, it registers a waiter on the very first chunk's
// flight and returns that flight, or nil if the chunk has just arrived.
func (f *Fetcher) start(there []replica.Whereabouts, data []byte) (*flight, *waiter) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.startLocked(there)
	l := f.flights[there[0].Chunk.ID]
	if l == nil || data == nil {
		return nil, nil
	}
	return l, l.join(data)
}

// startLocked is start without registering a waiter. f.mu is held.
func (f *Fetcher) startLocked(there []replica.Whereabouts) {
	if f.closed {
		return
	}
	var some []replica.Whereabouts
	for i := range there {
		w := &there[i]
		if _, flying := f.flights[w.Chunk.ID]; !flying && (i == 0 || !w.Chunk.Local()) && !f.keeper.Has(w.Chunk.ID) {
			some = append(some, *w)
		}
	}
	near := together(some)
	if len(near) == 0 {
		return
	}
	flights := make([]*flight, len(near))
	for i := range flights {
		l := &flight{chunk: near[i].Chunk, places: near[i].Locations, waiters: make(map[*waiter]struct{}), done: make(chan struct{})}
		flights[i], f.flights[l.chunk.ID] = l, l
	}
	all := request(near)
	f.work.Go(func() { f.fetch(&all, flights) })
}

// endAll ends flights with an error. f.mu is held.
func (f *Fetcher) endAll(flights []*flight, err error) {
	for _, l := range flights {
		if !l.ended {
			delete(f.flights, l.chunk.ID)
			l.ended, l.err = true, err
			close(l.done)
		}
	}
}

// fetch fetches the chunks of flights.
func (f *Fetcher) fetch(all *bucket.Request, flights []*flight) {
	err := f.run(f.ctx, all, func(_ *bucketformat.Chunk, _, data []byte) error {
		return f.deliver(f.ctx, flights[len(flights)-len(all.Chunks)], data)
	})
	if err != nil && f.ctx.Err() != nil {
		err = errClosed
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.endAll(flights, err)
}

// run makes a request. One that breaks off is repeated for the chunks that have not come.
func (f *Fetcher) run(ctx context.Context, all *bucket.Request, take bucket.TakeFunc) error {
	err := f.try(ctx, all, take)
	for attempt := 0; attempt < 4 && objectstore.IsTransient(err) && bucket.Again(ctx, attempt); attempt++ {
		err = f.try(ctx, all, take)
	}
	return err
}

// try fetches the chunks that have not arrived yet.
func (f *Fetcher) try(ctx context.Context, all *bucket.Request, take bucket.TakeFunc) error {
	select {
	case f.gets <- struct{}{}:
		defer func() { <-f.gets }()
	case <-ctx.Done():
		return ctx.Err()
	}
	b, err := f.open(ctx)
	if err != nil {
		return err
	}
	compressor, err := f.decompressor()
	if err != nil {
		return err
	}
	limited := silence.WithLimit(ctx, f.timeout)
	defer limited.Stop()
	err = b.Read(limited, all, compressor, func(c *bucketformat.Chunk, stored, data []byte) error {
		limited.Reset()
		return take(c, stored, data)
	})
	if err != nil && ctx.Err() == nil && errors.Is(limited.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%s sent nothing for %v", b.Store, f.timeout)
	}
	return err
}

// deliver hands a chunk to the file and to those who wait for it.
func (f *Fetcher) deliver(ctx context.Context, l *flight, data []byte) error {
	if err := f.file.Add(ctx, f.keeper, &l.chunk, data); err != nil {
		return err
	}
	f.mu.Lock()
	l.ended = true
	delete(f.flights, l.chunk.ID)
	f.mu.Unlock() // nobody joins or leaves any more
	for w := range l.waiters {
		copy(w.data, data)
	}
	close(l.done)
	return nil
}

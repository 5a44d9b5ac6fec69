package bucketdb

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/internal/silence"
	"github.com/stardustdb/stardust/objectstore"
)

// errClosed: the Fetcher was closed while content was on its way.
var errClosed = errors.New("the database is being closed")

// flight is a chunk on its way from the bucket, for everybody who waits for it.
// The Fetcher's mu guards it until it is done.
type flight struct {
	chunk  catalog.Chunk
	places *replica.Places // where it is read from
	wants  map[*want]struct{}
	landed bool
	done   chan struct{}
	err    error
}

// want is the buffer of a caller waiting for a chunk.
type want struct{ data []byte }

// join returns the flight of a chunk if there is one, and registers the caller as a
// waiter.
func (f *Fetcher) join(row int64, data []byte) (*flight, *want) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.flights[row]
	if l == nil {
		return nil, nil
	}
	return l, l.join(data)
}

// join registers a waiter. The Fetcher's mu is held.
func (l *flight) join(data []byte) *want {
	w := &want{data}
	l.wants[w] = struct{}{}
	return w
}

// wait returns when the chunk has come, or ctx ends.
func (f *Fetcher) wait(ctx context.Context, l *flight, w *want) error {
	select {
	case <-l.done:
		return l.err
	case <-ctx.Done():
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if l.landed { // its bytes may be being copied into w's buffer right now
		<-l.done
		return l.err
	}
	delete(l.wants, w)
	return ctx.Err()
}

// launch starts one request for the first chunk that is not yet in flight and the given
// chunks near it. If data is set, it registers a waiter on the very first chunk's
// flight and returns that flight, or nil if the chunk has just arrived.
func (f *Fetcher) launch(there []replica.Whereabouts, data []byte) (*flight, *want) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.takeOff(there)
	l := f.flights[there[0].Chunk.ID]
	if l == nil || data == nil {
		return nil, nil
	}
	return l, l.join(data)
}

// takeOff is launch without registering a waiter. f.mu is held.
func (f *Fetcher) takeOff(there []replica.Whereabouts) {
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
	near, _ := together(some)
	if len(near) == 0 {
		return
	}
	flights := make([]*flight, len(near))
	for i := range flights {
		l := &flight{chunk: near[i].Chunk, places: near[i].Places, wants: make(map[*want]struct{}), done: make(chan struct{})}
		flights[i], f.flights[l.chunk.ID] = l, l
	}
	all := request(near)
	f.work.Go(func() { f.fly(&all, flights) })
}

// landAll ends flights with an error. f.mu is held.
func (f *Fetcher) landAll(flights []*flight, err error) {
	for _, l := range flights {
		if !l.landed {
			delete(f.flights, l.chunk.ID)
			l.landed, l.err = true, err
			close(l.done)
		}
	}
}

// fly fetches chunks. A request that breaks off is repeated for those that have not come.
func (f *Fetcher) fly(all *packFetch, flights []*flight) {
	err := f.try(all, flights)
	for attempt := 0; attempt < 4 && objectstore.IsTransient(err) && again(f.ctx, attempt); attempt++ {
		err = f.try(all, flights)
	}
	if err != nil && f.ctx.Err() != nil {
		err = errClosed
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.landAll(flights, err)
}

// try fetches the chunks that have not arrived yet.
func (f *Fetcher) try(all *packFetch, flights []*flight) error {
	select {
	case f.gets <- struct{}{}:
		defer func() { <-f.gets }()
	case <-f.ctx.Done():
		return f.ctx.Err()
	}
	b, err := f.bucket(f.ctx)
	if err != nil {
		return err
	}
	compressor, err := f.decompressor()
	if err != nil {
		return err
	}
	ctx := silence.WithLimit(f.ctx, f.timeout)
	defer ctx.Stop()

	rest := *all
	for len(flights) > 0 && flights[0].landed {
		flights, rest.chunks, rest.places = flights[1:], rest.chunks[1:], rest.places[1:]
	}
	if len(flights) == 0 {
		return nil
	}
	rest.bucket, rest.compressor = b, compressor
	rest.received = func(replica.Chunk, batch.Place) { ctx.Reset() }
	rest.to = &landing{f, flights}
	err = rest.run(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%s sent nothing for %v", b.store, f.timeout)
	}
	return err
}

// landing hands chunks, which come in the order of their flights, to those who wait.
type landing struct {
	f       *Fetcher
	flights []*flight
}

func (a *landing) Add(ctx context.Context, _ replica.Chunk, data []byte) error {
	f, l := a.f, a.flights[0]
	if err := f.file.Add(ctx, f.keeper, &l.chunk, data); err != nil {
		return err
	}
	a.flights = a.flights[1:]
	f.mu.Lock()
	l.landed = true
	delete(f.flights, l.chunk.ID)
	f.mu.Unlock() // nobody joins or leaves any more
	for w := range l.wants {
		copy(w.data, data)
	}
	close(l.done)
	return nil
}

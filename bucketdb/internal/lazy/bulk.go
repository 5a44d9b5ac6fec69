package lazy

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// Bulk implements payload.BulkUpstream. A file that keeps whole packs reads by packs anyway.
func (r chunkSource) Bulk() bool { return r.f.keep != All && r.f.keep != Packs }

// ReadAll implements payload.BulkUpstream.
func (r chunkSource) ReadAll(ctx context.Context, chunks []*payload.Wanted) {
	f := r.f
	bulk := &bulkRead{Fetcher: f, left: make(map[int64]*payload.Wanted, len(chunks))}
	for _, w := range chunks {
		bulk.left[w.Chunk.ID] = w
	}
	var err error
	if len(chunks) > 0 && f.enter() {
		defer f.work.Done()
		err = bulk.all(ctx)
	}
	if errors.Is(err, damage.Err) || ctx.Err() != nil || f.ctx.Err() != nil {
		err = nil // a read of each chunk tells which of them that concerns
	}
	for _, w := range bulk.left {
		w.Deliver(nil, f.explain(ctx, err))
	}
}

// enter adds to the work that Close waits for, unless that has begun.
func (f *Fetcher) enter() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.work.Add(1)
	}
	return !f.closed
}

// bulkRead is one ReadAll under way.
type bulkRead struct {
	*Fetcher
	settling sync.Mutex
	left     map[int64]*payload.Wanted // by row
}

// all fetches the chunks, and follows those that a GC has moved.
func (r *bulkRead) all(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	err := r.round(ctx)
	if !errors.Is(err, damage.Err) {
		return err
	}
	r.metDamage.Store(true)
	if _, err := r.locate(ctx); err != nil {
		return err
	}
	return r.round(ctx)
}

// round asks for the chunks that are left. One request's failure does not end the others.
func (r *bulkRead) round(ctx context.Context) error {
	requests, err := r.requests(ctx)
	if err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(getsTogether)
	take := func(c *bucketformat.Chunk, _, data []byte) error { return r.take(ctx, c, data) }
	exactly := r.exactly(ctx)
	for i := range requests {
		ctx := ctx
		if requests[i].IsPartial() && !r.metDamage.Load() {
			ctx = exactly
		}
		group.Go(func() error { return r.run(ctx, &requests[i], take) })
	}
	return group.Wait()
}

func (r *bulkRead) requests(ctx context.Context) (bucket.Requests, error) {
	there := make([]replica.Whereabouts, 0, len(r.left))
	for _, row := range slices.Sorted(maps.Keys(r.left)) {
		if !r.coming(row) {
			there = append(there, replica.Whereabouts{Chunk: r.left[row].Chunk})
		}
	}
	moved := r.unstored()
	if err := r.file.Locate(ctx, there); err != nil {
		return nil, fileError{err}
	}
	moved.correct(there)
	chunks, sizes := make([]bucketformat.Chunk, 0, len(there)), make(map[bucketformat.Name]int64)
	for i, w := range there {
		if w.Locations != nil {
			chunks = append(chunks, chunkAt(&there[i]))
			sizes[w.Locations.Pack] = w.Locations.Size
		}
	}
	if _, err := r.open(ctx); err != nil { // once, and not for each request
		return nil, err
	}
	return bucket.ThriftyRequests(chunks, sizes), nil
}

// take verifies a chunk, and hands it to the plan and to a file that keeps what it reads.
func (r *bulkRead) take(ctx context.Context, c *bucketformat.Chunk, data []byte) (err error) {
	r.settling.Lock()
	w := r.left[c.Row]
	r.settling.Unlock()
	if r.keeper != nil {
		err = r.file.Add(ctx, r.keeper, &w.Chunk, data)
	} else {
		err = c.Verify(data)
	}
	if err != nil {
		return err
	}
	w.Deliver(bytes.Clone(data), nil)
	r.settling.Lock()
	defer r.settling.Unlock()
	delete(r.left, c.Row)
	return nil
}

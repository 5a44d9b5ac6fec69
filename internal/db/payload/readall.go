package payload

import (
	"cmp"
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// ReadAll fills data, of the payload's size, with all of it. Chunks are verified in place, several at
// a time, so it needs nothing of the memory budget. After an error, data is all zeros.
func (r *Reader) ReadAll(ctx context.Context, data []byte) (err error) {
	switch {
	case r.cached == nil && len(data) > 0 && catalog.IsAtOnce(ctx):
		return catalog.ErrWouldWait
	case r.draft != nil:
		_, err = r.draft.readAt(ctx, data, 0)
	case r.cached != nil:
		copy(data, r.cached.data)
	case r.only != nil:
		err = r.readRepeated(ctx, r.onlySpan(), data)
	case r.whole && r.isAppended():
		err = r.readAppended(ctx, data)
	default:
		err = r.readChunks(ctx, data)
	}
	if err == nil {
		return nil
	}
	clear(data)
	return r.store.gone(ctx, &r.payload, err)
}

func (r *Reader) readChunks(ctx context.Context, data []byte) error {
	group, inGroup := errgroup.WithContext(ctx)
	group.SetLimit(readAheadChunks)
	var err error
	for offset := int64(0); offset < r.payload.Size && err == nil && inGroup.Err() == nil; {
		var spans []span
		for len(spans) < 2 && offset < r.payload.Size && err == nil {
			var at span
			at, err = r.locate(ctx, offset)
			if err == nil {
				r.store.expect(ctx, at)
				at.byChecksum = r.byChecksum.Load()
				spans, offset = append(spans, at), at.end()
			}
		}
		group.Go(func() error { return r.store.readSpans(ctx, spans, data) })
	}
	return cmp.Or(group.Wait(), err, ctx.Err())
}

// readSpans reads chunks into their places in a payload's bytes.
func (s *Store) readSpans(ctx context.Context, spans []span, data []byte) error {
	reads := make([]chunkRead, len(spans))
	errs := make([]error, len(spans))
	for i, at := range spans {
		reads[i] = chunkRead{at, data[at.start:at.end()], func(_ catalog.Chunk, err error) { errs[i] = err }}
	}
	var work sync.WaitGroup
	s.readAll(ctx, &work, reads)
	work.Wait()
	return cmp.Or(errs...)
}

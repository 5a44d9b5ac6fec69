package payload

import (
	"context"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Prefetch brings what the file lacks of some payloads into the cache, with few requests, up to the share
// of downloads. Unlike a [Plan] it holds no memory afterwards, so it suits a reader that may stall.
// It only saves time, and leaves errors to the reads. It returns how many payloads it has begun.
func (s *Store) Prefetch(ctx context.Context, payloads []digest.Digest) (begun int) {
	plan := s.NewPlan(ctx)
	if plan == nil {
		return len(payloads)
	}
	defer plan.Close()
	missing, bytes := make(map[int64]*Wanted), int64(0)
	for isFull := false; !isFull && begun < len(payloads); begun++ {
		for c := range plan.NewRead(payloads[begun], nil, Destination{}).chunks {
			isFull = bytes+c.Size > s.memory.limit/downloadShare
			if isFull {
				break
			}
			if !c.Local() && !s.cache.has(c.ID) && missing[c.ID] == nil {
				missing[c.ID] = &Wanted{Chunk: *c, done: make(chan struct{})}
			}
			bytes += c.Size
		}
	}
	if s.loads.bytes.Acquire(ctx, bytes) != nil {
		return begun
	}
	defer s.loads.bytes.Release(bytes)
	plan.upstream.ReadAll(ctx, slices.Collect(maps.Values(missing)))
	for row, w := range missing {
		if w.data != nil {
			s.Offer(row, w.data)
		}
	}
	return begun
}

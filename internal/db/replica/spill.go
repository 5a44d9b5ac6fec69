package replica

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Bounds on the bytes that are written between two evictions. Each step costs a round trip.
const (
	leastStep = 1 << 20
	mostStep  = 256 << 20
)

// BoundWrites keeps the content of a file whose commits go upstream within about limit bytes,
// and within half of the disk's room, also while uploads are under way; see [payload.SpillOptions]. It does nothing if the Keeper evicts
// nothing, and is called at most once.
func (k *Keeper) BoundWrites(limit int64) {
	if k == nil || k.evictor == nil || limit <= 0 {
		return
	}
	if free, known := system.FreeSpace(filepath.Dir(k.db.Path())); known {
		used, _ := k.db.parts.Heap.Used() // trim reports that error
		limit = min(limit, (used+int64(free))/2)
	}
	step := min(max(limit/2, leastStep), mostStep)
	k.db.parts.Payloads.SetSpill(payload.SpillOptions{
		MaxUncommittedBytes: max(limit/8, leastStep), EvictIntervalBytes: step,
		Commit: func(ctx context.Context, write func(*catalog.Tx) error) error {
			_, err := k.db.parts.Queue.Commit(ctx, commit.Write{PublishesChunks: true, Local: true, Plan: func(p *commit.Plan) error { return write(p.Tx()) }})
			return err
		},
		Evict: func(ctx context.Context) {
			if err := k.evictor.trim(ctx, step); err != nil && ctx.Err() == nil {
				k.problem(fmt.Errorf("make room in the file: %w", err))
			}
		},
	})
}

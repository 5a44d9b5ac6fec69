package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/heap"
	"github.com/stardustdb/stardust/internal/payload"
)

// After a crash the records of the newest chunks are examined before the file
// is changed: in a copy that was made while somebody wrote, they may be
// missing.
const (
	proofChunks = 20_000
	proofBytes  = 256 << 20
)

// proof checks a file that was not closed cleanly for missing chunks of its last
// commits, and, where the log is missing, tables from different points in time.
func (f *File) proof(ctx context.Context, v *catalog.View) error {
	if lacking := f.Container.Accepted(); lacking != nil {
		if err := v.FirstProblem(ctx); err != nil {
			return fmt.Errorf("its tables are from different points in time (%w); salvage what is left: %w", lacking, err)
		}
		return nil
	}
	if !f.Container.Recovered() {
		return nil
	}
	chunks, bytes := 0, int64(0)
	var missing error
	err := v.NewestChunks(func(c *catalog.Chunk) bool {
		if !c.Local() {
			return true
		}
		chunks++
		bytes += min(c.Size, heap.BlockSize)
		err := f.Heap.Probe(payload.Place(c), c.Digest)
		if err != nil && payload.IsDamage(err) {
			missing = fmt.Errorf("%w: chunk %v of its last commits is not there: %w", container.ErrTornCopy, c.Digest, err)
			return false
		}
		return chunks < proofChunks && bytes < proofBytes
	})
	return errors.Join(err, missing)
}

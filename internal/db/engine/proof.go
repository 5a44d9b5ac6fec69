package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// After a crash the records of the newest chunks are examined before the file
// is changed: in a copy that was made while somebody wrote, they may be
// missing.
const (
	proofChunks = 20_000
	proofBytes  = 256 << 20
	// To examine so many takes about as long as to find out which were acknowledged.
	proofBlindly = 256
)

// proof checks a file that was not closed cleanly for missing chunks of its last
// commits, and, where the log is missing, tables from different points in time.
func (e *Engine) proof(ctx context.Context, v *catalog.View) error {
	if lacking := e.Container.Accepted(); lacking != nil {
		if err := v.FirstProblem(ctx); err != nil {
			return fmt.Errorf("its tables are from different points in time (%w); salvage what is left: %w", lacking, err)
		}
		return nil
	}
	if e.Container.WithoutLastCommit() {
		return e.proofWithoutLastCommit(ctx, v)
	}
	if !e.Container.Unacknowledged() || e.options.AcceptMissingChunks {
		return nil
	}
	chunks, bytes := 0, int64(0)
	var missing error
	// This chunk and all older ones were durable before any copy began: they can have only plain damage.
	acknowledged := sync.OnceValue(func() int64 { return e.lastAcknowledgedChunk(ctx) })
	err := v.NewestChunks(func(c *catalog.Chunk) bool {
		if !c.Local() || e.copyEnds[c.Offset] != 0 {
			return true
		}
		if chunks >= proofBlindly && c.ID <= acknowledged() {
			return false
		}
		chunks++
		bytes += min(c.Size, heap.BlockSize)
		err := e.Heap.Probe(payload.Place(c), c.Digest)
		if err == nil || !payload.IsDamage(err) {
			return chunks < proofChunks && bytes < proofBytes
		}
		if c.ID > acknowledged() {
			missing = fmt.Errorf("%w: chunk %v of its last commits is not there: %w", container.ErrTornCopy, c.Digest, err)
		}
		return false
	})
	return errors.Join(err, missing)
}

// proofWithoutLastCommit makes sure that an earlier writer has gone on without the log's last commit. It
// has then cut the file exactly where the state before ends, and no checkpoint has mixed the two states.
func (e *Engine) proofWithoutLastCommit(ctx context.Context, v *catalog.View) error {
	end, err := e.lastRecord(v)
	if err != nil {
		return err
	}
	if !e.Container.EndsAt(end) {
		return container.ErrTruncated
	}
	return v.FirstProblem(ctx)
}

// lastAcknowledgedChunk returns the id of the newest chunk of the commits that the file
// itself records, or zero when that cannot be told.
func (f *File) lastAcknowledgedChunk(ctx context.Context) (id int64) {
	_ = f.Container.Acknowledged(func(dsn string) error { // unreadable tables vouch for no chunk
		tables, err := catalog.Open(dsn, catalog.Options{ReadOnly: true, Readers: 1})
		if err != nil {
			return err
		}
		defer tables.Close()
		return tables.ReadOne(ctx, catalog.Live, func(v *catalog.View) error {
			return v.NewestChunks(func(c *catalog.Chunk) bool {
				id = c.ID
				return false
			})
		})
	})
	return id
}

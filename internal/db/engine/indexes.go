package engine

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// buildIndexes adds the indexes for queries if the file lacks them. Queries work without them, so a failure is only
// logged. retry repeats a build that has failed, even if the disk has no more room than it had.
func (e *Engine) buildIndexes(ctx context.Context, retry bool) {
	err := e.Catalog.BuildIndexes(ctx, catalog.IndexOptions{FreeSpace: e.Container.FreeSpace, Progress: e.reportIndexing, Retry: retry})
	if err != nil && ctx.Err() == nil {
		_ = e.emptyWAL() // gives back the room that the build has taken; the next checkpoint does so too
		e.warnOfMissingIndexes(err)
	}
}

func (e *Engine) reportIndexing(done float64) {
	if e.options.Indexing != nil {
		e.options.Indexing(done)
	}
}

// dropIndexes gives up the indexes on a full disk, and reports whether the file had them.
func (e *Engine) dropIndexes() bool {
	if e.Queue != nil && e.Queue.IsOnHold() {
		return false
	}
	dropped, _ := e.Catalog.DropIndexes(context.Background()) // the error of the caller's write says more
	if dropped {
		e.warnOfMissingIndexes(catalog.ErrFull)
	}
	return dropped
}

func (e *Engine) warnOfMissingIndexes(cause error) {
	e.options.Logger.Warn("queries are slower until a compaction has room to build their indexes", "path", e.Container.Path(), "error", cause)
}

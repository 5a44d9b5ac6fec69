package bucketdb

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/db/commit"
)

// liveCounters counts what a live database reports in a [Status].
type liveCounters struct{ commits, failedCommits, failedReads atomic.Int64 }

// countCommitFailure counts err as a failed commit, unless the commit will be tried again or its caller has given
// up. It returns err, which may be nil.
func (c *liveCounters) countCommitFailure(ctx context.Context, err error) error {
	if err != nil && ctx.Err() == nil && !errors.Is(err, commit.ErrUpstreamAhead) {
		c.failedCommits.Add(1)
	}
	return err
}

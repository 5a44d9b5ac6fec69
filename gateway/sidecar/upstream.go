package sidecar

import (
	"context"
	"log/slog"

	"github.com/stardustdb/stardust/internal/store/limit"
	"github.com/stardustdb/stardust/internal/store/logging"
	objectmetrics "github.com/stardustdb/stardust/internal/store/metrics"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/store/throttle"
	"github.com/stardustdb/stardust/objectstore"
)

// countedUpstream returns the upstream with its calls counted and timed, and logged when the log is that detailed.
func (o *Options) countedUpstream(collectors *objectmetrics.Collectors) objectstore.Store {
	store := objectmetrics.New(o.Upstream, collectors)
	if o.Logger.Enabled(context.Background(), slog.LevelDebug) {
		store = logging.New(store, o.Logger)
	}
	return store
}

// limitedUpstream wraps the upstream in the configured limits, and in retries on top of those. Time
// spent waiting for the limits does not count toward a call's duration.
func (o *Options) limitedUpstream(store objectstore.Store) objectstore.Store {
	if o.UpstreamBytesPerSecond > 0 {
		store = throttle.New(store, &throttle.Options{BytesPerSecond: o.UpstreamBytesPerSecond})
	}
	store = limit.NewWithHeadsApart(store, o.UpstreamCalls) // a client that pauses in a miss must not hold up the confirmation of a copy
	if o.UpstreamRetries != 0 {
		store = retry.New(store, &retry.Options{MaxRetries: o.UpstreamRetries, Logger: o.Logger})
	}
	return store
}

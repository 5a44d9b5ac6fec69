package sidecar

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/eviction"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	objectmetrics "github.com/stardustdb/stardust/internal/store/metrics"
	"github.com/stardustdb/stardust/mirror"
)

// Sidecar is a mirror behind an S3 endpoint, with pages that show how it is
// doing. It is an http.Handler, safe for concurrent use. Close it after the
// server has shut down.
type Sidecar struct {
	options  Options
	mirror   *mirror.Mirror
	database databasePolicy // nil with another policy
	calls    *objectmetrics.Collectors
	endpoint *s3.Handler
	pages    map[string]http.Handler

	cancel context.CancelFunc
	work   sync.WaitGroup
	start  atomic.Pointer[startupState]
	ready  chan struct{}
	// admitted says that /readyz has stopped waiting for an upstream that is down; see warmUp.
	admitted atomic.Bool
}

// New opens the mirror and starts to warm it. ctx bounds New only.
//
// It returns an error that names what is missing or wrong in the options, and
// the mirror's InvalidConfig or Local for a directory that is not this sidecar's to use.
// A disk that is full, read-only or frozen is no error: the sidecar starts degraded.
func New(ctx context.Context, options Options) (*Sidecar, error) {
	if options.Logger == nil {
		options.Logger = slog.New(slog.DiscardHandler)
	}
	if err := options.check(); err != nil {
		return nil, err
	}
	options.Logger = withRepeatLimit(options.Logger, options.clock())
	calls := objectmetrics.NewCollectors(prometheus.Labels{"store": "upstream"})
	options.Upstream = options.limitedUpstream(options.countedUpstream(calls))
	policy, database, err := options.policy()
	if err != nil {
		return nil, err
	}
	m, err := mirror.Open(ctx, options.Dir, options.Upstream, policy, options.mirrorOptions(database))
	if err != nil {
		return nil, err
	}
	s := &Sidecar{options: options, mirror: m, database: database, calls: calls, ready: make(chan struct{})}
	s.start.Store(&startupState{})
	cache := eviction.Of(policy)
	metrics, err := newMetrics(s, cache != nil)
	if err == nil {
		front := &fallbackStore{
			Mirror: m, upstream: options.Upstream, identity: cmp.Or(options.Mirror.Identity, options.Upstream.String()),
			clock: options.clock(), metrics: metrics, logger: options.Logger, policy: policy, cache: cache,
		}
		s.endpoint, err = s3.NewHandler(front, options.endpointOptions(front, func(o s3.Observation) {
			metrics.observe(o)
			s.logRefusal(o)
		}))
	}
	if err != nil {
		return nil, errors.Join(err, m.Close())
	}
	s.pages = s.newPages(metrics)
	background, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.work.Go(func() { s.warmUp(background) })
	return s, nil
}

// ServeHTTP serves a page or, for every other path, the S3 endpoint.
func (s *Sidecar) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if page, ok := s.pages[strings.TrimPrefix(r.URL.Path, "/")]; ok {
		page.ServeHTTP(w, r)
		return
	}
	s.endpoint.ServeHTTP(w, r)
}

// logRefusal logs a request that was refused for a reason that a person must remove. Clients
// such as SlateDB repeat it silently and forever.
func (s *Sidecar) logRefusal(o s3.Observation) {
	if o.Code == s3err.NoSuchBucket.Code() {
		s.options.Logger.Warn("refused a request for a bucket that is not there", "operation", o.Operation,
			"bucket", o.Bucket, "served", s.options.Bucket, "code", o.Code, "error", o.Err)
	}
	if o.Status == http.StatusBadRequest || o.Status == http.StatusForbidden || o.Status == http.StatusNotImplemented {
		s.options.Logger.Warn("refused a request", "operation", o.Operation, "key", o.Key, "status", o.Status, "code", o.Code, "error", o.Err,
			"read_only", s.options.ReadOnly)
	}
}

// Mirror returns the mirror, for its statistics. The sidecar closes it.
func (s *Sidecar) Mirror() *mirror.Mirror { return s.mirror }

// Ready returns a channel that is closed once the sidecar is ready: it has reached its
// upstream, and tried to download all that it keeps. [Sidecar.Status] says what is missing.
func (s *Sidecar) Ready() <-chan struct{} { return s.ready }

// Close ends the background work and closes the mirror. Call it when no request is
// under way any more. If the local disk fails then, because it is full perhaps, only
// the startup index is lost: that is logged but not returned as an error.
func (s *Sidecar) Close(ctx context.Context) error {
	s.cancel()
	s.work.Wait()
	err := s.mirror.Close()
	if local, ok := errors.AsType[*mirror.Local](err); ok {
		s.options.Logger.Warn("local disk failed during shutdown; the next start will be slower", "error", local)
		err = nil
	}
	return errors.Join(s.endpoint.Close(ctx), err)
}

package sidecar

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/control"
	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// startupState is the progress of the sidecar's first warm-up.
type startupState struct {
	ready bool
	err   error // the error of the warming step that is being retried
}

const (
	// warmPause is how long to wait before a step of warming is tried again.
	warmPause = 5 * time.Second
	// warmPoll is how often warming looks whether the downloads have ended.
	warmPoll = 20 * time.Millisecond
	// outageAfter is how long the upstream must fail at the start before a sidecar that can do without it is ready.
	outageAfter = 10 * time.Second
	// retryPatience is longer than the mirror's longest pause after a failed download.
	retryPatience = 35 * time.Second
)

// warmUp makes the sidecar ready. It retries until that succeeds: an upstream that is down now
// will be up again.
func (s *Sidecar) warmUp(ctx context.Context) {
	clock := s.options.clock()
	began := clock.Now()
	for err := s.warmOnce(ctx); err != nil; err = s.warmOnce(ctx) {
		if ctx.Err() != nil {
			return
		}
		s.start.Store(&startupState{err: err})
		if objectstore.IsTransient(err) && clock.Now().Sub(began) >= outageAfter && s.canServeWithoutUpstream() {
			s.admitted.Store(true) // a sidecar that had not restarted would be ready too
		}
		s.options.Logger.Warn("warming failed; will retry", "error", err)
		if clock.Sleep(ctx, warmPause) != nil {
			return
		}
	}
	s.start.Store(&startupState{})
	for !s.hasTriedAllDownloads() || s.mayStillProgress(ctx) {
		if clock.Sleep(ctx, warmPoll) != nil {
			return
		}
	}
	s.start.Store(&startupState{ready: true})
	s.options.Logger.Info("ready", "state", string(s.health().state))
	close(s.ready)
}

// canServeWithoutUpstream reports whether the sidecar is of use without its upstream. A SlateDB needs its manifests.
func (s *Sidecar) canServeWithoutUpstream() bool {
	return s.options.WriteOnce && s.database == nil && s.mirror.Handle().Stats().Objects > 0
}

// warmOnce reaches the upstream, and shows the policy the latest manifest if there is one.
func (s *Sidecar) warmOnce(ctx context.Context) error {
	// Even with nothing to warm: a sidecar that is ready has reached its upstream.
	err := s.probeUpstream(ctx)
	if err != nil || s.database == nil {
		return err
	}
	err = s.database.warmAtStart(ctx, s.mirror.Handle())
	if errors.Is(err, slateformat.ErrNoDatabase) || control.IsUnmirrorable(err) { // the policy reports that, and tries again
		return nil
	}
	return err
}

// hasTriedAllDownloads reports whether waiting longer for the first downloads is of no use to clients.
func (s *Sidecar) hasTriedAllDownloads() bool {
	handle := s.mirror.Handle()
	w := handle.Warmth()
	switch {
	case handle.DiskErr() != nil && !errors.Is(handle.DiskErr(), mirror.ErrDiskStalled): // a stall is only a pause
		return true
	case !w.Listed && !errors.Is(w.Err, objectstore.ErrPermissionDenied), w.Missing > w.Failing:
		return false
	case w.Failing == 0, errors.Is(w.Err, objectstore.ErrNotFound), control.IsUnmirrorable(w.Err):
		return true
	case s.database == nil && errors.Is(w.Err, objectstore.ErrPermissionDenied):
		return true // the upstream knows the credentials, and clients may need none of these objects
	}
	// An upstream that has delivered nothing would fail the clients too.
	_, local := errors.AsType[*mirror.Local](w.Err)
	return local || handle.Stats().Objects > 0
}

// mayStillProgress reports whether downloads that have failed for a passing reason deserve more time. They
// do while the upstream is down, and as long as their retries bring any object.
func (s *Sidecar) mayStillProgress(ctx context.Context) bool {
	handle := s.mirror.Handle()
	before := handle.Warmth()
	if before.Failing == 0 || !objectstore.IsTransient(before.Err) {
		return false
	}
	if s.probeUpstream(ctx) != nil {
		_ = s.options.clock().Sleep(ctx, warmPause) // the caller sees the end of ctx
		return true
	}
	for range retryPatience / time.Second {
		if s.options.clock().Sleep(ctx, time.Second) != nil || handle.Warmth().Missing != before.Missing {
			return true
		}
	}
	return false
}

// probeUpstream asks the upstream for one object of those that are kept. It is not retried here, so that
// the pages can show its error. An upstream that knows the credentials and denies the list was
// reached: the program may have no right to list, or only elsewhere.
func (s *Sidecar) probeUpstream(ctx context.Context) error {
	if o := s.options.Mirror; !o.WithoutStallTimeout {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cmp.Or(o.StallTimeout, mirror.DefaultStallTimeout))
		defer cancel()
	}
	options := &objectstore.ListOptions{Prefix: s.options.prefix(), Extensions: objectstore.WithExtension(objectstore.Extensions{}, retry.Once{})}
	for _, err := range s.options.Upstream.List(ctx, options) {
		if errors.Is(err, objectstore.ErrPermissionDenied) {
			return nil
		}
		return err
	}
	return nil
}

// prefix returns a prefix under which objects are kept.
func (o *Options) prefix() string {
	switch retention := o.Mirror.Retention; {
	case o.Databases != nil:
		return o.Databases.Prefixes()[0]
	case o.Database != nil && o.Database.Root != nil:
		return slateformat.ManifestPath(slateformat.RootOf(string(*o.Database.Root)), 0).Parent() + "/"
	case !o.Warm && retention != nil && len(retention.Prefixes) > 0:
		return retention.Prefixes[0]
	}
	return o.WarmPrefix
}

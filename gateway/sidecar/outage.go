package sidecar

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	objectmetrics "github.com/stardustdb/stardust/objectstore/metrics"
)

// An outage is a time in which the bucket answers no call at all. Only then may a copy answer in its
// place, so a bucket that is merely busy must never look like one that is down.
//
// A client's call cannot tell: it may be waiting for one of the sidecar's own limits. So a call that
// fails or takes long only raises a doubt. The sidecar then probes the bucket with HEADs, past those
// limits, until one is answered. The bucket is down once that has gone on for outageAfter, and no
// other call was answered in that time. A refusal is an answer, and so is throttling.
//
// An idle sidecar probes too. Otherwise the first read in a long outage would wait for all of
// outageAfter, which is longer than some clients do.

const (
	outageAfter = 10 * time.Second
	// probeInterval is the pause between probes, and probeTimeout how long one waits for its answer.
	probeInterval = 500 * time.Millisecond
	probeTimeout  = 15 * time.Second
	// idleProbe is the pause between probes while nothing is in doubt, and no other call is answered.
	idleProbe = 4 * time.Second
)

// outageDetector knows whether the bucket is down. A nil outage never says so. It may be used concurrently.
type outageDetector struct {
	bucket objectstore.Store // the store to probe, without limits and retries
	// uncounted is the store for idle probes. It bypasses the metrics, where their refusals would raise an operator's
	// alerts.
	uncounted objectstore.Store
	calls     *objectmetrics.Collectors
	after     time.Duration // outageAfter
	// clock is the system's, by which clients give up too.
	clock mirror.SystemClock

	doubted atomic.Bool
	since   atomic.Pointer[time.Time] // when the probes began; nil while there are none
}

// requestProbe asks for the bucket to be probed, after a call has failed or taken long.
func (o *outageDetector) requestProbe() {
	if o != nil {
		o.doubted.Store(true)
	}
}

// isDown reports whether the bucket is down now.
func (o *outageDetector) isDown() bool {
	if o == nil {
		return false
	}
	since, start := o.since.Load(), o.clock.Now().Add(-o.after)
	return since != nil && !since.After(start) && !o.calls.LastAnswer().After(start)
}

// watch probes the bucket after a failed or slow call, and after a silence, until ctx ends.
func (o *outageDetector) watch(ctx context.Context) {
	var probed time.Time
	for o.clock.Sleep(ctx, probeInterval) == nil {
		now, bucket := o.clock.Now(), o.bucket
		doubted := o.doubted.Swap(false) || isOutageError(o.calls.Failure())
		if !doubted && o.since.Load() == nil {
			if min(now.Sub(probed), now.Sub(o.calls.LastAnswer())) < idleProbe {
				continue
			}
			bucket = o.uncounted
		}
		probed = now
		o.since.CompareAndSwap(nil, &now)
		if !isOutageError(probe(ctx, bucket)) {
			o.since.Store(nil)
		}
	}
}

// probe tests whether a bucket is reachable, by asking for a key that no object has. Any answer
// will do.
func probe(ctx context.Context, bucket objectstore.Store) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err := bucket.Get(ctx, identityKey, &objectstore.GetOptions{Head: true})
	return err
}

// isOutageError reports whether a call has failed as calls do in an outage.
func isOutageError(err error) bool {
	ownLimit := system.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
	return objectstore.IsTransient(err) && !objectstore.IsThrottled(err) && !ownLimit
}

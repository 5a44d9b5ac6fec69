package bucketurl

import (
	"context"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// A job says that it waits after firstNotice, and again after each noticeEvery.
	firstNotice, noticeEvery = time.Second, time.Minute
	// longestWait is the longest time between two attempts, and so until Ctrl-C is noticed.
	longestWait = 3 * time.Second
	// A request waits for a silent server at least and at most so long.
	shortestSilence, longestSilence = 5 * time.Second, time.Minute
)

// Outage lets calls wait for a bucket that does not answer. It is safe for concurrent use.
type Outage struct {
	timeout time.Duration
	isJob   bool
	stopped <-chan struct{}
	notice  NoticeFunc

	mu           sync.Mutex
	told, gaveUp time.Time
	hung         error // the error that the job gave up with, if the server was silent
}

// NoticeFunc is told now and then that a call to a URL waits, for how much longer, and why.
type NoticeFunc func(url string, left time.Duration, err error)

// NewOutage returns the Outage of a program that lives on after a failure. Each of its calls waits for the whole timeout.
func NewOutage(timeout time.Duration, notice NoticeFunc) *Outage {
	return &Outage{timeout: timeout, notice: notice}
}

// NewJobOutage returns the Outage of a job that ends with ctx. Once one call has given up, those after it do so at once, or
// each file of an export would wait anew.
func NewJobOutage(ctx context.Context, timeout time.Duration, notice NoticeFunc) *Outage {
	return &Outage{timeout: timeout, isJob: true, stopped: ctx.Done(), notice: notice}
}

// retryOptions returns the options for retrying the calls to a URL. A command that does not wait
// out outages has a nil Outage, and makes a fixed number of attempts.
func (w *Outage) retryOptions(url string, retries objectstore.Retries) *retry.Options {
	if w == nil || retries == objectstore.NoRetries {
		return &retry.Options{MaxRetries: retries}
	}
	return &retry.Options{
		MaxRetries: objectstore.RetryForever, Timeout: -1, SilenceTimeout: w.timeout, Backoff: objectstore.Backoff{Max: longestWait},
		Failing: func(since time.Duration, err error) error { return w.onFailure(url, since, err) },
		Admit:   w.admit,
	}
}

// onFailure implements retry.Options.Failing.
func (w *Outage) onFailure(url string, since time.Duration, err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	select {
	case <-w.stopped: // a commit does not end with the job's context
		return objectstore.NonRetryable(err)
	default:
	}
	if since >= w.timeout && !w.isJob {
		return objectstore.NonRetryable(err)
	}
	now := time.Now() //nolint:forbidigo // measures elapsed time, so it needs the real clock
	if since >= w.timeout || now.Sub(w.gaveUp) < w.timeout {
		w.gaveUp = now
		w.hung = nil
		if silence.Before(err) > 0 {
			w.hung = objectstore.NonRetryable(err)
		}
		return objectstore.NonRetryable(err)
	}
	if since >= firstNotice && now.Sub(w.told) >= noticeEvery {
		w.told = now
		w.notice(url, (w.timeout - since).Round(time.Second), err)
	}
	return nil
}

// admit implements retry.Options.Admit. It refuses calls for a while after one has given up on a
// server that hangs: there, even one attempt for each file is too many.
func (w *Outage) admit() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.gaveUp) < longestSilence {
		return w.hung
	}
	return nil
}

// silenceTimeout returns how long one request waits for a silent server, such that the last attempt ends
// with the timeout. Zero means the usual time. w may be nil.
func (w *Outage) silenceTimeout() time.Duration {
	if w == nil {
		return 0
	}
	attempts := int64((w.timeout-1)/longestSilence) + 1
	return max(w.timeout/time.Duration(attempts), shortestSilence)
}

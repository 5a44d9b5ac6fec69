package mirror

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// A Fetch is a request to download a set of objects. Its downloads join the queues of their paths when the Fetch is
// created, and run whether or not a caller waits. Its methods may be called concurrently.
type Fetch struct {
	done chan struct{} // closed when err is final

	mu             sync.Mutex
	flights        []*download.Flight // all downloads of the Fetch, finished or not; nil after Cancel
	pendingFlights int                // unfinished downloads, plus one while they are being launched
	waiters        int
	isFinished     bool
	err            error
}

// fetch launches a download for each path that is not local, and returns a Fetch that tracks them. It implements
// Handle.Fetch.
func (m *Mirror) fetch(paths []objectstore.Path) *Fetch {
	f := &Fetch{done: make(chan struct{}), pendingFlights: 1}
	if m.closed.Load() {
		f.finish(m.wrapError("fetch", "", objectstore.ErrClosed))
		return f
	}
	for _, path := range paths {
		// Count the flight first, since it may end before Launch returns.
		f.mu.Lock()
		f.pendingFlights++
		f.mu.Unlock()
		flight := m.downloads.Launch(path, download.Request{Watcher: fetchWatcher{f}})
		f.mu.Lock()
		switch {
		case flight == nil:
			f.pendingFlights--
		default:
			f.flights = append(f.flights, flight)
		}
		f.mu.Unlock()
	}
	f.flightEnded(nil)
	return f
}

// Wait returns nil when every path is local, or the error of the first download that failed. The other downloads
// continue after a failure. If ctx ends first, Wait returns ctx's error, and cancels the Fetch unless another Wait
// is in progress.
//
// A download's error is an *objectstore.Error that names the path. It wraps the remote's error, such as
// objectstore.ErrNotFound, or a [Local].
func (f *Fetch) Wait(ctx context.Context) error {
	f.mu.Lock()
	f.waiters++
	f.mu.Unlock()
	ended, err := f.wait(ctx)
	f.mu.Lock()
	f.waiters--
	last := f.waiters == 0
	f.mu.Unlock()
	if ended && last {
		f.Cancel()
	}
	return err
}

// wait blocks until the Fetch finishes or ctx ends. ended is true if ctx ended first.
func (f *Fetch) wait(ctx context.Context) (ended bool, err error) {
	select {
	case <-f.done:
		return false, f.err
	default:
	}
	select {
	case <-f.done:
		return false, f.err
	case <-ctx.Done():
		return true, ctx.Err()
	}
}

// Cancel abandons the Fetch. Its queued and running downloads stop, unless another caller also wants them. Wait
// then returns context.Canceled. Cancel does nothing if the Fetch has already finished.
func (f *Fetch) Cancel() {
	if !f.finish(context.Canceled) {
		return
	}
	f.mu.Lock()
	flights := f.flights
	f.flights = nil
	f.mu.Unlock()
	for _, flight := range flights {
		flight.Leave(fetchWatcher{f})
	}
}

// fetchWatcher adapts a Fetch to download.Watcher, without adding an exported method to Fetch.
type fetchWatcher struct{ fetch *Fetch }

func (w fetchWatcher) FlightEnded(err error) { w.fetch.flightEnded(err) }

// flightEnded counts one finished download. It finishes the Fetch after the first error or the last download.
func (f *Fetch) flightEnded(err error) {
	f.mu.Lock()
	f.pendingFlights--
	left := f.pendingFlights
	f.mu.Unlock()
	if err != nil || left == 0 {
		f.finish(err)
	}
}

// finish sets the result of the Fetch and wakes its waiters. It returns false if the Fetch had already finished.
func (f *Fetch) finish(err error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isFinished {
		return false
	}
	f.isFinished = true
	f.err = err
	close(f.done)
	return true
}

// prefetch launches a background download for each path that is not local. It implements Handle.Prefetch.
func (m *Mirror) prefetch(paths []objectstore.Path) {
	if m.closed.Load() {
		return
	}
	for _, path := range paths {
		m.downloads.Launch(path, download.Request{Background: true, Prefetch: true})
	}
}

// maxWarmDownloads is how many background downloads Warm, or the retention worker, has outstanding at a time.
const maxWarmDownloads = 256

// Warm downloads every object under a plain string prefix that is not local, and returns when all are local. It
// skips objects that cannot be downloaded, and reports them in a [WarmError] at the end. It returns at once if the
// local disk fails, ctx ends, or the listing fails. An object that is deleted meanwhile is not an error. While one
// download is retried, the others continue. Downloads that a read or a Fetch waits for have priority.
func Warm(ctx context.Context, mirror Handle, prefix string) error {
	return downloadMissing(ctx, mirror, prefix, func(objectstore.Path) bool { return true })
}

// Warm is like the function [Warm], but downloads the objects whose reads the rules route to a local copy. It lists
// the whole remote.
func (r *Rules) Warm(ctx context.Context, mirror Handle) error {
	return downloadMissing(ctx, mirror, "", r.keepsLocalCopy)
}

// downloadMissing lists the remote under prefix, and downloads each object that wanted accepts and that is not local.
// It implements Warm and Rules.Warm.
func downloadMissing(ctx context.Context, mirror Handle, prefix string, wanted func(objectstore.Path) bool) error {
	var mu sync.Mutex
	var failed WarmError
	waiters, ctx := errgroup.WithContext(ctx)
	waiters.SetLimit(1 + maxWarmDownloads)
	wait := func(f *download.Flight) error {
		switch err := mirror.m.awaitBackgroundDownload(ctx, f); {
		case isNilOrNotFound(err), isNotLocal(err): // the object was downloaded, was deleted, or is not admitted by the policy
		case ctx.Err() == nil && errors.Is(err, context.Canceled): // the download yielded to a write or delete
		case ctx.Err() != nil, local.IsDiskError(err), errors.Is(err, objectstore.ErrClosed):
			return err
		default:
			mu.Lock()
			defer mu.Unlock()
			failed.add(err)
		}
		return nil
	}
	waiters.Go(func() error {
		for object, err := range mirror.ListRemote(ctx, &objectstore.ListOptions{Prefix: prefix}) {
			if err := cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			mirror.m.Compare(ctx, object) // drops a stale copy, so that it is downloaded again
			if wanted(object.Path) && !mirror.Contains(object.Path) {
				f := mirror.m.downloads.Launch(object.Path, download.Request{Background: true})
				waiters.Go(func() error { return wait(f) })
			}
		}
		return nil
	})
	err := waiters.Wait()
	if failed.Failed == 0 {
		return err
	}
	return errors.Join(err, &failed)
}

// awaitBackgroundDownload waits for a download that was launched in the background. If ctx ends, it leaves the flight
// only without Options.DetachDownloads, since a detached background flight does not count its callers.
func (m *Mirror) awaitBackgroundDownload(ctx context.Context, f *download.Flight) error {
	if f == nil || !m.options.DetachDownloads {
		return m.awaitDownload(ctx, f)
	}
	select {
	case <-f.Done():
		return f.Err()
	case <-ctx.Done():
		return m.wrapError(storeop.Get, f.Path(), ctx.Err())
	}
}

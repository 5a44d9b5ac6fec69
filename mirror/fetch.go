package mirror

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// A Fetch is a request to have objects local. Its place in every path's line
// was taken when it was made, and its downloads run whether or not someone
// waits. Its methods may be called concurrently.
type Fetch struct {
	done chan struct{} // closed when err is final

	mu      sync.Mutex
	flights []*download.Flight // those not landed yet, and others
	left    int                // flights not landed
	waiters int
	over    bool
	err     error
}

// fetch implements Handle.Fetch.
func (m *Mirror) fetch(paths []objectstore.Path) *Fetch {
	f := &Fetch{done: make(chan struct{}), left: 1}
	if m.closed.Load() {
		f.finish(m.fail("fetch", "", objectstore.ErrClosed))
		return f
	}
	for _, path := range paths {
		// Counted first: the flight may land before launch returns.
		f.mu.Lock()
		f.left++
		f.mu.Unlock()
		flight := m.downloads.Launch(path, download.Demand{Watcher: fetchWatcher{f}})
		f.mu.Lock()
		switch {
		case flight == nil:
			f.left--
		default:
			f.flights = append(f.flights, flight)
		}
		f.mu.Unlock()
	}
	f.landed(nil)
	return f
}

// Wait returns nil when every path is local, or the error of the first
// download that failed; the others go on. When ctx ends first it returns ctx's
// error, and if no other Wait is in progress, the Fetch is canceled.
//
// The error is an *objectstore.Error that names the path, with the remote's
// error in it, such as objectstore.ErrNotFound, or [Local].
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

// Cancel gives up the Fetch: it leaves every line, and downloads in which nobody else
// is interested stop. Wait then returns context.Canceled. After the Fetch's end it does
// nothing.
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

// fetchWatcher is a Fetch as a download.Watcher.
type fetchWatcher struct{ fetch *Fetch }

func (w fetchWatcher) Landed(err error) { w.fetch.landed(err) }

// landed is told that a flight has ended.
func (f *Fetch) landed(err error) {
	f.mu.Lock()
	f.left--
	left := f.left
	f.mu.Unlock()
	if err != nil || left == 0 {
		f.finish(err)
	}
}

// finish makes the outcome final; it returns false when it was already.
func (f *Fetch) finish(err error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.over {
		return false
	}
	f.over = true
	f.err = err
	close(f.done)
	return true
}

// prefetch implements Handle.Prefetch.
func (m *Mirror) prefetch(paths []objectstore.Path) {
	if m.closed.Load() {
		return
	}
	for _, path := range paths {
		m.downloads.Launch(path, download.Demand{Background: true, Prefetch: true})
	}
}

// warmWindow is how many paths Warm waits for at a time.
const warmWindow = 256

// Warm downloads every object under a plain string prefix that isn't local, and returns
// when all are. It skips objects that can't be downloaded and returns a [WarmError]
// about them at the end. A failure of the local disk, an ended ctx and a list that
// fails end it at once. An object that is deleted meanwhile is not an error. While one
// is retried, the others go on, and downloads that a read or a Fetch waits for go first.
func Warm(ctx context.Context, mirror Handle, prefix string) error {
	return warm(ctx, mirror, prefix, func(objectstore.Path) bool { return true })
}

// Warm is like [Warm], for the objects whose reads the rules route to a local copy. It
// lists the whole remote.
func (r *Rules) Warm(ctx context.Context, mirror Handle) error {
	return warm(ctx, mirror, "", r.keeps)
}

func warm(ctx context.Context, mirror Handle, prefix string, wanted func(objectstore.Path) bool) error {
	var mu sync.Mutex
	var failed WarmError
	waiters, ctx := errgroup.WithContext(ctx)
	waiters.SetLimit(1 + warmWindow)
	wait := func(f *download.Flight) error {
		switch err := mirror.m.awaitBackground(ctx, f); {
		case isGone(err), isNotLocal(err): // the policy may not want it
		case ctx.Err() == nil && errors.Is(err, context.Canceled): // it gave way to a write or a delete
		case ctx.Err() != nil, local.IsFailure(err), errors.Is(err, objectstore.ErrClosed):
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
			mirror.m.Compare(ctx, object) // a stale copy is a missing one
			if wanted(object.Path) && !mirror.Contains(object.Path) {
				f := mirror.m.downloads.Launch(object.Path, download.Demand{Background: true})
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

// awaitBackground is await for a flight that was launched in the background, in which a
// caller has an interest to give up only if downloads are not detached.
func (m *Mirror) awaitBackground(ctx context.Context, f *download.Flight) error {
	if f == nil || !m.options.DetachDownloads {
		return m.await(ctx, f)
	}
	select {
	case <-f.Done():
		return f.Err()
	case <-ctx.Done():
		return m.fail(objectstore.OpGet, f.Path(), ctx.Err())
	}
}

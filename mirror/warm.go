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

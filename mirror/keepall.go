package mirror

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/objectstore"
)

// warmWindow is how many paths Warm waits for at a time.
const warmWindow = 256

// KeepAll is a Policy that keeps every object under a prefix. In the background
// it downloads those that the remote already has, and skips those that it can't
// get; until then, reads download what they need. The zero value keeps the
// whole remote.
type KeepAll struct {
	BasePolicy
	// Prefix is a plain string prefix of the paths to keep.
	Prefix string
	// WithoutWarming defers downloading each object until it is first read.
	WithoutWarming bool
}

// ReadRoute implements Policy.
func (k *KeepAll) ReadRoute(path objectstore.Path, _ *objectstore.GetOptions) (ReadRoute, error) {
	if !hasPrefix(path, k.Prefix) {
		return ReadRemote, nil
	}
	return ReadThrough, nil
}

// PutRoute implements Policy.
func (k *KeepAll) PutRoute(path objectstore.Path, _ *objectstore.PutOptions) (WriteRoute, error) {
	if !hasPrefix(path, k.Prefix) {
		return WriteRemote, nil
	}
	return WriteMirror, nil
}

// MultipartRoute implements Policy.
func (k *KeepAll) MultipartRoute(path objectstore.Path, _ *objectstore.MultipartOptions) (MultipartRoute, error) {
	if !hasPrefix(path, k.Prefix) {
		return MultipartRemote, nil
	}
	return MultipartMirror, nil
}

// Run implements Policy: it downloads what the remote has, and returns.
func (k *KeepAll) Run(ctx context.Context, mirror Handle) error {
	if k.WithoutWarming {
		return nil
	}
	return Warm(ctx, mirror, k.Prefix)
}

// Warm downloads every object under a plain string prefix that isn't local, and returns
// when all are. It skips objects that can't be downloaded and returns a [WarmError]
// about them at the end. A failure of the local disk, an ended ctx and a list that
// fails end it at once. An object that is deleted meanwhile is not an error. While one
// is retried, the others go on.
func Warm(ctx context.Context, mirror Handle, prefix string) error {
	var mu sync.Mutex
	var failed WarmError
	waiters, ctx := errgroup.WithContext(ctx)
	waiters.SetLimit(1 + warmWindow)
	wait := func(fetch *Fetch) error {
		switch err := fetch.Wait(ctx); {
		case isGone(err), isNotLocal(err): // the policy may not want it
		case ctx.Err() != nil, isLocalFailure(err), errors.Is(err, objectstore.ErrClosed):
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
			if !mirror.Contains(object.Path) {
				fetch := mirror.Fetch(object.Path)
				waiters.Go(func() error { return wait(fetch) })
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

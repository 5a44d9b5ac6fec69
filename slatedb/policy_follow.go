package slatedb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// Run implements mirror.Policy. Once the root is known it polls .compactions, and downloads the
// output of active compactions in the background, so that the manifest which finally references it
// has little left to wait for (RFC 0034, Warming). With PolicyOptions.FollowInterval it also looks
// for newer manifests. Errors are logged; the next poll tries again. It returns when ctx ends.
func (p *Policy) Run(ctx context.Context, handle mirror.Handle) error {
	if p.options.WithoutCompactionsPoll && p.options.FollowInterval <= 0 {
		return nil
	}
	select {
	case <-p.state.rooted:
	case <-ctx.Done():
		return ctx.Err()
	}
	var polls errgroup.Group
	if !p.options.WithoutCompactionsPoll {
		polls.Go(func() error { return p.pollCompactions(ctx, handle) })
	}
	if p.options.FollowInterval > 0 {
		polls.Go(func() error { return p.follow(ctx, handle) })
	}
	return polls.Wait()
}

// follow processes the newest manifest whenever there is a newer one, until ctx ends.
func (p *Policy) follow(ctx context.Context, handle mirror.Handle) error {
	for {
		if err := p.options.Clock.Sleep(ctx, p.options.FollowInterval); err != nil {
			return err
		}
		err := p.observeLatest(ctx, handle, p.state.view().newest)
		if p.noteLook(ctx, err) {
			p.options.Logger.Warn("cannot follow the manifests; will try again", slog.Any("error", err))
		}
	}
}

// noteLook records for [Policy.Err] how a look for the newest manifest has ended.
func (p *Policy) noteLook(ctx context.Context, err error) (failed bool) {
	if err == nil || errors.Is(err, ErrNoDatabase) || ctx.Err() != nil {
		p.followErr.Store(nil)
		return false
	}
	p.followErr.Store(new(fmt.Errorf("cannot follow the manifests: %w", err)))
	return true
}

// Warm processes the newest manifest as if a caller had read it, which downloads its SSTs. The root
// must be known. It returns [ErrNoDatabase] if there is no manifest, and else the errors of
// [Policy.Observe] and of the store. It may be called concurrently.
func (p *Policy) Warm(ctx context.Context, handle mirror.Handle) error {
	if !p.state.view().rootKnown {
		return fmt.Errorf("%w: the root of the database is not known", objectstore.ErrInvalidOption)
	}
	err := p.observeLatest(ctx, handle, nil)
	p.noteLook(ctx, err)
	return err
}

// observeLatest processes the newest manifest after a known one, which may be nil.
func (p *Policy) observeLatest(ctx context.Context, handle mirror.Handle, known *Manifest) error {
	if err := p.settleRoot(ctx, handle); err != nil {
		return err
	}
	from := Name{Root: p.state.view().root, Kind: KindManifest}
	if known != nil {
		from.Number = known.ID
	}
	var path objectstore.Path
	data, err := latest(ctx, listNumbered(ctx, handle.ListRemote, from, known != nil), func(id uint64) ([]byte, error) {
		path = ManifestPath(from.Root, id)
		return handle.GetRemote(ctx, path)
	})
	if errors.Is(err, ErrNoDatabase) {
		return fmt.Errorf("%w under %q", err, string(from.Root))
	}
	if err != nil {
		return err
	}
	return p.Observe(ctx, path, data, handle)
}

// settleRoot looks which of its possible roots the database has. Without a manifest that stays open.
func (p *Policy) settleRoot(ctx context.Context, handle mirror.Handle) error {
	root, err := firstWithManifest(ctx, handle.ListRemote, p.state.view().unsettled)
	if errors.Is(err, ErrNoDatabase) {
		return nil
	}
	if err == nil {
		p.state.settle(root)
	}
	return err
}

package slatedb

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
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
		err := p.observeLatest(ctx, handle, p.state.view())
		if p.recordPollResult(ctx, err) {
			p.options.Logger.Warn("cannot follow the manifests; will try again", slog.Any("error", err))
		}
	}
}

// doubtDatabase looks at once if a manifest that is not newer names SSTs that are not retained. It may be
// of a new database, whose reader must not wait for the next look to have its SSTs.
func (p *Policy) doubtDatabase(ctx context.Context, handle mirror.Handle, own *footprint, data []byte) {
	v := p.state.view()
	if p.options.FollowInterval <= 0 || len(v.retained.without(own.all())) == 0 || sha256.Sum256(data) == v.digest {
		return
	}
	if p.doubting.CompareAndSwap(false, true) { // the look observes a manifest too
		defer p.doubting.Store(false)
		_ = p.observeLatest(ctx, handle, v) // the next one reports it
	}
}

// recordPollResult records for [Policy.Err] how a poll for the newest manifest has ended.
func (p *Policy) recordPollResult(ctx context.Context, err error) (failed bool) {
	p.foundNoDatabase.Store(errors.Is(err, ErrNoDatabase))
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
	err := p.observeLatest(ctx, handle, &policyView{})
	p.recordPollResult(ctx, err)
	return err
}

// observeLatest processes the newest manifest, unless that is the one of a known view. If the store has
// lost that one, or has other bytes for it, the database was deleted or made anew: SlateDB never changes
// a manifest, nor deletes the newest.
func (p *Policy) observeLatest(ctx context.Context, handle mirror.Handle, known *policyView) error {
	if err := p.resolveRoot(ctx, handle); err != nil {
		return err
	}
	if err := p.followMove(ctx, handle); err != nil {
		return err
	}
	from := slateformat.Name{Root: p.state.view().root, Kind: slateformat.KindManifest}
	follows := !known.newer(1) // there is a known manifest, and the listing begins with it
	if follows {
		from.Number = known.newest.ID - 1
	}
	var last slateformat.Stored
	data, err := slateformat.Latest(ctx, slateformat.ListNumbered(ctx, handle.ListRemote, from, follows), func(stored slateformat.Stored) ([]byte, error) {
		last = stored
		read := p.lastRead.Load()
		if !known.newer(last.ID) && read != nil && read.ID == last.ID && read.Meta.ETag == last.Meta.ETag && last.Meta.ETag != "" {
			return nil, errUnchanged
		}
		return handle.GetRemote(ctx, last.Meta.Path)
	})
	if follows && errors.Is(err, ErrNoDatabase) { // a listing that lags must not cost the copies
		last = slateformat.Stored{ID: known.newest.ID, Meta: objectstore.ObjectMeta{Path: slateformat.ManifestPath(from.Root, known.newest.ID)}}
		data, err = handle.GetRemote(ctx, last.Meta.Path)
	}
	switch {
	case errors.Is(err, errUnchanged):
		return nil
	case errors.Is(err, ErrNoDatabase):
		p.state.forgetOrphan(func(gone sstSet) { p.release(handle, gone, false) })
		return fmt.Errorf("%w under %q", err, string(from.Root))
	case follows && !known.newer(last.ID) && (errors.Is(err, objectstore.ErrNotFound) || err == nil && sha256.Sum256(data) != known.digest):
		p.options.Logger.Warn("the database was deleted or made anew", slog.String("root", string(from.Root)))
		p.state.orphan(known.newest)
		p.passed.forget()
		return p.observeLatest(ctx, handle, &policyView{})
	case err != nil:
		return err
	}
	p.lastRead.Store(&last)
	return p.Observe(ctx, last.Meta.Path, data, handle)
}

var errUnchanged = errors.New("the manifest is listed as when it was read")

// resolveRoot finds out which of the candidate roots the database has. Without a manifest the root stays unknown.
func (p *Policy) resolveRoot(ctx context.Context, handle mirror.Handle) error {
	root, err := slateformat.FirstWithManifest(ctx, handle.ListRemote, p.state.view().candidateRoots)
	if errors.Is(err, ErrNoDatabase) {
		return nil
	}
	if err == nil {
		p.state.setRoot(root)
	}
	return err
}

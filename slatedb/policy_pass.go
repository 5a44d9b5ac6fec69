package slatedb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
)

// passed is what PolicyOptions.PassThrough has let pass. It may be used concurrently.
type passed struct {
	others atomic.Int64 // calls for metadata of other roots

	mu       sync.Mutex
	manifest uint64 // the newest that could not be processed
	err      error  // why
}

// forget drops the failure of a manifest whose database is gone.
func (p *passed) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.manifest, p.err = 0, nil
}

// refuse returns the reason to refuse a call, or logs it and returns nil if the call passes.
func (p *Policy) refuse(reason error) error {
	if !p.options.PassThrough {
		return reason
	}
	level := slog.LevelWarn
	if errors.Is(reason, ErrOtherRoot) {
		// Clones read each other's manifests, so only the first call is worth a line.
		level = slog.LevelDebug
		if p.passed.others.Add(1) == 1 {
			level = slog.LevelInfo
		}
	}
	p.options.Logger.Log(context.Background(), level, "passing on a call that is not mirrored", slog.Any("reason", reason))
	return nil
}

// observeOrPass runs observe for no longer than ManifestWait, and keeps its error from the caller.
func (p *Policy) observeOrPass(ctx context.Context, name slateformat.Name, observe func(context.Context) error) error {
	bounded, cancel := context.WithCancel(ctx)
	var timer sync.WaitGroup
	timer.Go(func() {
		_ = p.options.Clock.Sleep(bounded, p.options.ManifestWait) // either way it is over
		cancel()
	})
	err := observe(bounded)
	late := bounded.Err() != nil
	cancel()
	timer.Wait()
	if err == nil || name.Kind != slateformat.KindManifest || ctx.Err() != nil {
		return ctx.Err()
	}
	if late && errors.Is(err, context.Canceled) {
		err = fmt.Errorf("the manifests of its checkpoints did not arrive within %v", p.options.ManifestWait)
	}
	p.passed.mu.Lock()
	defer p.passed.mu.Unlock()
	if name.Number > p.passed.manifest || p.passed.err == nil {
		p.options.Logger.Error("cannot process a manifest; passing it on, and reading its SSTs through",
			slog.String("path", string(name.Path())), slog.Any("error", err))
	}
	if name.Number >= p.passed.manifest {
		p.passed.manifest, p.passed.err = name.Number, fmt.Errorf("manifest %d is not mirrored: %w", name.Number, err)
	}
	return nil
}

// Err returns PolicyStatus.Err, at less cost than [Policy.Status].
func (p *Policy) Err() error {
	followErr := p.followErr.Load()
	if followErr != nil {
		return *followErr
	}
	p.passed.mu.Lock()
	defer p.passed.mu.Unlock()
	if !p.state.view().newer(p.passed.manifest) {
		return nil
	}
	return p.passed.err
}

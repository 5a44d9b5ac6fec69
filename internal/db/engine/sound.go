package engine

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// With one page out of date, a tag could seem absent, and content in use could pass for free. So a forget
// needs tables that have passed the full check, which reads every row.
//
// The holder's container notices any page that goes back after that (container/ledger.go). So the holder
// checks before its first forget, and then only to find damage in pages that nobody reads. A guest has no
// such memory: the holder reads again what it has decided by, or it checks all tables itself.

// recheckAfter is how long the holder relies on a check.
const recheckAfter = 24 * time.Hour

// needSound returns nil if the tables are sound. Writes go on meanwhile.
func (e *Engine) needSound(ctx context.Context) error {
	release, err := acquire(ctx, e.proving)
	if err != nil {
		return err
	}
	defer release()
	now := e.options.Now()
	recent := !e.soundAt.IsZero() && now.Sub(e.soundAt).Abs() < recheckAfter
	if recent && e.Container.Damage() == nil {
		return nil
	}
	e.soundAt = time.Time{}
	err = e.Catalog.Sound(ctx)
	if err == nil && !e.Container.ReadOnly() {
		e.soundAt = now
	}
	return err
}

// vouchFor returns nil if a guest has made a decision from sound tables.
func (e *Engine) vouchFor(ctx context.Context, d *decision) error {
	if err := e.needSound(ctx); err != nil {
		return err
	}
	return e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
		err := v.Reread()
		if err == nil {
			_, _, err = readHistory(v, d.Rules, d.Skim)
		}
		return err
	})
}

// acquire waits for the one token of a channel.
func acquire(ctx context.Context, token chan struct{}) (release func(), _ error) {
	select {
	case token <- struct{}{}:
		return func() { <-token }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

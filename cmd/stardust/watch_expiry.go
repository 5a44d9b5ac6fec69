package main

import (
	"context"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// The pace at which watch applies the retention policy.
const (
	expiryRest    = 4                // times as long as it took
	expiryWarning = 10 * time.Minute // between warnings
)

// expiry applies the stored policy after the batches of watch, which has the database open
// only for those.
type expiry struct{ next, nextWarning time.Time }

func (x *expiry) apply(ctx context.Context, e *env, db *stardust.DB) {
	began := e.Now()
	if began.Before(x.next) {
		return
	}
	err := db.Expire(ctx, &stardust.MaintainOptions{Zone: time.Local, Logger: e.ServiceLogger()})
	now := e.Now()
	x.next = now.Add(expiryRest * now.Sub(began))
	if err == nil || ctx.Err() != nil || now.Before(x.nextWarning) {
		return
	}
	e.ServiceLogger().Warn("the retention policy is not applied", "reason", ui.Explain(err))
	x.nextWarning = now.Add(expiryWarning)
}

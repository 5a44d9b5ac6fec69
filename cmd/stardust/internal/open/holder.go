package open

import (
	"context"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/system"
)

// Hold does what a process owes to a file that it keeps open for writing, until end is called:
// it applies the stored retention policy, and writes for other commands.
func (o *Opener) Hold(ctx context.Context, db *stardust.DB) (end func()) {
	log := o.ServiceLogger()
	dismiss := o.AcceptGuests(ctx, db)
	ctx, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() {
		_ = db.Maintain(ctx, &stardust.MaintainOptions{Zone: time.Local, Logger: log}) // fails only if db is closed already
	})
	return func() {
		stop()
		dismiss(ctx)
		work.Wait()
	}
}

// AcceptGuests is [stardust.DB.AcceptGuests] where a failure is only logged. A replica without
// all of its content accepts none: they could not keep what they fetch.
func (o *Opener) AcceptGuests(ctx context.Context, db *stardust.DB) (stop func(context.Context)) {
	keep, err := bucketdb.Kept(ctx, db)
	if err == nil && keep == bucketdb.KeepAll && !system.Windows { // there the writer that is refused is told
		stop, err = db.AcceptGuests()
	}
	if err != nil && ctx.Err() == nil {
		o.ServiceLogger().Warn("other commands cannot write while this one runs", "error", err)
	}
	if stop == nil {
		return func(context.Context) {}
	}
	return stop
}

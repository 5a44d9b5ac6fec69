package open

import (
	"context"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
)

// Hold does what a process owes to a file that it keeps open for writing, until end is called:
// it applies the stored retention policy.
func (o *Opener) Hold(ctx context.Context, db *stardust.DB) (end func()) {
	log := o.ServiceLogger()
	ctx, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() {
		_ = db.Maintain(ctx, &stardust.MaintainOptions{Zone: time.Local, Logger: log}) // fails only if db is closed already
	})
	return func() { stop(); work.Wait() }
}

package engine

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// holdOtherMachines makes the writes of all machines wait until release is called, if the database has consistent
// reads. Such a read must first apply the other machines' commits, which it cannot do while the tables are rewritten.
// With no new commits, it does not have to.
//
// The hold lapses after [commit.MaxIdle], so that no write fails because of it. If the bucket refuses the hold, the
// caller goes on without it.
func (e *Engine) holdOtherMachines(ctx context.Context) (release func()) {
	isConsistent := e.ConsistentReads.Load()
	_ = e.Catalog.Read(ctx, catalog.LatestRevision, func(v *catalog.View) error { // on an error, reads may have to wait
		forGuests, err := v.HasConsistentReads()
		isConsistent = isConsistent || forGuests
		return err
	})
	if !isConsistent || !e.Queue.IsReachable() {
		return func() {}
	}
	turn, err := e.takeLocalTurn(ctx, commit.TurnOptions{OwnerPID: ownPID(), IsForUpkeep: true})
	if err != nil {
		return func() {}
	}
	return turn.End
}

// announceWipe tells the other machines of a live database to wipe, if the last purge has told them to wait. It
// commits a purge of nothing. A failure is only logged, since this machine must still wipe.
func (e *Engine) announceWipe(ctx context.Context) {
	if !e.Queue.HasUpstream() || tree.IsOwnWipe(ctx) {
		return
	}
	err := e.commitWipeNotice(ctx)
	if err != nil && !tree.Refused(err) && ctx.Err() == nil { // a refusal means that another machine was first
		e.options.Logger.Warn("other machines may keep the bytes of erased files; compact again once the bucket takes writes", "error", err)
	}
}

func (e *Engine) commitWipeNotice(ctx context.Context) error {
	if !e.Queue.IsReachable() {
		return errors.New("the bucket does not answer")
	}
	err := e.Queue.CatchUp(ctx) // another machine may have made the purge
	if err != nil {
		return err
	}
	isDeferred := false
	err = e.Catalog.Read(ctx, catalog.LatestRevision, func(v *catalog.View) (err error) {
		_, isDeferred, err = tree.DeferredWipe(v)
		return err
	})
	if err != nil || !isDeferred {
		return err
	}
	nothing := &tree.Selection{Match: func(string, bool) bool { return false }, Expired: true}
	job := forgetJob{engine: e, options: ForgetOptions{Purge: nothing}, keepsAll: true}
	return job.run(ctx)
}

package engine

import (
	"cmp"
	"context"
	"errors"

	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Activity changes whenever something may have expired.
type Activity struct{ revision, released int64 }

// Activity returns the present one.
func (e *Engine) Activity(ctx context.Context) (a Activity, err error) {
	e.inUse.mu.Lock()
	a.released = e.inUse.released
	e.inUse.mu.Unlock()
	err = e.Catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
		a.revision, err = v.LastRevision()
		return err
	})
	return a, err
}

// Expiry says what a pass of Expire did.
type Expiry struct {
	// Choice is nil if it could not look at the history.
	*Choice
	// Forgotten has the revisions that went, and Freed what went with them.
	Forgotten []retain.Commit
	Freed     Freed
	// LostPuts is that of a [ForgetReport].
	LostPuts []string
	// InUse says that something stays only while it is in use.
	InUse bool
	// Blocked says that a reader in another process keeps forgotten content from being reused.
	Blocked bool
}

// Expire is a forget by the stored rules that nobody watches, and a quick compaction if that freed
// anything. Of the options it takes Zone, Grace, Patient and Unnamed. The result is valid after an error too.
func (e *Engine) Expire(ctx context.Context, o ForgetOptions) (x Expiry, err error) {
	live := e.Catalog.IsLive() || e.Queue.HasUpstream()
	o.Unnamed = o.Unnamed && !live // other writers' uploads may be waiting for their names
	o.Stored, o.unattended = true, true
	err = x.forget(ctx, e, o)
	if e.compacted.Load() {
		return x, err
	}
	// Also after a failure: on a full disk, this makes the room that forgetting needs.
	report, failed := e.compact(ctx, compactOptions{quick: true, unattended: true}, nil)
	e.compacted.Store(failed == nil && !report.Waiting)
	x.InUse = x.InUse || report.Waiting
	x.Blocked = report.Blocked
	return x, errors.Join(err, failed)
}

// forget first looks whether anything is due, which makes no write wait.
func (x *Expiry) forget(ctx context.Context, e *Engine, o ForgetOptions) error {
	if err := e.UpdateNeeds(ctx); err != nil {
		return err
	}
	e.awaitCopies(ctx, &o)
	var released []digest.Digest
	err := e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		if x.Choice, err = e.choose(v, &o); err != nil {
			return err
		}
		released, err = e.released(v)
		return err
	})
	if err != nil {
		return err
	}
	x.InUse = x.Held > 0
	if !o.Unnamed && len(released) == 0 && x.keepsAll() {
		return nil
	}
	report, err := e.Forget(ctx, o)
	if report.Choice == nil {
		return err
	}
	x.Choice, x.Freed, x.LostPuts = report.Choice, report.Freed, report.LostPuts
	x.InUse = x.Held > 0 || x.Freed.Spared > 0
	if errors.Is(err, catalog.ErrOutdated) { // the next pass goes on
		x.InUse, err = true, nil
	}
	return cmp.Or(err, e.Catalog.Read(context.WithoutCancel(ctx), catalog.Live, x.findForgotten))
}

// findForgotten asks the tables, since a pass may have ended before its last step.
func (x *Expiry) findForgotten(v *catalog.View) error {
	gaps, err := v.Gaps()
	for i, commit := range x.Commits {
		if x.Reasons[i] == nil && gaps.Has(commit.ID) {
			x.Forgotten = append(x.Forgotten, commit)
		}
	}
	return err
}

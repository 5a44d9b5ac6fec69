package engine

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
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
	// Gone is nil unless it forgot something.
	Gone *catalog.Forgetting
	// InUse says that something stays only while it is in use.
	InUse bool
	// Blocked says that a reader in another process keeps forgotten content from being reused.
	Blocked bool
}

// Expire is a forget by the stored rules that nobody watches, and a quick compaction if that freed
// anything. Of the options it takes Zone, Grace and Unnamed. The result is valid after an error too.
func (e *Engine) Expire(ctx context.Context, o ForgetOptions) (x Expiry, err error) {
	live := false // a holder with an upstream has no guests
	if e.guest == nil {
		if live, err = e.Queue.Attached(ctx); err != nil {
			return x, err
		}
	}
	o.Unnamed = o.Unnamed && !live // other writers' uploads may be waiting for their names
	o.Stored, o.unattended = true, true
	err = x.forget(ctx, e, o)
	if e.compacted.Load() {
		return x, err
	}
	// Also after a failure: on a full disk, this makes the room that forgetting needs.
	report, failed := e.Compact(ctx, true, nil)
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
	if !o.Unnamed && len(released) == 0 && len(x.kept()) == len(x.Commits) {
		return nil
	}
	report, err := e.Forget(ctx, o)
	if err != nil {
		return err
	}
	x.Choice, x.Gone = report.Choice, report.Gone
	x.InUse = x.Held > 0 || len(x.Gone.Spared) > 0
	return nil
}

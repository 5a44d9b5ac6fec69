package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust/internal/catalog"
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

// Expire is a forget that nobody watches, and a quick compaction if that freed anything. It
// reports whether it left something that is still in use.
func (e *Engine) Expire(ctx context.Context, o ForgetOptions) (left bool, err error) {
	if e.guest != nil {
		return false, nil // that is the holder's job
	}
	live, err := e.Queue.Attached(ctx)
	if err != nil {
		return false, err
	}
	o.Unnamed = o.Unnamed && !live // other writers' uploads may be waiting for their names
	o.unattended, o.pinned = true, e.inUse.pinned
	due := o.Unnamed
	err = e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
		revisions, err := choose(v, &o, e.options.Now())
		if err != nil {
			return err
		}
		for _, r := range revisions {
			due = due || r.Reasons == nil
			left = left || slices.Contains(r.Reasons, reasonRecent) || slices.Contains(r.Reasons, reasonRead)
		}
		released, err := e.released(v)
		due = due || len(released) > 0
		return err
	})
	if err == nil && due {
		var report *ForgetReport
		if report, err = e.Forget(ctx, o); err == nil {
			left = left || len(report.Gone.Spared) > 0
		}
	}
	if e.compacted.Load() {
		return left, err
	}
	// Also after a failure: on a full disk, this makes the room that forgetting needs.
	report, failed := e.Compact(ctx, true, nil)
	e.compacted.Store(failed == nil && !report.Waiting)
	return left || report.Waiting, errors.Join(err, failed)
}

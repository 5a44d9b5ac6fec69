package stardust

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
)

// wipePatience is how long [DB.Maintain] leaves a wipe to the erase that has begun it.
const wipePatience = 4 * time.Second

// wiping is what a maintenance knows of a purge whose bytes are still in the file.
type wiping struct {
	looked   bool
	revision int64 // of the purge, or zero
	due      time.Time
	tries    int
}

// finishWipe compacts if an earlier process has left purged bytes, or an erase could not finish.
func (m *maintenance) finishWipe(ctx context.Context) {
	w, now := &m.wipe, m.db.options.Now()
	pending, err := m.db.Replica().PendingWipe(ctx)
	switch {
	case err != nil: // the pass meets it too
		return
	case !w.looked:
		*w = wiping{looked: true, revision: pending.Revision}
	case pending.Revision == 0:
		w.revision = 0
	case pending.Begun && pending.Revision != w.revision:
		*w = wiping{looked: true, revision: pending.Revision, due: now.Add(wipePatience)}
	}
	if w.revision == 0 || now.Before(w.due) {
		return
	}
	report, err := m.db.Compact(ctx, nil)
	if err == nil && !report.Unerased {
		w.revision = 0
	}
	if err != nil && ctx.Err() == nil {
		m.warn("cannot erase the bytes of purged files", "error", err)
	}
	w.due = m.db.options.Now().Add(clock.Backoff{Init: wipePatience, Max: maintainLongestRest}.Wait(w.tries))
	w.tries++
}

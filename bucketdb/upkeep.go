package bucketdb

import (
	"context"
	"fmt"

	"github.com/stardustdb/stardust"
)

// Upkeep is the bundles that a live database writes beside its commits.

// finish does the upkeep that is due, once polling has ended. Without it, writers that
// close before their first poll, as commands do, would never do any.
func (l *live) finish(ctx context.Context) {
	if !l.wrote.Load() || l.rollback.refusal() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, l.options.Timeout)
	defer cancel()
	if err := l.bundles(ctx); err != nil {
		l.bucket.Tell(fmt.Errorf("every write is in the bucket, but a bundle, which only saves time, is not: %w", err))
	}
}

// mostIdleLooks is how many looks at the bucket may pass before an unfinished compaction is tried again.
const mostIdleLooks = 64

// reclaimer gives back the space of what others have forgotten, in a file that stays open. After a purge it
// leaves no byte of that. Only one goroutine may call afterLook.
type reclaimer struct {
	db *stardust.DB
	// pause is how many looks lie between two tries, or zero if nothing is left to do. looks counts them.
	pause, looks int
}

func newReclaimer(db *stardust.DB) *reclaimer {
	r := &reclaimer{db: db}
	if mustWipe(context.Background(), db) { // an earlier process has left that
		r.pause = 1
	}
	return r
}

// afterLook compacts if a forget has come. If that fails, or a reader keeps purged bytes, later calls try again.
func (r *reclaimer) afterLook(ctx context.Context, forgot bool) error {
	r.looks++
	if !forgot && (r.pause == 0 || r.looks < r.pause) {
		return nil
	}
	r.looks = 0
	r.pause = min(max(2*r.pause, 1), mostIdleLooks)
	wipes := mustWipe(ctx, r.db)
	report, err := r.db.Compact(ctx, &stardust.CompactOptions{Quick: !wipes})
	if err != nil {
		return fmt.Errorf("give back the space of what was forgotten: %w", err)
	}
	if !wipes || !report.Unerased {
		r.pause = 0
	}
	return nil
}

// wipe compacts a file if it may have bytes of what was purged. Other free space is simply used again.
func wipe(ctx context.Context, db *stardust.DB) {
	if mustWipe(ctx, db) {
		_, _ = db.Compact(ctx, nil) // or else the next process does it
	}
}

// mustWipe reports whether a file may still have bytes of what was purged.
func mustWipe(ctx context.Context, db *stardust.DB) bool {
	pending, err := db.Replica().PendingWipe(ctx)
	return err != nil || pending.Revision != 0
}

// bundles writes the missing bundles when the log has passed a multiple of their size.
func (l *live) bundles(ctx context.Context) error {
	n, size := l.follower.number(), l.bucket.Log.BundleSizes[0]
	if n/size <= l.bundled/size {
		return nil
	}
	if err := l.bucket.Log.WriteBundles(ctx, l.follower.last.Load().Base.Number, l.bundled, n); err != nil {
		return err
	}
	l.bundled = n
	return nil
}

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
	if !l.wrote.Load() || l.witness.lost.Load() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, l.options.Timeout)
	defer cancel()
	if err := l.bundles(ctx); err != nil {
		l.bucket.Tell(fmt.Errorf("every write is in the bucket, but a bundle, which only saves time, is not: %w", err))
	}
}

// reclaimer returns a function that gives back the space of what others have forgotten, in a file that stays
// open. After a purge it leaves no byte of that.
func reclaimer(db *stardust.DB) func(context.Context) error {
	erased, _ := db.LastPurge() // without it, the first compaction is a full one
	return func(ctx context.Context) error {
		purged, err := db.LastPurge()
		if err == nil {
			_, err = db.Compact(ctx, &stardust.CompactOptions{Quick: purged == erased})
		}
		if err != nil {
			return fmt.Errorf("give back the space of what was forgotten: %w", err)
		}
		erased = purged
		return nil
	}
}

// bundles writes the missing bundles when the log has passed a multiple of their size.
func (l *live) bundles(ctx context.Context) error {
	n, size := l.number(), l.bucket.Log.BundleSizes[0]
	if n/size <= l.bundled/size {
		return nil
	}
	if err := l.bucket.Log.WriteBundles(ctx, l.shared.Load().Base.Number, l.bundled, n); err != nil {
		return err
	}
	l.bundled = n
	return nil
}

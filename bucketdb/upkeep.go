package bucketdb

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/replica"
)

// Upkeep is the bundles and snapshots that a live database writes beside its commits.

// finish does the upkeep that is due, once polling has ended. Without it, writers that
// close before their first poll, as commands do, would never do any.
func (l *live) finish(ctx context.Context) {
	if !l.wrote.Load() || l.witness.lost.Load() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, l.options.Timeout)
	defer cancel()
	if err := errors.Join(l.bundles(ctx), l.snapshot(ctx)); err != nil {
		l.bucket.tell(fmt.Errorf("every write is in the bucket, but a bundle or snapshot, which only saves time, is not: %w", err))
	}
}

// reclaim gives back the space of what others have forgotten, in a file that stays open.
func reclaim(ctx context.Context, db *stardust.DB) error {
	if _, err := db.Compact(ctx, &stardust.CompactOptions{Quick: true}); err != nil {
		return fmt.Errorf("give back the space of what was forgotten: %w", err)
	}
	return nil
}

// bundles writes the missing bundles when the log has passed a multiple of their size.
func (l *live) bundles(ctx context.Context) error {
	n, size := l.number(), l.bucket.log.BundleSizes[0]
	if n/size <= l.bundled/size {
		return nil
	}
	if err := l.bucket.log.WriteBundles(ctx, l.shared.Load().Base.Number, l.bundled, n); err != nil {
		return err
	}
	l.bundled = n
	return nil
}

// keepSnapshots writes snapshots when poll looks and one is due, until ctx ends. They
// take a while, during which poll goes on.
func (l *live) keepSnapshots(ctx context.Context) {
	for {
		select {
		case <-l.looked:
		case <-ctx.Done():
			return
		}
		if err := l.snapshot(ctx); err != nil && ctx.Err() == nil {
			l.bucket.tell(fmt.Errorf("write a snapshot, which only saves time: %w", err))
		}
	}
}

// snapshot writes a snapshot when it is due.
func (l *live) snapshot(ctx context.Context) error {
	at, err := l.file.Position(ctx)
	if last := l.shared.Load(); err != nil || last != nil && last.Expiring || !l.bucket.passes(l.at, at) {
		return err
	}
	err = l.bucket.snapshot(ctx, l.file, func(ctx context.Context, at replica.Position) (*batchlog.Batch, error) {
		last := l.number()
		if last == 0 {
			return nil, nil
		}
		if end, err := l.bucket.log.MustGet(ctx, last); err != nil || !reaches(end.After, at) {
			return nil, err // the file has just taken the next one
		}
		_, found, err := l.bucket.search(ctx, last, func(l *batchlog.Batch) (bool, error) { return reaches(l.After, at), nil })
		if err != nil || found.After != at {
			return nil, err
		}
		return found, nil
	})
	if ctx.Err() == nil { // or else it is left to finish
		l.at = at
	}
	return err
}

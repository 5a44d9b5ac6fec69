package catalog

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/base/clock"
)

// SQLite resets its WAL only at a moment when no read uses the WAL (https://sqlite.org/wal.html). If reads always
// overlap, that moment comes only when writes pause.
//
// So the writer pauses before the WAL gets long. It waits first for the reads that began before the last commit,
// and then for the reads that began before the checkpoint. It does not pause for one long read, such as a backup.
// Such a read is recognized by a checkpoint that has made no progress since the previous check.
const (
	autoCheckpointFrames = 1000 // the WAL length at which SQLite makes an automatic checkpoint
	framesBetweenChecks  = 250  // frames between two checks of a WAL that is longer than usual
	writerPauseTimeout   = time.Second
)

const (
	// checkpointTimeout bounds each of the two waits of WithEmptyWAL for reads in progress.
	checkpointTimeout      = 500 * time.Millisecond
	checkpointPollInterval = 2 * time.Millisecond
)

// walLimiter tracks the checkpoint progress of a WAL that is longer than usual, so that the writer can decide when
// to pause.
type walLimiter struct {
	checkpointedFrames int // the frames that had been checkpointed at the previous check
	nextCheckFrames    int // the WAL length, in frames, at which the next check is due; zero before the first check
}

// pauseIfWALIsLong pauses the writer to let SQLite reset its WAL, if overlapping reads have made the WAL long. It is
// called before each Tx. It ignores errors, and leaves it to the Tx to report them.
func (w *walLimiter) pauseIfWALIsLong(ctx context.Context, c *conn) {
	frames, copied, err := c.checkpoint(sqlite3.CHECKPOINT_NOOP)
	if err != nil || frames < autoCheckpointFrames || copied < w.checkpointedFrames {
		*w = walLimiter{}
		return
	}
	if frames < w.nextCheckFrames {
		return
	}
	readsEnd := w.nextCheckFrames != 0 && copied > w.checkpointedFrames
	*w = walLimiter{copied, frames + framesBetweenChecks}
	if !readsEnd {
		return
	}
	done, _ := c.drainWAL(ctx, sqlite3.CHECKPOINT_RESTART, writerPauseTimeout)
	if !done {
		w.nextCheckFrames = 2 * frames // back off, so that slow reads cause few pauses
	}
}

// checkpoint runs a checkpoint, and returns how many frames the WAL has and how many of them are in the main database.
func (c *conn) checkpoint(mode sqlite3.CheckpointMode) (frames, copied int, err error) {
	err = c.call(func() (err error) {
		frames, copied, err = c.sqlite.WALCheckpoint("main", mode)
		return err
	})
	return frames, copied, err
}

// drainWAL repeats a checkpoint on the write connection until no read uses the WAL, and reports whether that
// happened within timeout. It polls, because SQLite's own busy wait is for a single lock, which overlapping reads
// can share forever.
func (c *conn) drainWAL(ctx context.Context, mode sqlite3.CheckpointMode, timeout time.Duration) (done bool, err error) {
	if err := c.sqlite.BusyTimeout(0); err != nil {
		return false, translateError(err)
	}
	defer func() { err = errors.Join(err, translateError(c.sqlite.BusyTimeout(busyTimeout))) }()
	for range timeout / checkpointPollInterval {
		_, _, err := c.checkpoint(mode)
		if !errors.Is(err, sqlite3.BUSY) {
			return err == nil, c.translateError(err)
		}
		if err := clock.Sleep(ctx, checkpointPollInterval); err != nil {
			return false, err
		}
	}
	return false, nil
}

// WithEmptyWAL checkpoints all commits into the main database, truncates SQLite's WAL, and calls fn while no write
// can run. If a reader keeps using the WAL, it reports false and does not call fn.
func (c *Catalog) WithEmptyWAL(ctx context.Context, fn func() error) (done bool, err error) {
	ended, err := c.awaitOldReads(ctx)
	if err != nil || !ended {
		return false, err
	}
	err = c.withWriter(ctx, func(got *conn) error {
		drained, err := got.drainWAL(ctx, sqlite3.CHECKPOINT_TRUNCATE, checkpointTimeout)
		if err != nil || !drained {
			return err
		}
		done = true
		return fn()
	})
	return done, err
}

// awaitOldReads waits for the reads that began before the last commit, and reports whether they ended within
// checkpointTimeout. Writes continue meanwhile, so a long read or a stopped reader does not block them.
func (c *Catalog) awaitOldReads(ctx context.Context) (ended bool, _ error) {
	first := 0 // the WAL's length in frames when the wait began
	for range checkpointTimeout / checkpointPollInterval {
		err := c.withWriter(ctx, func(got *conn) error {
			frames, copied, err := got.checkpoint(sqlite3.CHECKPOINT_PASSIVE)
			first = cmp.Or(first, frames)
			// WithEmptyWAL reports a checkpoint error; a shorter WAL has been reset.
			ended = err != nil || copied >= first || frames < first
			return nil
		})
		if err != nil || ended {
			return ended, err
		}
		err = clock.Sleep(ctx, checkpointPollInterval)
		if err != nil {
			return false, err
		}
	}
	return false, nil
}

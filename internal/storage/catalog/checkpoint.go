package catalog

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/base/clock"
)

// SQLite begins its log anew only at a moment when no read uses it (https://sqlite.org/wal.html).
// Beside reads that always overlap, that moment comes only if writes pause.
//
// So the writer pauses before a log gets long: first for the reads that lack the last commit, and then for
// those that began before the checkpoint. It does not pause for one long read, such as a backup. That shows
// as a checkpoint that has made no progress since the last look.
const (
	usualFrames  = 1000 // at which SQLite makes its own checkpoint
	lookFrames   = 250  // between two looks at a longer log
	pauseTimeout = time.Second
)

const (
	// settleTimeout bounds each of the two waits of Settle for reads under way.
	settleTimeout = 500 * time.Millisecond
	settlePoll    = 2 * time.Millisecond
)

// logWatch is what the writer knows of a log that is longer than usual.
type logWatch struct {
	copied int // the frames that were in the file at the last look
	next   int // the log's frames at the next look; zero before the first
}

// bound is called before each Tx. It leaves errors to that.
func (w *logWatch) bound(ctx context.Context, c *conn) {
	frames, copied, err := c.sq.WALCheckpoint("main", sqlite3.CHECKPOINT_NOOP)
	if err != nil || frames < usualFrames || copied < w.copied {
		*w = logWatch{}
		return
	}
	if frames < w.next {
		return
	}
	readsEnd := w.next != 0 && copied > w.copied
	*w = logWatch{copied, frames + lookFrames}
	if !readsEnd {
		return
	}
	done, _ := c.drainLog(ctx, sqlite3.CHECKPOINT_RESTART, pauseTimeout)
	if !done {
		w.next = 2 * frames // so that slow reads cost few pauses
	}
}

// drainLog repeats a checkpoint of the writer until no read uses the log, and reports whether that came in time.
// SQLite's own wait is for one lock, which overlapping reads can share for ever.
func (c *conn) drainLog(ctx context.Context, mode sqlite3.CheckpointMode, timeout time.Duration) (done bool, err error) {
	if err := c.sq.BusyTimeout(0); err != nil {
		return false, translate(err)
	}
	defer func() { err = errors.Join(err, translate(c.sq.BusyTimeout(busyTimeout))) }()
	for range timeout / settlePoll {
		_, _, err := c.sq.WALCheckpoint("main", mode)
		if !errors.Is(err, sqlite3.BUSY) {
			return err == nil, translate(err)
		}
		if err := clock.Sleep(ctx, settlePoll); err != nil {
			return false, err
		}
	}
	return false, nil
}

// WithEmptyLog brings all that was committed into the main database, so that nothing is in
// its log, and calls fn while nobody can write. It reports false, without having
// called fn, when a reader keeps the log.
func (c *Catalog) WithEmptyLog(ctx context.Context, fn func() error) (done bool, err error) {
	ended, err := c.awaitOldReads(ctx)
	if err != nil || !ended {
		return false, err
	}
	err = c.withWriter(ctx, func(got *conn) error {
		drained, err := got.drainLog(ctx, sqlite3.CHECKPOINT_TRUNCATE, settleTimeout)
		if err != nil || !drained {
			return err
		}
		done = true
		return fn()
	})
	return done, err
}

// awaitOldReads reports whether the reads end in time that began before the last commit. Writes go on
// meanwhile, so a long read, or a reader that is stopped, does not make them wait.
func (c *Catalog) awaitOldReads(ctx context.Context) (ended bool, _ error) {
	first := 0 // the frames that the log had at the beginning
	for range settleTimeout / settlePoll {
		err := c.withWriter(ctx, func(got *conn) error {
			frames, copied, err := got.sq.WALCheckpoint("main", sqlite3.CHECKPOINT_PASSIVE)
			first = cmp.Or(first, frames)
			ended = err != nil || copied >= first || frames < first // Settle reports an error; a shorter log has begun anew
			return nil
		})
		if err != nil || ended {
			return ended, err
		}
		err = clock.Sleep(ctx, settlePoll)
		if err != nil {
			return false, err
		}
	}
	return false, nil
}

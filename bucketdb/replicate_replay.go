package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/objectstore"
)

// # The problem
//
// Another machine has pushed, so the service's last commits no longer follow the log. The disk may be
// gone in seconds, the file may be large, and the other machine may push every second.
//
// # Steps
//
//  1. The commits are replayed into a replica without content, which takes the file's place, and is pushed.
//  2. If the other machine came first again, a lease asks it to wait, and step 1 is repeated.
//  3. Only then does the new file get the content, from the old one as far as that has it. After a kill,
//     the next start does that.

// overtakenError says that the service was stopped for another machine's commits, and that the bucket has its own too.
type overtakenError struct{ cause error }

func (e *overtakenError) Error() string {
	return "another machine has pushed; the bucket has the commits of both"
}
func (e *overtakenError) Unwrap() error { return e.cause }

// rescue gets the commits of a file that the bucket has overtaken into the bucket. ended is the error of the last push.
// It gives up once it has got nowhere for StopTimeout. A fixed deadline would strand the commits of a large file.
func (r *replication) rescue(ctx context.Context, ended error) error {
	limited := silence.WithLimit(ctx, r.options.Follow.StopTimeout)
	defer limited.Stop()
	var replays []*ReplayReport
	var restarts batchlog.Restarts
	var took time.Duration
	now := r.options.Follow.Now
	for {
		began := now()
		report, err := r.pushOrReplay(limited, took)
		switch {
		case report != nil && restarts.Allow(report.Revision):
			replays = append(replays, report)
			took = max(now().Sub(began), time.Second)
			limited.Reset()
		case report != nil:
			return fmt.Errorf("%w: %w", ErrNotPushed, restarts.GaveUp(ended))
		case err == nil, errors.Is(err, ErrBehind):
			limited.Reset()
			r.problem(r.afterReplays(limited, replays))
			return afterRescue(ended, replays)
		case !objectstore.IsTransient(err) || limited.Err() != nil:
			return fmt.Errorf("%w: %w; replaying them failed: %w", ErrNotPushed, ended, err)
		default:
			_ = r.options.Follow.Sleep(limited, lastPushPause) // the next attempt fails if it has ended
		}
	}
}

// afterRescue returns the error of a Replicate whose replays were pushed.
func afterRescue(ended error, replays []*ReplayReport) error {
	var originals []string
	for _, report := range replays {
		if report.Original != "" && !report.Superseded {
			originals = append(originals, report.Original)
		}
	}
	switch {
	case len(originals) > 0:
		return fmt.Errorf("%w: %w; keep %s until you have copied what you need", ErrNotPushed, ErrLeftOut, strings.Join(originals, " and "))
	case errors.Is(ended, ErrNotPushed):
		return nil // the service had ended by itself
	case len(replays) > 0 && !errors.Is(ended, ErrDiverged):
		ended = ErrDiverged // the service has committed while it shut down
	}
	return &overtakenError{ended}
}

// pushOrReplay pushes the file. If that has diverged, it replays, and returns the report of that.
// lost is how long the last replay took that then came too late, or zero.
func (r *replication) pushOrReplay(ctx context.Context, lost time.Duration) (report *ReplayReport, err error) {
	db, err := r.open(true)
	if err != nil {
		return nil, err
	}
	defer db.Close() // it is only read
	err = r.inStore(ctx, db, false, func(store objectstore.Store) error {
		push := r.options.Follow.PushOptions
		push.unaudited = true
		_, err := Push(ctx, db, store, &push)
		if !errors.Is(err, ErrDiverged) {
			return err
		}
		if lost > 0 {
			r.problem(leaseForRetry(ctx, store, lost))
		}
		options := ReplayOptions{PullOptions: PullOptions{Keep: Keep(lazy.Unfilled), Problem: push.Problem}, Database: r.options.Open}
		if err := db.Close(); err != nil {
			return err
		}
		replayed, err := Replay(ctx, r.path, store, &options)
		if err == nil {
			report = replayed
		}
		return err
	})
	if report != nil && r.options.Replayed != nil {
		r.options.Replayed(report)
	}
	return report, err
}

// afterReplays fills the file, and removes the old ones, which may have what is erased later. One
// stays if it alone has something.
func (r *replication) afterReplays(ctx context.Context, replays []*ReplayReport) (err error) {
	if len(replays) == 0 {
		return nil
	}
	err = r.fill(ctx, replays[0].Original)
	for _, report := range replays {
		if report.Superseded {
			err = errors.Join(err, system.Remove(report.Original))
		}
	}
	return err
}

// fill gives the file all content, from another file if that has it.
func (r *replication) fill(ctx context.Context, other string) error {
	near, err := r.openAt(other, true)
	if err != nil {
		return err
	}
	defer near.Close() // it is only read
	_, err = r.pull(ctx, &PullOptions{Keep: KeepAll, Problem: r.options.Follow.Problem, near: rowsOfFile(near)})
	return err
}

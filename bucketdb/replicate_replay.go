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
// Another machine has pushed, so the service's last commits cannot be appended to the log. The disk may be gone in
// seconds, the file may be large, and the other machine may push every second.
//
// # Steps
//
//  1. The commits are replayed into a new replica without content, which replaces the file and is pushed.
//  2. If the other machine has pushed first again, a lease asks it to wait, and step 1 is repeated.
//  3. Only then does the new file get its content, from the old file where possible. After a kill, the next start
//     fetches the content.

// otherWriterError means that the service was stopped because another machine pushed, and that the bucket now has
// both machines' commits.
type otherWriterError struct{ cause error }

func (e *otherWriterError) Error() string {
	return "another machine has pushed; the bucket has the commits of both"
}
func (e *otherWriterError) Unwrap() error { return e.cause }

// replayAndPush gets the file's unpushed commits into the bucket after another machine has pushed, by replaying
// them. ended is the error of the last push. It gives up once it has made no progress for StopTimeout. A fixed
// deadline would strand the commits of a large file.
func (r *replication) replayAndPush(ctx context.Context, ended error) error {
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
			return fmt.Errorf("%w: %w", ErrNotPushed, restarts.GiveUpError(ended))
		case err == nil, errors.Is(err, ErrBehind):
			limited.Reset()
			r.reportProblem(r.cleanUpAfterReplays(limited, replays))
			return errorAfterReplays(ended, replays)
		case !objectstore.IsTransient(err) || limited.Err() != nil:
			return fmt.Errorf("%w: %w; replaying them failed: %w", ErrNotPushed, ended, err)
		default:
			_ = r.options.Follow.Sleep(limited, finalPushRetryDelay) // if the context has ended, the next attempt fails
		}
	}
}

// errorAfterReplays returns the result of Replicate once the replayed commits were pushed. ended is the error that
// had ended the regular pushes.
func errorAfterReplays(ended error, replays []*ReplayReport) error {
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
	return &otherWriterError{ended}
}

// pushOrReplay pushes the file. If the file has diverged, it replays the file instead, and returns the replay's
// report. lost is the duration of the previous replay, which another writer then overtook, or zero.
func (r *replication) pushOrReplay(ctx context.Context, lost time.Duration) (report *ReplayReport, err error) {
	db, err := r.open(true)
	if err != nil {
		return nil, err
	}
	defer db.Close() // nothing is written through this handle
	err = r.withStore(ctx, db, false, func(store objectstore.Store) error {
		push := r.options.Follow.PushOptions
		push.skipsAudit = true
		_, err := Push(ctx, db, store, &push)
		if !errors.Is(err, ErrDiverged) {
			return err
		}
		if lost > 0 {
			r.reportProblem(acquireLeaseForRetry(ctx, store, lost))
		}
		options := ReplayOptions{Keep: Keep(lazy.KeepUnfilled), Problem: push.Problem, Database: r.options.Open}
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

// cleanUpAfterReplays fetches the new file's content, and deletes the old files, which may hold content that is
// erased later. It keeps an old file that has something which the new file lacks.
func (r *replication) cleanUpAfterReplays(ctx context.Context, replays []*ReplayReport) (err error) {
	if len(replays) == 0 {
		return nil
	}
	err = r.fetchAllContent(ctx, replays[0].Original)
	for _, report := range replays {
		if report.Superseded {
			err = errors.Join(err, system.Remove(report.Original))
		}
	}
	return err
}

// fetchAllContent gives the file all its content. It copies from the file at path other where possible, and downloads the
// rest.
func (r *replication) fetchAllContent(ctx context.Context, other string) error {
	near, err := r.openAt(other, true)
	if err != nil {
		return err
	}
	defer near.Close() // nothing is written through this handle
	_, err = r.pull(ctx, &PullOptions{Keep: KeepAll, Problem: r.options.Follow.Problem, localSource: newFileDatabase(near)})
	return err
}

package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// With Live, Replicate holds the file open as a live database, and the service's processes write through it as
// guests.
//
// The file is flagged as live, so that no guest takes over as the holder; see internal/db/engine/live.go. The flag
// is set only while the bucket has all of the file's commits, and the file cannot get ahead afterwards. So losing
// the file at any time loses no data.

const (
	// liveFirstGCDelay delays the first GC, so that the early reads of a new machine get the bandwidth.
	liveFirstGCDelay = time.Minute
	// liveLockTimeout is the least time to wait for the file's lock. Guests hold that lock briefly to see whether
	// the file is live.
	liveLockTimeout = 5 * time.Second
)

// liveReplication holds the state of a Replicate with the Live option, which keeps the file open as the primary
// process.
type liveReplication struct {
	*replication
	// db and closeStore are nil until the bucket has answered for the first time.
	db         atomic.Pointer[DB]
	closeStore func() error
}

func (r *replication) runLive(ctx context.Context, service func(context.Context) error) (err error) {
	if system.Windows {
		return &stardust.Error{Status: stardust.StatusUnavailable, Op: "replicate", Err: container.ErrNoGuests}
	}
	if r.options.Keep == KeepAll {
		return &stardust.Error{Status: stardust.StatusInvalidArgument, Op: "replicate", Message: "a live file fetches content when it is read, so it cannot keep all"}
	}
	var start Start
	if err := r.prepare(ctx, &start); err != nil {
		return err
	}
	r.handover.log.disconnect()
	h := &liveReplication{replication: r}
	if h.file, err = r.open(false); err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, h.close()) }()
	if err := (*core.DB)(h.file).Replica().SetGuestsConsistent(ctx, !r.options.StaleReads); err != nil {
		return err
	}
	if start.Offline == nil {
		if err := h.attach(ctx); err != nil {
			return err
		}
	}
	dismiss, err := (*core.DB)(h.file).Replica().AcceptGuests()
	if err != nil {
		return err
	}
	if r.options.Ready != nil {
		r.options.Ready(start)
	}
	failed := h.serve(ctx, service)
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.options.Follow.StopTimeout)
	defer cancel()
	dismiss(ending)
	return errors.Join(failed, h.auditBeforeShutdown(ending))
}

// attach syncs the file and the bucket, and sends the file's commits there from now on.
func (h *liveReplication) attach(ctx context.Context) error {
	kept, err := lazy.KeepOf(ctx, (*core.DB)(h.file).Replica())
	if err != nil {
		return err
	}
	store, end, err := h.connect(ctx, h.file, true)
	if err != nil {
		return err
	}
	follow := &h.options.Follow
	options := (&LiveOptions{
		URL: follow.Place, Keep: h.wantedKeepSetting(kept), Every: follow.Every, Timeout: silence.RequestLimit,
		Problem: follow.Problem, Now: follow.Now, hasFixedInterval: true, onlyJoins: true,
		StaleReads: true, // this process reads only for the service, whose processes ask first
	}).normalize()
	db, err := attachToBucket(ctx, h.file, store, &options)
	if err != nil {
		return errors.Join(err, end())
	}
	h.closeStore = end
	h.db.Store(db)
	if (*core.DB)(h.file).Replica().IsLive() {
		return nil
	}
	return (*core.DB)(h.file).Replica().MakeLive(ctx)
}

// serve runs the service, and cancels its context if the file can never accept a write again.
func (h *liveReplication) serve(ctx context.Context, service func(context.Context) error) error {
	serving, stopService := context.WithCancelCause(ctx)
	defer stopService(nil)
	// The service still commits while it shuts down, so the background tasks do not end with ctx.
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	ended := make(chan error, 2)
	var work sync.WaitGroup
	for _, task := range []func(context.Context) error{h.attachAndRunGC, h.reportStatusLoop} {
		work.Go(func() {
			if err := task(background); err != nil && background.Err() == nil {
				ended <- err
				stopService(err)
			}
		})
	}
	failed := service(serving)
	stop()
	work.Wait()
	close(ended)
	return errors.Join(failed, <-ended)
}

// attachAndRunGC attaches the file to the bucket, if the service has started during an outage, retrying until the
// outage ends. It then runs the periodic GCs.
func (h *liveReplication) attachAndRunGC(ctx context.Context) error {
	if h.db.Load() == nil {
		errAttached := errors.New("attached")
		err := h.poller().run(ctx, func(ctx context.Context) (pollResult, error) {
			err := h.attach(ctx)
			if err != nil && isOutage(err) {
				return pollFailed, nil
			}
			return pollChanged, cmp.Or(err, errAttached)
		})
		if !errors.Is(err, errAttached) {
			return err
		}
	}
	if h.options.GCEvery > 0 {
		h.runGCLoop(ctx, h.file, min(h.options.GCEvery, liveFirstGCDelay))
	}
	return nil
}

func (h *liveReplication) poller() poller {
	return poller{interval: h.options.Follow.Every, sleep: clock.Sleep, hasFixedInterval: true, sleepsBeforeFirstPoll: true}
}

// reportStatusLoop reports the status periodically, and returns an error if the file is moved or replaced. The bucket counts
// as behind while it does not answer the polls.
func (h *liveReplication) reportStatusLoop(ctx context.Context) error {
	follow := &h.options.Follow
	answered, polls := follow.Now(), int64(0)
	return h.poller().run(ctx, func(ctx context.Context) (pollResult, error) {
		if err := (*core.DB)(h.file).Replica().CheckAtPath(); err != nil {
			return pollFailed, err
		}
		at, _ := (*core.DB)(h.file).Replica().Position(ctx) // the live database's own polls report any error
		status := Status{Pushed: at.Transaction, Local: at.Transaction}
		db := h.db.Load()
		if db != nil {
			counters := &db.live.counters
			status.Commits, status.FailedCommits, status.FailedReads = counters.commits.Load(), counters.failedCommits.Load(), counters.failedReads.Load()
		}
		if db != nil && db.live.successfulPolls.Load() != polls {
			polls, answered = db.live.successfulPolls.Load(), follow.Now()
		}
		if follow.Now().Sub(answered) > silence.RequestLimit {
			status.Since = answered
		}
		if follow.Status != nil {
			follow.Status(status)
		}
		return pollIdle, nil
	})
}

// auditBeforeShutdown checks that the bucket still has everything that was written, since the file may soon be gone.
func (h *liveReplication) auditBeforeShutdown(ctx context.Context) error {
	db := h.db.Load()
	if db == nil {
		return nil
	}
	err := cmp.Or(db.live.rollbackDetector.errIfRolledBack(), db.Audit(ctx))
	if errors.Is(err, ErrDamaged) {
		return fmt.Errorf("%w: %w", ErrNotPushed, err)
	}
	if err != nil {
		h.reportProblem(fmt.Errorf("every write was stored, but the bucket could not be checked for lost objects: %w", err))
	}
	return nil
}

func (h *liveReplication) close() error {
	db := h.db.Load()
	if db == nil {
		return h.file.Close()
	}
	return cmp.Or(db.Close(), h.closeStore())
}

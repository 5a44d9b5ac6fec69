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
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// With Live, Replicate holds the file as a live database, and the service's processes are its guests.
//
// The file is marked as live, so that no guest takes over; see internal/db/engine/live.go. It gets the mark only
// while the bucket has all its commits, and cannot get ahead afterwards. So it may be lost at any time.

const (
	// liveTimeout is how long a call waits for a bucket that does not answer. Web servers end a worker after 30 seconds.
	liveTimeout = 10 * time.Second
	// The first GC waits, so that the early reads of a new machine get the bandwidth.
	liveFirstGC = time.Minute
	// liveLockTimeout outlasts the guests that open the file for a moment, to see whether it is live.
	liveLockTimeout = 5 * time.Second
)

// liveHolder is a Replicate with Live.
type liveHolder struct {
	*replication
	file *stardust.DB
	// These are nil until the bucket has answered.
	db       atomic.Pointer[DB]
	endStore func() error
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
	h := &liveHolder{replication: r}
	if h.file, err = r.open(false); err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, h.close()) }()
	if err := h.file.Replica().SetGuestsConsistent(ctx, r.options.Consistent); err != nil {
		return err
	}
	if start.Offline == nil {
		if err := h.attach(ctx); err != nil {
			return err
		}
	}
	dismiss, err := h.file.Replica().AcceptGuests()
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
	return errors.Join(failed, h.confirm(ending))
}

// attach syncs the file and the bucket, and sends the file's commits there from now on.
func (h *liveHolder) attach(ctx context.Context) error {
	kept, err := lazy.KeepOf(ctx, h.file.Replica())
	if err != nil {
		return err
	}
	store, end, err := h.connect(ctx, h.file, true)
	if err != nil {
		return err
	}
	follow := &h.options.Follow
	options := (&LiveOptions{
		URL: follow.Place, Keep: h.keepAfter(kept), Every: follow.Every, Timeout: liveTimeout,
		Problem: follow.Problem, Now: follow.Now, steady: true,
	}).normalize()
	db, err := goLive(ctx, h.file, store, &options)
	if err != nil {
		return errors.Join(err, end())
	}
	h.endStore = end
	h.db.Store(db)
	if h.file.Replica().IsLive() {
		return nil
	}
	return h.file.Replica().MakeLive(ctx)
}

// serve calls the service, and ends it early if the file can never take a write again.
func (h *liveHolder) serve(ctx context.Context, service func(context.Context) error) error {
	serving, stopService := context.WithCancelCause(ctx)
	defer stopService(nil)
	// The service still commits while it shuts down.
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	ended := make(chan error, 2)
	var work sync.WaitGroup
	for _, task := range []func(context.Context) error{h.attachAndCollect, h.watch} {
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

// attachAndCollect waits for the end of an outage in which the service has started, and then runs the GCs.
func (h *liveHolder) attachAndCollect(ctx context.Context) error {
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
		h.collect(ctx, h.file, min(h.options.GCEvery, liveFirstGC))
	}
	return nil
}

func (h *liveHolder) poller() poller {
	return poller{every: h.options.Follow.Every, sleep: clock.Sleep, steady: true, pauseFirst: true}
}

// watch reports the status until the file is moved. The bucket counts as behind while it does not answer the polls.
func (h *liveHolder) watch(ctx context.Context) error {
	follow := &h.options.Follow
	answered, polls := follow.Now(), int64(0)
	return h.poller().run(ctx, func(ctx context.Context) (pollResult, error) {
		if err := h.file.Replica().Placed(); err != nil {
			return pollFailed, err
		}
		at, _ := h.file.Replica().Position(ctx) // the polls report that error
		if db := h.db.Load(); db != nil && db.live.polls.Load() != polls {
			polls, answered = db.live.polls.Load(), follow.Now()
		}
		status := Status{Pushed: at.Transaction, Local: at.Transaction}
		if follow.Now().Sub(answered) > liveTimeout {
			status.Since = answered
		}
		if follow.Status != nil {
			follow.Status(status)
		}
		return pollIdle, nil
	})
}

// confirm makes sure that the bucket still has what was written, since the file may be gone soon.
func (h *liveHolder) confirm(ctx context.Context) error {
	db := h.db.Load()
	if db == nil {
		return nil
	}
	err := cmp.Or(db.live.rollback.refusal(), db.Audit(ctx))
	if errors.Is(err, ErrDamaged) {
		return fmt.Errorf("%w: %w", ErrNotPushed, err)
	}
	if err != nil {
		h.problem(fmt.Errorf("every write was stored, but the bucket could not be checked for lost objects: %w", err))
	}
	return nil
}

func (h *liveHolder) close() error {
	db := h.db.Load()
	if db == nil {
		return h.file.Close()
	}
	return cmp.Or(db.Close(), h.endStore())
}

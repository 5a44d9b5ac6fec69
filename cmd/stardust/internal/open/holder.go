package open

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// Hold does what a process owes to a file that it keeps open for writing, until end is called:
// it applies the stored retention policy, and writes for other commands.
func (o *Opener) Hold(ctx context.Context, db *stardust.DB) (end func()) {
	log := o.ServiceLogger()
	dismiss := o.AcceptGuests(ctx, db)
	ctx, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() {
		_ = db.Maintain(ctx, &stardust.MaintainOptions{Zone: time.Local, Logger: log}) // fails only if db is closed already
	})
	return func() {
		stop()
		dismiss(ctx)
		work.Wait()
	}
}

// LeaveAfter is for a command that goes on writing when ctx has ended. Once grace has passed too, it hangs up on
// a holder that does not answer, and so those writes fail. The caller calls stop after them.
func LeaveAfter(ctx context.Context, grace time.Duration, db *stardust.DB) (stop func()) {
	patient, cancel := clock.Linger(ctx, grace)
	done := make(chan struct{})
	var work sync.WaitGroup
	work.Go(func() {
		<-patient.Done()
		defer db.Leaving()()
		<-done
	})
	return func() {
		cancel()
		close(done)
		work.Wait()
	}
}

// AcceptGuests is [stardust.DB.AcceptGuests] where a failure is only logged. A replica without
// all of its content accepts none: they could not keep what they fetch.
func (o *Opener) AcceptGuests(ctx context.Context, db *stardust.DB) (stop func(context.Context)) {
	keep, err := bucketdb.Kept(ctx, db)
	if err == nil && keep == bucketdb.KeepAll && !system.Windows { // there the writer that is refused is told
		stop, err = db.AcceptGuests()
	}
	if err != nil && ctx.Err() == nil {
		o.ServiceLogger().Warn("other commands cannot write while this one runs", "error", err)
	}
	if stop == nil {
		return func(context.Context) {}
	}
	return stop
}

// jobPoll is how long one try to open a file for a job waits for its lock.
const jobPoll = 100 * time.Millisecond

// openForJob is openToWrite for a server or a mount, unless the job is zero. Beside shared programs it becomes one
// of them. Only one process at a time has each job, since it keeps files of its own beside the database.
func (o *Opener) openForJob(ctx context.Context, file string, job container.Job, options *stardust.Options) (db *Database, err error) {
	if job == 0 || o.Upstream != "" || o.UsesBucket(file) || system.Windows {
		return o.openToWrite(ctx, file, options)
	}
	patience, cancel := context.WithTimeout(ctx, options.LockTimeout)
	defer cancel()
	options.LockTimeout = min(options.LockTimeout, jobPoll)
	for {
		options.Shared = container.WriterUsesJobLocks(file) && !container.IsJobLocked(file, job)
		db, err = o.openToWrite(ctx, file, options)
		if err == nil {
			err = takeJob(db, job)
		}
		if !errors.Is(err, container.ErrLocked) || container.FailedWithoutWaiting(err) || clock.Sleep(patience, jobPoll) != nil {
			return db, err
		}
	}
}

// takeJob closes the database if another process has the job.
func takeJob(db *Database, job container.Job) error {
	end, err := container.LockJob(db.File, job)
	if err != nil {
		return errors.Join(&stardust.Error{Status: stardust.StatusConflict, Code: stardust.CodeInUse, Err: err}, db.Close())
	}
	db.ends = append([]func() error{end}, db.ends...)
	return nil
}

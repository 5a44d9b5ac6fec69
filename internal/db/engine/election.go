package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/storage/container"
)

const (
	// electionRetryInterval is the pause between two attempts to lock the file or to join its holder.
	electionRetryInterval = 5 * time.Millisecond
	// SharedLockTimeout replaces a lock timeout of zero when a file is shared. Processes that start
	// together need a moment to agree on their holder.
	SharedLockTimeout = 5 * time.Second
	// TakeoverTimeout is the minimum time for which a guest's write waits for the next holder. That holder may
	// first have to recover a large file.
	TakeoverTimeout = 30 * time.Second
)

// Election decides whether a process becomes the holder of a file or a guest. The file's write lock is the
// only arbiter: the process that takes the lock is the holder, and the others join that process.
// One goroutine uses an Election at a time.
type Election struct {
	Path string
	// GuestRank is the rank that the process has as a guest.
	GuestRank container.GuestRank
	// LockTimeout is how long to wait for the write lock if the current holder does not accept this process as a
	// guest.
	LockTimeout time.Duration
	// OpenAsHolder opens the file for writing. Its error wraps container.ErrLocked if another process
	// keeps the lock for longer than lockTimeout.
	OpenAsHolder func(lockTimeout time.Duration) error
	// OpenAsGuest opens the file as a guest. Its error wraps holder.ErrNoHolder if the holder does not answer
	// within patience. OpenAsGuest is nil if the process must not be a guest.
	OpenAsGuest func(patience time.Duration) error
	// IsHolder is true once a call of OpenAsHolder has succeeded.
	IsHolder bool
}

// Run returns nil once OpenAsHolder or OpenAsGuest has succeeded, and otherwise the error of the last try.
func (el *Election) Run() error {
	// The timeout begins after the first attempt, which may spend seconds deriving a key, and then lose the file to
	// another process.
	if el.LockTimeout > 0 {
		err := el.tryOpenAsHolder(false)
		if !isRetryableLockError(err) {
			return err
		}
	}
	// A suspended holder accepts the connection but never answers, so joining has a time limit.
	patience := max(cmp.Or(el.LockTimeout, SharedLockTimeout), time.Second)
	joinable, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var unanswered error // the error of joining a holder that should have accepted this process
	err := retryWhileLocked(context.Background(), el.LockTimeout, func(last bool) error {
		if el.OpenAsGuest != nil && joinable.Err() == nil && container.AcceptsGuests(el.Path, el.GuestRank) {
			err := el.OpenAsGuest(patience)
			if !errors.Is(err, holder.ErrNoHolder) {
				return err
			}
			unanswered = err
		}
		return el.tryOpenAsHolder(last)
	})
	locked, isLocked := errors.AsType[*container.LockedError](err)
	if isLocked && unanswered != nil && container.AcceptsGuests(el.Path, el.GuestRank) {
		if errors.Is(unanswered, ErrOutdatedHolder) {
			who := "its holder"
			if locked.Holder.PID != 0 {
				who = fmt.Sprintf("its holder, process %d,", locked.Holder.PID)
			}
			message := who + " is of an earlier release of Stardust; stop that process, and all others of that release that use the file"
			return &status.Error{Status: status.Conflict, Code: status.CodeInUse, Message: message, Err: locked}
		}
		return &status.Error{
			Status: status.Conflict, Code: status.CodeInUse, Err: fmt.Errorf("%w (%s)", locked, unanswered.Error()),
			Message: "its holder admits other processes, but has not answered this one; it may be stopped or overloaded",
		}
	}
	return err
}

// ReplaceHolder is the election for a guest whose holder has ended. It returns nil once dial has reached
// the next holder, which may be this process. No guest takes over a live file.
func (el *Election) ReplaceHolder(ctx context.Context, guest *Engine, dial func(context.Context) error) error {
	if guest.Catalog.IsLiveReplica() {
		if dial(ctx) != nil {
			return commit.NoHolderError()
		}
		return nil
	}
	return retryWhileLocked(ctx, max(el.LockTimeout, TakeoverTimeout), func(last bool) error {
		err := dial(ctx)
		if err == nil || el.IsHolder {
			return err
		}
		if err := guest.Container.CheckStillAtPath(); err != nil { // another file may have replaced the database at this path
			return err
		}
		if err := el.tryOpenAsHolder(last); err != nil {
			return err
		}
		return dial(ctx)
	})
}

// tryOpenAsHolder calls OpenAsHolder with a lock timeout of at most electionRetryInterval. Except on the last
// attempt, it skips that call if the file has a writer. OpenAsHolder would find out who has the file, which needs the
// file's key, and the key is slow to derive.
func (el *Election) tryOpenAsHolder(last bool) error {
	if !last && container.HasWriter(el.Path) {
		return container.ErrLocked
	}
	err := el.OpenAsHolder(min(el.LockTimeout, electionRetryInterval))
	el.IsHolder = err == nil
	return err
}

// isRetryableLockError reports whether an error means that the file is locked, and may be free later.
func isRetryableLockError(err error) bool {
	return errors.Is(err, container.ErrLocked) && !container.FailedWithoutWaiting(err)
}

// retryWhileLocked calls try repeatedly while try reports that the file is locked. After the timeout it calls try one
// last time.
func retryWhileLocked(ctx context.Context, timeout time.Duration, try func(last bool) error) error {
	patience, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for ctx.Err() == nil {
		last := patience.Err() != nil
		err := try(last)
		if last || !isRetryableLockError(err) {
			return err
		}
		_ = clock.Sleep(patience, electionRetryInterval) // the next iteration checks both contexts
	}
	return context.Cause(ctx)
}

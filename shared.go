package stardust

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust/internal/clock"
	"github.com/stardustdb/stardust/internal/container"
)

const (
	// holderPoll is the pause between two looks for a file's holder.
	holderPoll = 5 * time.Millisecond
	// sharedLockTimeout stands for a LockTimeout of zero. Processes that start together need a moment
	// to agree on their holder.
	sharedLockTimeout = 5 * time.Second
	// takeoverTimeout is how long a write waits at least for the next holder, which may have to
	// recover a large file first.
	takeoverTimeout = 30 * time.Second
)

// openOrJoin opens a file as a guest if its writer accepts guests, and else as that writer.
func openOrJoin(path string, o Options) (db *DB, err error) {
	timeout := o.LockTimeout
	if o.Shared {
		timeout = cmp.Or(timeout, sharedLockTimeout)
	}
	err = whileLocked(context.Background(), timeout, func(last bool) error {
		db, err = openAsGuest(path, o)
		if db == nil && err == nil {
			db, err = hold(path, o, last)
		}
		return err
	})
	return db, err
}

// whileLocked repeats a try for as long as it finds the file in use, and a last time after the timeout.
func whileLocked(ctx context.Context, timeout time.Duration, try func(last bool) error) error {
	patience, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for ctx.Err() == nil {
		last := patience.Err() != nil
		err := try(last)
		if last || !errors.Is(err, container.ErrLocked) || container.RefusedAtOnce(err) {
			return err
		}
		_ = clock.Sleep(patience, holderPoll) // the next round looks at both contexts
	}
	return context.Cause(ctx)
}

// hold opens a file as its writer, without waiting. Only the last try says who else has the file, since
// that takes its key, which is slow to derive.
func hold(path string, o Options, last bool) (*DB, error) {
	if !last && container.HasWriter(path) {
		return nil, container.ErrLocked
	}
	o.LockTimeout = 0
	db, err := openDatabase(path, o)
	if err != nil || !o.Shared {
		return db, err
	}
	_, err = db.listen()
	if errors.Is(err, container.ErrNoGuests) {
		o.Logger.Warn("other programs cannot write while this one runs", "path", path, "error", err)
		return db, nil
	}
	if err != nil {
		return nil, errors.Join(withOp("open", err), db.Close())
	}
	return db, nil
}

// findHolder implements engine.FindHolder for a guest.
func (db *DB) findHolder(dial func() error) error {
	file := db.engine.Container
	o := db.options
	o.Shared, o.MustExist, o.Compression = true, true, ""
	o.AcceptMissingLog, o.AcceptMissingContent = false, false // they were about the file as it was then
	if db.Encrypted() {
		o.Encryption = &Encryption{Like: db}
	}
	return whileLocked(db.ctx, max(o.LockTimeout, takeoverTimeout), func(last bool) error {
		if err := dial(); err == nil || db.held != nil {
			return err
		}
		if err := file.Placed(); err != nil { // another file may have its path
			return err
		}
		held, err := hold(file.Path(), o, last)
		if err != nil {
			return err
		}
		o.Logger.Debug("took over as the holder", "path", file.Path())
		db.held = held
		return dial()
	})
}

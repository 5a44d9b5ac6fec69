package stardust

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/storage/container"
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

// joins reports whether a database may be opened as a guest.
func (o *Options) joins() bool { return o.Shared || o.Guest && o.Compression == "" }

// rank returns that of a database as a guest.
func (o *Options) rank() container.Rank {
	switch {
	case o.Shared:
		return container.RankShared
	case o.SharedOnly:
		return container.RankCommand
	}
	return container.RankAny
}

// admits returns the least rank that a database admits as a holder.
func (o *Options) admits() container.Rank {
	switch {
	case !o.SharedOnly:
		return container.RankAny
	case o.Shared:
		return container.RankCommand
	}
	return container.RankShared
}

// openShared is openOrJoin with Shared. It opens a live file as a guest, even if no holder admits it yet.
func openShared(path string, o Options) (*DB, error) {
	o.LockTimeout = cmp.Or(o.LockTimeout, sharedLockTimeout)
	db, refusal := openOrJoin(path, o)
	if !errors.Is(refusal, container.ErrLocked) && !status.HasCause(refusal, CodeNoHolder) {
		return db, refusal
	}
	o.ReadOnly = true
	db, err := openDatabase(path, o)
	if err != nil {
		return nil, refusal
	}
	if !db.opened.Catalog.IsLive() {
		return nil, cmp.Or(db.Close(), refusal)
	}
	return db.join(context.Background(), time.Second)
}

// openOrJoin opens a file as a guest if its writer admits it, and else as that writer.
func openOrJoin(path string, o Options) (db *DB, err error) {
	timeout := o.LockTimeout
	// The wait begins after the first try. That may derive a key for seconds, and lose the file to another process.
	if timeout > 0 {
		db, err = hold(path, o, false)
		if !errors.Is(err, container.ErrLocked) || container.RefusedAtOnce(err) {
			return db, err
		}
	}
	// A holder that is stopped takes the connection, and never answers.
	patience := max(cmp.Or(timeout, sharedLockTimeout), time.Second)
	answer, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var unjoined error // why a holder that admits this process has not taken it
	err = whileLocked(context.Background(), timeout, func(last bool) error {
		db, err = openAsGuest(answer, patience, path, o)
		if errors.Is(err, holder.ErrNoHolder) {
			unjoined, err = err, nil
		}
		if db == nil && err == nil {
			db, err = hold(path, o, last)
		}
		return err
	})
	locked, known := errors.AsType[*container.LockedError](err)
	if known && unjoined != nil && container.AcceptsGuests(path, o.rank()) {
		message := "its holder admits other processes, but has not answered this one; it may be stopped or overloaded"
		return nil, &Error{Status: StatusConflict, Code: CodeInUse, Op: "open", Message: message, Err: fmt.Errorf("%w (%s)", locked, unjoined.Error())}
	}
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

// hold opens a file as its writer, and waits for one poll at most. Only the last try says who else has the file, since
// that takes its key, which is slow to derive.
func hold(path string, o Options, last bool) (*DB, error) {
	if !last && container.HasWriter(path) {
		return nil, container.ErrLocked
	}
	o.LockTimeout = min(o.LockTimeout, holderPoll)
	db, err := openDatabase(path, o)
	if err != nil || !o.Shared && (!o.SharedOnly || system.Windows) {
		return db, err
	}
	if db.opened.Catalog.IsLive() {
		if o.Shared {
			return nil, cmp.Or(db.Close(), commit.NoHolder())
		}
		return db, nil // a command, which has no bucket for guests
	}
	_, err = db.listen(o.admits())
	if errors.Is(err, container.ErrNoGuests) || err != nil && !o.Shared {
		o.Logger.Warn("other programs cannot write while this one runs", "path", path, "error", err)
		return db, nil
	}
	if err != nil {
		return nil, errors.Join(withOp("open", err), db.Close())
	}
	return db, nil
}

// findHolder implements engine.FindHolder for a guest.
func (db *DB) findHolder(admitted container.Rank, dial func(context.Context) error) error {
	if db.opened.Catalog.IsLive() { // no guest takes over
		if dial(db.ctx) != nil {
			return commit.NoHolder()
		}
		return nil
	}
	file := db.opened.Container
	o := db.options
	o.Shared, o.MustExist, o.Compression = true, true, ""
	o.SharedOnly = o.SharedOnly && admitted != container.RankAny
	o.succeeds = db.opened
	o.AcceptMissingLog, o.AcceptMissingContent = false, false // they were about the file as it was then
	if db.Encrypted() {
		o.Encryption = &Encryption{Like: db}
	}
	return whileLocked(db.ctx, max(o.LockTimeout, takeoverTimeout), func(last bool) error {
		if err := dial(db.ctx); err == nil || db.held != nil {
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
		db.latest.Store(held.opened)
		return dial(db.ctx)
	})
}

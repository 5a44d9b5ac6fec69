package stardust

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust/internal/db/engine"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/storage/container"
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
	o.LockTimeout = cmp.Or(o.LockTimeout, engine.SharedLockTimeout)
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
	return db.join(time.Second)
}

// openOrJoin opens a file as a guest if its holder admits this process, and else as the holder.
func openOrJoin(path string, o Options) (db *DB, _ error) {
	election := engine.Election{Path: path, Rank: o.rank(), LockTimeout: o.LockTimeout}
	election.Hold = func(lockTimeout time.Duration) (err error) {
		db, err = openAsHolder(path, o, lockTimeout)
		return err
	}
	if o.joins() {
		election.Join = func(patience time.Duration) (err error) {
			db, err = openAsGuest(path, o, patience)
			return err
		}
	}
	err := election.Run()
	return db, withOp("open", err)
}

// openAsHolder opens a file for writing, and accepts the guests that the options admit.
func openAsHolder(path string, o Options, lockTimeout time.Duration) (*DB, error) {
	o.LockTimeout = lockTimeout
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
	o := db.options
	o.Shared, o.MustExist, o.Compression = true, true, ""
	o.SharedOnly = o.SharedOnly && admitted != container.RankAny
	o.succeeds = db.opened
	o.AcceptMissingLog, o.AcceptMissingContent = false, false // they were about the file as it was then
	if db.Encrypted() {
		o.Encryption = &Encryption{Like: db}
	}
	election := engine.Election{Path: db.opened.Container.Path(), LockTimeout: o.LockTimeout, Holds: db.held != nil}
	election.Hold = func(lockTimeout time.Duration) error {
		held, err := openAsHolder(election.Path, o, lockTimeout)
		if err != nil {
			return err
		}
		o.Logger.Debug("took over as the holder", "path", election.Path)
		db.held = held
		db.latest.Store(held.opened)
		return nil
	}
	return election.ReplaceHolder(db.ctx, db.opened, dial)
}

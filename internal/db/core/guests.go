package core

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// AcceptGuests lets other processes write the file through this process. A guest must open the file with
// [Options.Guest], have permission to write it, and have its key. The guests' commits are serialized with this
// process's commits.
//
// The returned function stops accepting guests. It waits until no guest is left, or disconnects the guests when its
// context ends. It does not wait for guests with [Options.Shared], since one of those takes over as the holder.
// Close does not wait for any guests to leave. If a guest's exclusive batch has the turn (the write lock), both
// stop and Close first let that batch finish, for at most 30 seconds.
//
// AcceptGuests does nothing with Shared or in a guest, since the holder already accepts guests. A database with an
// upstream bucket accepts no guests, and logs that fact: they would write to the bucket with this process's
// credentials. AcceptGuests returns StatusUnavailable on a read-only database and on Windows, StatusIO when it
// cannot listen, and StatusClosed.
func (db *DB) AcceptGuests() (stop func(context.Context), err error) {
	const op = "accept_guests"
	if err := db.CheckWritable(); err != nil {
		return nil, WithOp(op, err)
	}
	if db.Engine().IsGuest() || db.options.Shared {
		return func(context.Context) {}, nil
	}
	if db.Engine().Queue.HasUpstream() || db.Engine().Catalog.IsLiveReplica() {
		db.Logger().Info("a database with an upstream accepts no guests", "path", db.Engine().Container.Path())
		return func(context.Context) {}, nil
	}
	stop, err = db.listenForGuests(container.RankAny)
	return stop, WithOp(op, err)
}

// listenForGuests accepts guests of at least minRank until stop is called or the database is closed.
func (db *DB) listenForGuests(minRank container.GuestRank) (stop func(context.Context), err error) {
	if system.Windows {
		return nil, &status.Error{Status: status.Unavailable, Err: container.ErrNoGuests}
	}
	if err := db.BeginCall(); err != nil {
		return nil, err
	}
	server, err := db.Engine().AcceptGuests(minRank, AsError)
	if err != nil {
		db.EndCall()
		return nil, err
	}
	served := func() {}
	// A command admits only RankShared, and protects fresh uploads only while a guest is connected.
	if minRank != container.RankShared {
		served = db.Engine().ProtectUploads()
	}
	done := sync.OnceFunc(func() { served(); db.EndCall() })
	end := func(ctx context.Context) { server.Shutdown(ctx); done() }
	context.AfterFunc(db.ctx, func() { end(db.ctx) })
	return end, nil
}

// openAsGuest opens a file for reading, and connects to the file's holder. If the holder does not answer within
// timeout, the error wraps holder.ErrNoHolder.
func openAsGuest(path string, o Options, timeout time.Duration) (*DB, error) {
	o.ReadOnly = true
	db, err := openDatabase(path, o)
	if err != nil {
		return nil, err
	}
	return db.joinHolder(timeout)
}

// joinHolder connects a database that is open for reading to the file's holder, which makes the database a guest.
// It closes the database if that fails.
func (db *DB) joinHolder(timeout time.Duration) (*DB, error) {
	db.options.ReadOnly = false
	o, path := &db.options, db.initialEngine.Container.Path()
	answer, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := db.initialEngine.Join(answer, o.guestRank(), db.findHolder); err != nil {
		return nil, cmp.Or(db.Close(), err)
	}
	if o.Compression != "" {
		var stored string
		err := db.ViewLatest(context.Background(), true, func(v *catalog.View) (err error) {
			stored, err = engine.Compression(v)
			return err
		})
		if err == nil && stored != o.Compression {
			o.Logger.Warn("the option compression has no effect while another process holds the database", "path", path, "compression", stored)
		}
	}
	return db, nil
}

// IsGuest reports whether the database writes through another process at present. See [Options.Shared].
func (db *DB) IsGuest() bool { return db != nil && db.Engine().IsGuest() }

// mayJoinAsGuest reports whether the options allow opening the database as a guest.
func (o *Options) mayJoinAsGuest() bool { return o.Shared || o.Guest && o.Compression == "" }

// guestRank returns the rank that a database with these options presents to a holder. The holder uses the rank to
// decide whether to admit the guest.
func (o *Options) guestRank() container.GuestRank {
	switch {
	case o.Shared:
		return container.RankShared
	case o.SharedOnly:
		return container.RankCommand
	}
	return container.RankAny
}

// minAdmittedRank returns the lowest guest rank that a holder with these options admits.
func (o *Options) minAdmittedRank() container.GuestRank {
	switch {
	case !o.SharedOnly:
		return container.RankAny
	case o.Shared:
		return container.RankCommand
	}
	return container.RankShared
}

// openShared implements [Options.Shared]. It calls openOrJoin, but opens a live database (one that commits directly
// to a bucket) as a guest even if no holder admits it yet.
func openShared(path string, o Options) (*DB, error) {
	o.LockTimeout = cmp.Or(o.LockTimeout, engine.SharedLockTimeout)
	db, refusal := openOrJoin(path, o)
	if !errors.Is(refusal, container.ErrLocked) && !status.HasCause(refusal, status.CodeNoHolder) {
		return db, refusal
	}
	o.ReadOnly = true
	db, err := openDatabase(path, o)
	if err != nil {
		return nil, refusal
	}
	if !db.initialEngine.Catalog.IsLiveReplica() {
		return nil, cmp.Or(db.Close(), refusal)
	}
	db, err = db.joinHolder(time.Second)
	if errors.Is(err, engine.ErrOutdatedHolder) {
		return nil, refusal // which names that process
	}
	return db, err
}

// openOrJoin opens a file as a guest if the file has a holder that admits this process. Otherwise it opens the file
// as the holder.
func openOrJoin(path string, o Options) (db *DB, _ error) {
	election := engine.Election{Path: path, GuestRank: o.guestRank(), LockTimeout: o.LockTimeout}
	election.OpenAsHolder = func(lockTimeout time.Duration) (err error) {
		db, err = openAsHolder(path, o, lockTimeout)
		return err
	}
	if o.mayJoinAsGuest() {
		election.OpenAsGuest = func(timeout time.Duration) (err error) {
			db, err = openAsGuest(path, o, timeout)
			return err
		}
	}
	err := election.Run()
	return db, WithOp("open", err)
}

// openAsHolder opens a file for writing, and accepts the guests that the options admit.
func openAsHolder(path string, o Options, lockTimeout time.Duration) (*DB, error) {
	o.LockTimeout = lockTimeout
	db, err := openDatabase(path, o)
	if err != nil || !o.Shared && (!o.SharedOnly || system.Windows) {
		return db, err
	}
	if db.initialEngine.Catalog.IsLiveReplica() {
		if o.Shared {
			return nil, cmp.Or(db.Close(), commit.NoHolderError())
		}
		return db, nil // a command has no bucket to commit guests' writes to, so it accepts no guests
	}
	_, err = db.listenForGuests(o.minAdmittedRank())
	if errors.Is(err, container.ErrNoGuests) || err != nil && !o.Shared {
		o.Logger.Warn("other programs cannot write while this one runs", "path", path, "error", err)
		return db, nil
	}
	if err != nil {
		return nil, errors.Join(WithOp("open", err), db.Close())
	}
	return db, nil
}

// findHolder is called when a guest has lost its holder. It connects to a new holder through dial, or opens the
// file for writing and takes over. It implements engine.FindHolder.
func (db *DB) findHolder(admitted container.GuestRank, dial func(context.Context) error) error {
	o := db.options
	o.Shared, o.MustExist, o.Compression = true, true, ""
	o.SharedOnly = o.SharedOnly && admitted != container.RankAny
	o.formerGuestEngine = db.initialEngine
	o.AcceptMissingLog, o.AcceptMissingContent = false, false // these options applied only to the file's state at the first Open
	if db.Encrypted() {
		o.Encryption = &Encryption{Like: db}
	}
	election := engine.Election{Path: db.initialEngine.Container.Path(), LockTimeout: o.LockTimeout, IsHolder: db.dbAfterTakeover != nil}
	election.OpenAsHolder = func(lockTimeout time.Duration) error {
		held, err := openAsHolder(election.Path, o, lockTimeout)
		if err != nil {
			return err
		}
		o.Logger.Debug("took over as the holder", "path", election.Path)
		db.dbAfterTakeover = held
		db.currentEngine.Store(held.initialEngine)
		return nil
	}
	return election.ReplaceHolder(db.ctx, db.initialEngine, dial)
}

// Leaving keeps a suspended holder process from blocking a guest's shutdown. Until stop is called, the guest
// disconnects from a holder that does not answer, which ends the calls that wait for that holder. Close does the
// same, so Leaving is for a caller that waits for its own calls before Close.
func (db *DB) Leaving() (stop func()) {
	return db.currentHandle().initialEngine.DisconnectIfHolderHangs()
}

// Outlast returns a context for a write that should complete even if ctx ends. The returned context ends only when
// ctx has ended and, in a guest, the holder does not answer. The caller calls stop after the write.
func (db *DB) Outlast(ctx context.Context) (_ context.Context, stop func()) {
	return db.Engine().ShieldFromCancel(ctx)
}

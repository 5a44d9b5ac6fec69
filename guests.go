package stardust

import (
	"context"
	"errors"
	"sync"

	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/holder"
	"github.com/stardustdb/stardust/internal/system"
)

// AcceptGuests lets other processes write the file through this one, if they open it with
// [Options.Guest], may write it, and have its key. Their commits take turns with this
// process's. The function that it returns stops that: it waits until no guest is left, or
// disconnects them when its context ends. Close disconnects them at once.
//
// It does nothing with [Options.Shared], in a guest, or in a database with an upstream, whose guests would write to
// the bucket with this process's credentials. It returns StatusUnavailable on a read-only
// database and on Windows, StatusIO when it cannot listen, and StatusClosed.
func (db *DB) AcceptGuests() (stop func(context.Context), err error) {
	const op = "accept_guests"
	if err := db.writable(); err != nil {
		return nil, withOp(op, err)
	}
	if db.engine.IsGuest() || db.options.Shared {
		return func(context.Context) {}, nil
	}
	if attached, err := db.engine.Queue.Attached(context.Background()); err != nil || attached {
		return func(context.Context) {}, withOp(op, err)
	}
	stop, err = db.listen()
	return stop, withOp(op, err)
}

// listen accepts guests until stop is called or the database is closed.
func (db *DB) listen() (stop func(context.Context), err error) {
	if system.Windows {
		return nil, &Error{Status: StatusUnavailable, Err: container.ErrNoGuests}
	}
	if err := db.enter(); err != nil {
		return nil, err
	}
	server, err := db.engine.AcceptGuests(asError)
	if err != nil {
		db.calls.Done()
		return nil, err
	}
	served := db.engine.Serve()
	done := sync.OnceFunc(func() { served(); db.calls.Done() })
	end := func(ctx context.Context) { server.Shutdown(ctx); done() }
	context.AfterFunc(db.ctx, func() { end(db.ctx) })
	return end, nil
}

// openAsGuest returns nil, and no error, if the file has no writer that accepts this guest.
func openAsGuest(path string, o Options) (*DB, error) {
	if !container.AcceptsGuests(path) {
		return nil, nil
	}
	o.ReadOnly = true
	db, err := openDatabase(path, o)
	if err != nil {
		return nil, err
	}
	db.options.ReadOnly = false
	if err := db.engine.Join(db.findHolder); errors.Is(err, holder.ErrNoHolder) {
		o.Logger.Debug("cannot write through the holder", "path", path, "error", err)
		return nil, db.Close()
	}
	return db, nil
}

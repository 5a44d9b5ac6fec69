package stardust

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// AcceptGuests lets other processes write the file through this one, if they open it with
// [Options.Guest], may write it, and have its key. Their commits take turns with this
// process's. The function that it returns stops that: it waits until no guest is left, or
// disconnects them when its context ends. Close does not wait for them to leave. Both first let
// a guest's exclusive batch finish if it has its turn, for at most 30 seconds.
//
// It does not wait for guests with [Options.Shared], which take over.
//
// With Shared and in a guest, the holder accepts guests already. A database with an upstream accepts none, and
// logs that: they would write to the bucket with this process's credentials. It returns StatusUnavailable on a read-only
// database and on Windows, StatusIO when it cannot listen, and StatusClosed.
func (db *DB) AcceptGuests() (stop func(context.Context), err error) {
	const op = "accept_guests"
	if err := db.writable(); err != nil {
		return nil, withOp(op, err)
	}
	if db.engine().IsGuest() || db.options.Shared {
		return func(context.Context) {}, nil
	}
	if db.engine().Queue.HasUpstream() || db.engine().Catalog.IsLive() {
		db.options.Logger.Info("a database with an upstream accepts no guests", "path", db.engine().Container.Path())
		return func(context.Context) {}, nil
	}
	stop, err = db.listen(container.RankAny)
	return stop, withOp(op, err)
}

// listen accepts guests until stop is called or the database is closed.
func (db *DB) listen(admits container.Rank) (stop func(context.Context), err error) {
	if system.Windows {
		return nil, &Error{Status: StatusUnavailable, Err: container.ErrNoGuests}
	}
	if err := db.enter(); err != nil {
		return nil, err
	}
	server, err := db.engine().AcceptGuests(admits, asError)
	if err != nil {
		db.calls.Done()
		return nil, err
	}
	served := func() {}
	if admits != container.RankShared { // a command has clients only while they are there
		served = db.engine().Serve()
	}
	done := sync.OnceFunc(func() { served(); db.calls.Done() })
	end := func(ctx context.Context) { server.Shutdown(ctx); done() }
	context.AfterFunc(db.ctx, func() { end(db.ctx) })
	return end, nil
}

// openAsGuest opens a file for reading, and joins its holder. If the holder does not answer within
// patience, the error wraps holder.ErrNoHolder.
func openAsGuest(path string, o Options, patience time.Duration) (*DB, error) {
	o.ReadOnly = true
	db, err := openDatabase(path, o)
	if err != nil {
		return nil, err
	}
	return db.join(patience)
}

// join makes a database that is open for reading a guest. It closes it after an error.
func (db *DB) join(patience time.Duration) (*DB, error) {
	db.options.ReadOnly = false
	o, path := &db.options, db.opened.Container.Path()
	answer, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := db.opened.Join(answer, o.rank(), db.findHolder); err != nil {
		return nil, cmp.Or(db.Close(), err)
	}
	if o.Compression != "" {
		info, err := db.Info()
		if err == nil && info.Compression != o.Compression {
			o.Logger.Warn("the option compression has no effect while another process holds the database", "path", path, "compression", info.Compression)
		}
	}
	return db, nil
}

// IsGuest reports whether the database writes through another process at present. See [Options.Shared].
func (db *DB) IsGuest() bool { return db != nil && db.engine().IsGuest() }

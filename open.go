package stardust

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// Open opens the database in a file, and creates it if it is missing and the options
// allow that. Nil options enable no plugins. Close it when done.
//
// Without [Options.Shared], one process at a time may write.
// Open returns StatusConflict with CodeInUse, naming
// the holder, when another has the file open for writing after Options.LockTimeout.
// Opening read-only works meanwhile, but under the same name only: with a second hard
// link, or after a rename, whichever of a reader and a writer comes later gets CodeInUse.
// So does a writer while another process still has the file open that this one replaced.
// It returns StatusInvalidArgument with
// CodeNotDatabase for a file that is not a Stardust database and with CodeNewerFormat
// for one of a newer version, and StatusEvaluationFailed for a damaged or truncated
// one, with CodeLogMissing if its write-ahead log is missing, truncated or damaged; see
// Options.AcceptMissingLog. Such a file and the files beside it stay as they are, byte
// for byte. StatusNotFound means that the file must exist and doesn't, and StatusIO
// reports an operating system error.
func Open(path string, options *Options) (*DB, error) {
	const op = "open"
	o := options.normalize()
	if o.MemoryBudget < 0 {
		return nil, withOp(op, invalid("MemoryBudget: %d bytes; it cannot be negative", o.MemoryBudget))
	}
	if o.LockTimeout < 0 {
		return nil, withOp(op, invalid("LockTimeout: %v; it cannot be negative", o.LockTimeout))
	}
	if err := o.Compression.check(); err != nil {
		return nil, withOp(op, err)
	}
	if o.Maintain && o.ReadOnly {
		return nil, withOp(op, invalid("a database that is open read-only cannot be maintained; leave out one of the two options"))
	}
	if o.Temporary {
		return openTemporary(path, o)
	}
	if path == ":memory:" {
		o.Logger.Warn(`":memory:" is the name of an ordinary file, which stays; for a database that leaves nothing behind, use the option temporary`)
	}
	open := openDatabase
	switch {
	case o.ReadOnly:
	case o.Shared:
		open = openShared
	case o.SharedOnly || o.joins():
		open = openOrJoin
	}
	db, err := open(path, o)
	if err == nil && !o.ReadOnly {
		db.applyFastCommits()
	}
	mayBeWorker := o.Shared || o.ReadOnly
	if err == nil && mayBeWorker {
		db.reopening.blank.Store(db.isBlank())
	}
	if err == nil && o.Maintain {
		db.calls.Go(func() { _ = db.Maintain(db.ctx, &MaintainOptions{Zone: time.Local}) }) // fails only if db is closed already
	}
	return db, err
}

// OpenTree is [Open] with the objects plugin enabled, and also returns the database's [Tree]. It is
// how most programs begin.
func OpenTree(path string, options *Options) (*DB, Tree, error) {
	o := orZero(options)
	o.Plugins.Objects = new(ObjectsPlugin)
	db, err := Open(path, &o)
	return db, db.Tree(), err
}

func openDatabase(path string, o Options) (*DB, error) {
	e, retry, err := openEngine(path, &o, false)
	if retry {
		if before, _, failed := openEngine(path, &o, true); failed == nil {
			o.Logger.Warn("leaving out a commit that a killed writer never acknowledged, and whose content is gone", "path", path)
			e, err = before, nil
		}
	}
	if err != nil {
		return nil, withOp("open", openError(path, err))
	}
	if o.succeeds != nil {
		e.TakeOver(o.succeeds)
	}
	db := &DB{options: o, opened: e, streams: make(map[resource]struct{})}
	db.latest.Store(e)
	db.ctx, db.cancel = context.WithCancelCause(context.Background())
	return db, nil
}

// openEngine opens a file. After an error, retry says that it may be whole without its last commit.
func openEngine(path string, o *Options, withoutLastCommit bool) (e *engine.Engine, retry bool, err error) {
	c, err := openContainer(path, o, withoutLastCommit)
	if err != nil {
		return nil, false, err
	}
	e, err = engine.Open(c, engine.Options{
		ReadOnly: o.ReadOnly, Shared: o.Shared, MemoryBudget: o.MemoryBudget, Compression: string(o.Compression),
		Logger: o.Logger, Now: o.Now, Upgraded: o.announce(path, "tables"),
		AcceptMissingChunks: o.AcceptMissingContent || o.AcceptMissingLog,
	})
	return e, errors.Is(err, container.ErrTruncated) && c.LastCommitInherited(), err
}

func openContainer(path string, o *Options, withoutLastCommit bool) (*container.Container, error) {
	credentials, err := o.Encryption.credentials()
	if err != nil {
		return nil, err
	}
	create := !o.ReadOnly && !o.MustExist
	var sealing *container.Sealing
	if _, missing := os.Lstat(path); create && errors.Is(missing, fs.ErrNotExist) {
		if sealing, err = o.Encryption.sealing(o.passphraseCost()); err != nil {
			return nil, err
		}
	}
	c, err := container.Open(path, container.Options{
		ReadOnly: o.ReadOnly, Create: create,
		Credentials: credentials, Seal: sealing, Watch: o.watch,
		LockTimeout: o.LockTimeout, Logger: o.Logger,
		Tentative: true, AcceptMissingLog: o.AcceptMissingLog, WithoutLastCommit: withoutLastCommit,
		Upgraded: o.announce(path, "file"), Hook: o.hook,
	})
	if err != nil {
		return nil, err
	}
	if o.Encryption.Required() && c.Keys() == nil {
		return nil, errors.Join(errPlain(path), c.Close())
	}
	return c, nil
}

// openError says why a file was refused, and what to do.
func openError(path string, err error) error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e // says it all
	}
	if e := keyError(path, err); e != nil {
		return e
	}
	e := &Error{Status: StatusIO, Err: err}
	switch {
	case errors.Is(err, container.ErrLocked):
		e.Status, e.Code = StatusConflict, CodeInUse
		locked, known := errors.AsType[*container.LockedError](err)
		if known && !locked.ByReader && locked.Claim == "" && !container.RefusedAtOnce(err) {
			e.Err = fmt.Errorf("%w; programs can write one file together if each opens it with the option shared (Shared in Go); a command with --upstream admits none", err)
			if system.Windows {
				e.Err = fmt.Errorf("%w; %w", err, container.ErrNoGuests)
			}
		}
	case errors.Is(err, container.ErrEmpty), errors.Is(err, container.ErrNotDatabase), errors.Is(err, syscall.EISDIR):
		e.Status, e.Code = StatusInvalidArgument, CodeNotDatabase
	case errors.Is(err, container.ErrNewer), errors.Is(err, catalog.ErrNewer):
		e.Status, e.Code = StatusInvalidArgument, CodeNewerFormat
	case errors.Is(err, container.ErrTruncated):
		e.Status = StatusEvaluationFailed
		e.Message = "restore the file from a backup, or save all that it still has with Repair, or with stardust check --repair FILE"
	case errors.Is(err, container.ErrDamaged), errors.Is(err, container.ErrPage), payload.IsDamage(err):
		e.Status = StatusEvaluationFailed
	case errors.Is(err, container.ErrLogMissing), errors.Is(err, container.ErrLogDamaged), errors.Is(err, container.ErrTornCopy):
		e.Status, e.Code = StatusEvaluationFailed, CodeLogMissing
		e.Message = "the latest commits are not there; if you have the log that belongs to the file, put it back beside it; otherwise keep " +
			"the commits that are left with Options.AcceptMissingLog, or with stardust check --repair --accept-missing-log FILE"
	case errors.Is(err, container.ErrOccupied):
		e.Status = StatusConflict
	case errors.Is(err, container.ErrReadOnly):
		e.Status, e.Code = StatusUnavailable, CodeReadOnly
		if missing(path) {
			e.Message, e.Err = fmt.Sprintf("cannot create a file in directory %s", filepath.Dir(path)), fs.ErrPermission
		}
	case errors.Is(err, container.ErrNotRecovered), errors.Is(err, container.ErrUnsupported):
		e.Status = StatusUnavailable
	case errors.Is(err, fs.ErrNotExist):
		e.Status = StatusNotFound
		e.Message = fmt.Sprintf("there is no database at %s", path)
		if dir := filepath.Dir(path); missing(dir) {
			e.Message = fmt.Sprintf("there is no directory %s", dir)
		}
		if missing(path) {
			e.Err = fs.ErrNotExist // the rest would name the path again; a dangling link is reported
		}
	case errors.Is(err, fs.ErrInvalid):
		e.Status = StatusInvalidArgument
	default:
		return asError(err)
	}
	return e
}

// missing reports whether there is nothing of that name, not even a dangling link.
func missing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// A temporary database is an ordinary file in a directory of its own.
const (
	temporaryPrefix = "stardust-temporary-"
	temporaryName   = "db"
	// temporaryGrace is the age below which a directory without a writer may be about to get one.
	temporaryGrace = time.Minute
)

// openTemporary is Open with [Options.Temporary].
func openTemporary(path string, o Options) (*DB, error) {
	const op = "open"
	if path != "" || o.ReadOnly || o.MustExist {
		return nil, withOp(op, invalid("a temporary database is new, so its path must be empty, and it can be neither read-only nor required to exist"))
	}
	dir, err := os.MkdirTemp("", temporaryPrefix)
	if err != nil {
		return nil, withOp(op, &Error{Status: StatusIO, Message: "cannot make the directory of a temporary database", Err: err})
	}
	removeAbandoned(dir)
	o.Temporary = false
	dir, _ = filepath.Abs(dir) // the working directory was just used
	db, err := Open(filepath.Join(dir, temporaryName), &o)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	db.temporary = dir
	return db, nil
}

// removeAbandoned removes the temporary databases of programs that ended without closing them. They lie
// beside a directory that was just made, whose time stands for the file system's clock.
func removeAbandoned(fresh string) {
	now, err := os.Stat(fresh)
	if err != nil {
		return
	}
	entries, _ := os.ReadDir(os.TempDir()) // what cannot be listed or removed stays
	for _, entry := range entries {
		if !entry.IsDir() || !strings.HasPrefix(entry.Name(), temporaryPrefix) {
			continue
		}
		dir := filepath.Join(os.TempDir(), entry.Name())
		info, err := entry.Info()
		if err == nil && now.ModTime().Sub(info.ModTime()) > temporaryGrace && container.LacksWriter(filepath.Join(dir, temporaryName)) {
			_ = os.RemoveAll(dir)
		}
	}
}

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

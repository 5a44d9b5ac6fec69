package stardust

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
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

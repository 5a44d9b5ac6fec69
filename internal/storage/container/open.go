package container

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ncruces/go-sqlite3/vfs"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// Options says how to open a file. The zero value opens an existing file for
// writing, without waiting for another writer.
type Options struct {
	// ReadOnly opens the file without the right to change it. It works beside a
	// writer, in this process or another.
	ReadOnly bool
	// Create makes the file when there is none. It is built under a temporary
	// name and appears whole.
	Create bool
	// Tentative opens a file for writing without changing anything yet: that
	// happens when Begin is called. A Close before leaves everything as it was.
	Tentative bool
	// AcceptMissingLog opens a file although its write-ahead log, or a part of
	// it, is missing: as it was before the commits in it. See Accepted.
	AcceptMissingLog bool
	// WithoutLastCommit opens the file as it was before the log's last commit, if that is
	// inherited; see [Container.LastCommitInherited]. A writer erases it.
	WithoutLastCommit bool
	// Draft, with Create, marks a new file as one that is still being filled,
	// until CloseAs; RemoveDraft removes only such files. Whoever writes to one
	// without this option makes it theirs: it is no draft from then on.
	Draft bool
	// Credentials open an encrypted file. A plain one needs none.
	Credentials *seal.Credentials
	// Seal, with Create, encrypts a new file.
	Seal *Sealing
	// Watch, for tests, sees every nonce that something is encrypted with.
	Watch seal.Watch
	// LockTimeout is how long to wait for another writer to close the file.
	LockTimeout time.Duration
	// Logger receives informational messages; nil discards them.
	Logger *slog.Logger
	// Upgraded, if not nil, is told when the file is raised to a newer version. It must
	// not call the Container.
	Upgraded func(from, to int)
	// Hook, for tests, sees every change on its way to the disk.
	Hook Hook
}

func (o Options) upgraded(from, to int) {
	if o.Upgraded != nil {
		o.Upgraded(from, to)
	}
}

func (o Options) logger() *slog.Logger {
	if o.Logger == nil {
		return slog.New(slog.DiscardHandler)
	}
	return o.Logger
}

// maxPath leaves room for the longest name SQLite makes from the file's.
const maxPath = 1024 - len(journal) - 1

// Open opens the database file at path. The error wraps one of this package's
// sentinels, a *LockedError, or an error of package fs; the file is then as it
// was and nothing is left beside it.
//
// A read-only Container works while another one, here or in another process,
// writes. In a directory where nothing can be created, a file at rest is opened
// without SQLite's locks; writers are kept out while such a reader has it.
func Open(path string, o Options) (*Container, error) {
	resolved, err := resolve(path)
	if err != nil {
		return nil, err
	}
	if o.Seal != nil {
		if err := o.Seal.check(); err != nil {
			return nil, fmt.Errorf("create %s: %w", path, err)
		}
	}
	made := false
	if _, err := os.Lstat(resolved); o.Create && !o.ReadOnly && errors.Is(err, fs.ErrNotExist) {
		err := create(resolved, &o)
		if made = err == nil; !made && !errors.Is(err, fs.ErrExist) {
			return nil, fmt.Errorf("create %s: %w", path, err)
		}
	}
	c, err := open(resolved, o, made)
	if errors.Is(err, ErrMoved) { // while it waited for the lock, as during a repair
		c, err = open(resolved, o, false)
	}
	if err != nil {
		if _, ok := errors.AsType[*LockedError](err); ok {
			return nil, err // names the file itself
		}
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	vfs.Register(c.vfsName, &database{c})
	if !o.Tentative && !o.ReadOnly {
		if err := c.Begin(); err != nil {
			return nil, fmt.Errorf("open %s: %w", path, errors.Join(err, c.Close()))
		}
	}
	return c, nil
}

// resolve returns the absolute path without symbolic links; the last element need not
// exist. SQLite's files are next to the real file.
func resolve(path string) (string, error) {
	if path == "" {
		return "", fmt.Errorf("open: %w: the path is empty", fs.ErrInvalid)
	}
	real, err := system.Resolve(path)
	if errors.Is(err, fs.ErrNotExist) {
		_, noLink := os.Readlink(path) // another process may just have made a file there
		if noLink == nil {
			return "", fmt.Errorf("open %s: the symbolic link leads nowhere: %w", path, err)
		}
		var dir string
		dir, err = system.Resolve(filepath.Dir(path))
		real = filepath.Join(dir, filepath.Base(path))
	}
	if err == nil {
		real, err = filepath.Abs(real)
	}
	if err != nil {
		if _, named := errors.AsType[*fs.PathError](err); !named {
			err = fmt.Errorf("open %s: %w", path, err)
		}
		return "", err
	}
	if len(real) > maxPath {
		return "", fmt.Errorf("open %s: %w: the path has %d bytes, SQLite takes %d", path, fs.ErrInvalid, len(real), maxPath)
	}
	return real, nil
}

func open(path string, o Options, made bool) (_ *Container, err error) {
	claim, err := takeClaim(path, o)
	if err != nil {
		return nil, err
	}
	f, info, err := openFile(path, o.ReadOnly)
	if err != nil {
		return nil, errors.Join(err, claim.release())
	}
	c := &Container{
		path: path, vfsName: "stardust-" + randomHex(), readOnly: o.ReadOnly,
		disk: &disk{file: f, hook: o.Hook, claim: claim}, hook: o.Hook, voidsLast: o.WithoutLastCommit, log: o.logger(), upgraded: o.upgraded,
		opened: info, mode: info.Mode().Perm(),
	}
	defer func() {
		if err != nil {
			if c.locks != nil {
				err = errors.Join(err, c.locks.Close())
			}
			err = errors.Join(err, c.resting.close(), f.Close(), claim.release())
		}
	}()
	// Look first, so that no lock is taken on a file that is not ours.
	if _, _, err := c.load(); err != nil {
		return nil, err
	}
	if made && o.Seal != nil {
		c.setKey(o.Seal.Key, o.Watch)
	} else if err := c.unlock(o.Credentials, o.Watch); err != nil {
		return nil, err
	}
	if c.locks, err = openLocks(path); err != nil {
		return nil, err
	}
	if err := c.enter(o); err != nil {
		return nil, err
	}
	if err := c.CheckAtPath(); err != nil {
		return nil, err
	}
	var size int64
	if c.damaged, size, err = c.load(); err != nil {
		return nil, err
	}
	c.tail = max(size, c.super.tail)
	if c.readOnly {
		c.settled = c.side.closed && size == c.super.tail
		return c, nil
	}
	if err := c.examineAlone(o); err != nil {
		return nil, err
	}
	c.log0.draft = c.log0.draft && o.Draft
	c.settled = c.side.closed && size == c.super.tail
	return c, c.recall()
}

// examineAlone is examine for a writer, once no other file's process uses the side files.
func (c *Container) examineAlone(o Options) error {
	err := c.examine(o.AcceptMissingLog)
	if c.waitForSide(0) == nil {
		return err
	}
	if err := c.waitForSide(o.LockTimeout); err != nil {
		return err
	}
	return c.examine(o.AcceptMissingLog)
}

// openFile opens the database's file. It checks the type first: opening a pipe may wait
// forever, and a device may do anything.
func openFile(path string, readOnly bool) (*os.File, fs.FileInfo, error) {
	if info, err := os.Stat(path); err == nil && !system.IsRegular(info) {
		return nil, nil, fmt.Errorf("%w: it is not a regular file", ErrNotDatabase)
	}
	flag := os.O_RDWR
	if readOnly {
		flag = os.O_RDONLY
	}
	f, err := system.OpenFile(path, flag, 0)
	if err != nil {
		if !readOnly && system.IsReadOnly(err) {
			err = fmt.Errorf("%w: open it read-only: %w", ErrReadOnly, err)
		}
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil && !system.IsRegular(info) {
		err = fmt.Errorf("%w: it is not a regular file", ErrNotDatabase)
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, info, nil
}

// load reads the superblock and compares it with the file.
func (c *Container) load() (damaged bool, size int64, err error) {
	return c.loadWith(c.disk.readAt)
}

func (c *Container) loadWith(read slotReader) (damaged bool, size int64, err error) {
	if size, err = c.disk.size(); err != nil {
		return false, 0, err
	}
	if size == 0 {
		return false, 0, ErrEmpty
	}
	s, slot, damaged, err := readSuperblock(read, c.keys)
	if err != nil {
		if size < headSize && errors.Is(err, ErrDamaged) {
			err = fmt.Errorf("%w: it has only %d bytes", ErrTruncated, size)
		}
		return false, 0, err
	}
	if size < s.tail {
		now, _ := c.disk.size()
		if now > size { // a writer has lengthened it, and then promised more
			return c.loadWith(read)
		}
		return false, 0, &ShortError{s.tail, fmt.Sprintf("it has %d bytes, and at least %d are missing", size, s.tail-size)}
	}
	c.super, c.slot = *s, slot
	c.identity, c.sums, c.reserved = s.identity, newPageSums(s.identity, c.keys), s.reservedBytes()
	if !c.readOnly {
		c.ledger = &ledger{content: PageSize - c.reserved}
	}
	c.trailerNote.Store(s.noteOffset())
	c.pages.Store(&s.extents)
	return damaged, size, nil
}

// readyTimeout bounds how long a reader waits for a writer to find out which log
// is the file's own.
const readyTimeout = 10 * time.Second

// enter takes the locks that a writer or a reader needs.
func (c *Container) enter(o Options) error {
	if !o.ReadOnly {
		return c.enterWriter(o.LockTimeout)
	}
	// On a medium without locks nobody can write, either.
	if err := c.locks.wait(presentByte, false, o.LockTimeout, nil); err != nil {
		return c.lockError(err)
	}
	// A reader that waited here would keep the next writer out meanwhile.
	if err := c.claimName(0); err != nil {
		return &atOnceError{err}
	}
	return c.enterReader(o)
}

func (c *Container) enterWriter(timeout time.Duration) error {
	if !writableDir(c.dir()) {
		return fmt.Errorf("%w: SQLite needs a log beside it, but the directory %s cannot be written; open it read-only",
			ErrReadOnly, c.dir())
	}
	if system.HasMandatoryLocks(c.path) {
		c.log.Warn(system.MandatoryLocksAdvice, "path", c.path)
	}
	if err := c.locks.wait(writerByte, true, timeout, nil); err != nil {
		return c.lockError(err)
	}
	err := c.locks.wait(pinByte, true, timeout, nil)
	if errors.Is(err, errLockTaken) {
		return &LockedError{Path: c.path, ByReader: true}
	}
	if err != nil {
		return c.lockError(err)
	}
	if err := c.claimName(timeout); err != nil {
		return err
	}
	if err := c.locks.wait(presentByte, false, timeout, nil); err != nil {
		return c.lockError(err)
	}
	return c.awaitOpeners(timeout)
}

// awaitOpeners waits for a reader that is making SQLite's shared memory, and may be stopped. SQLite would
// wait for ten seconds or more, whatever the timeout. So without a timeout, that is left to SQLite.
func (c *Container) awaitOpeners(timeout time.Duration) error {
	const write, recovery, deadManSwitch = 120, 122, 128 // SQLite's locks in that file
	if timeout <= 0 {
		return nil
	}
	memory, err := openLocks(c.memoryPath())
	if err != nil {
		return nil // nobody is making it, or SQLite meets the same error
	}
	defer memory.Close()
	err = retry(timeout, nil, func() error {
		for _, at := range []int64{write, recovery, deadManSwitch} {
			taken, _ := memory.taken(at) // as above
			if taken {
				return errLockTaken
			}
		}
		return nil
	})
	if err != nil {
		return &LockedError{Path: c.path, ByReader: true, opening: true}
	}
	return nil
}

// enterReader decides how to read: the same way as the writer if there is one,
// otherwise according to the log's state. Where nothing can be created beside the file,
// or the disk is full, SQLite cannot make its shared memory, and a log that is not the
// file's own must not be read; the file is read at rest then, and stays so while we
// hold the pin.
func (c *Container) enterReader(o Options) error {
	over := time.Now().Add(max(o.LockTimeout, readyTimeout)) //nolint:forbidigo // waits for another process
	for {
		atWork, err := c.beside(over)
		if atWork || err != nil {
			c.side.closed = false
			return err
		}
		if _, _, err := c.load(); err != nil {
			return err
		}
		if err := c.examine(o.AcceptMissingLog); err != nil {
			if busy, _ := c.locks.taken(writerByte); busy {
				continue // it may be the writer's doing
			}
			return cmp.Or(c.disk.claim.overtaken(), err)
		}
		fate := c.side.fate
		if c.side.skipped {
			fate = logAbsent
		}
		pinned := fate == logForeign || fate == logSpent || fate == logAbsent && c.side.names != usualNames
		if c.disk.claim.standsBy() {
			pinned = true
		}
		if err := c.waitForSide(0); err != nil {
			if fate == logOurs {
				return &atOnceError{err}
			}
			pinned = true
		}
		there := c.lies(c.logPath()) && c.lies(c.memoryPath())
		writable := writableDir(c.dir())
		if system.Windows { // where the driver cannot use shared memory that it may only read
			there = there && writableFile(c.memoryPath())
		}
		// A reader that may not write the file could not remove its shared memory, nor could the
		// file's owner use it.
		if !pinned && (there || writable && !fullDisk(c.dir()) && (fate == logOurs || writableFile(c.path))) {
			return nil
		}
		if fate == logOurs && !pinned && !writable {
			return fmt.Errorf("%w: it was not closed cleanly, and its directory %s cannot be written; open it once where it can be written",
				ErrNotRecovered, c.dir())
		}
		switch err := c.locks.Set(pinByte, false); {
		case err == nil && c.immutable:
			if fate == logOurs {
				c.resting, err = c.openRestingLog()
			}
			return err
		case err == nil:
			c.immutable = true // check again, now that no writer can open the file
		case errors.Is(err, errLockTaken) && time.Now().Before(over): //nolint:forbidigo // as above
			time.Sleep(lockPoll) //nolint:forbidigo // nothing announces the end of a lock
		default:
			return c.lockError(err)
		}
	}
}

// fullDisk reports whether a directory's file system has no room for SQLite's shared memory.
func fullDisk(dir string) bool {
	const memory = 64 << 10 // the file starts at half this size
	free, known := system.FreeSpace(dir)
	return known && free < memory
}

// beside reports whether a writer is active. It waits until the writer knows which log
// is the file's own, and reads the log's name.
func (c *Container) beside(over time.Time) (bool, error) {
	if c.immutable {
		return false, nil // we hold the pin
	}
	for {
		busy, err := c.locks.taken(writerByte)
		if !busy || err != nil {
			return false, err
		}
		ready, err := c.locks.taken(readyByte)
		if err != nil {
			return false, err
		}
		n, kind, err := c.readNote(holderOff)
		switch {
		case err != nil:
			return false, err
		case ready:
			c.side.names = n.names
			_, _, err := c.load()
			return true, err
		case c.super.version == oldestVersion && kind == noteOld:
			return true, nil // software of that version records nothing more
		case time.Now().After(over): //nolint:forbidigo // waits for another process
			return false, c.lockError(errLockTaken)
		}
		time.Sleep(lockPoll) //nolint:forbidigo // nothing announces the end of a lock
	}
}

// lockError turns errLockTaken into an error that names the holder.
func (c *Container) lockError(err error) error {
	if !errors.Is(err, errLockTaken) {
		return unsupported(err)
	}
	locked := &LockedError{Path: c.path}
	if n, _, err := c.readNote(holderOff); err == nil {
		locked.Holder = n.holder
	}
	return locked
}

// lies reports whether anything exists at path.
func (c *Container) lies(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// claimName keeps a writer and a reader apart that reach the file under different names:
// by a hard link, a bind mount of the file alone, or after a rename. Each name has its
// own log and shared memory, so the reader would miss commits and see pages change
// under it. Both announce their name before they look for the other's, so at least one
// notices.
func (c *Container) claimName(timeout time.Duration) error {
	name, err := c.nameNumber()
	if err != nil {
		return err
	}
	mine, theirs, who := writerNames, readerNames, "read"
	if c.readOnly {
		mine, theirs, who = readerNames, writerNames, "written"
	}
	if err := c.locks.Set(mine+name, false); err != nil {
		return err
	}
	err = retry(timeout, nil, func() error {
		if err := c.locks.free(theirs, name); err != nil {
			return err
		}
		return c.locks.free(theirs+name+1, nameBytes-name-1)
	})
	if errors.Is(err, errLockTaken) {
		return fmt.Errorf("%w: it is being %s under another name (a hard link, a mount of the file alone, or its name before a move); "+
			"use that name, or close it there", ErrLocked, who)
	}
	return err
}

// nameNumber returns a number below nameBytes that is the same for all paths that lead
// to the same side files, however their directory is reached.
func (c *Container) nameNumber() (int64, error) {
	dir, err := system.FileID(c.dir())
	if err != nil {
		return 0, err
	}
	name := filepath.Base(c.path)
	if lower := strings.ToLower(name); c.isCalled(lower) && c.isCalled(strings.ToUpper(name)) {
		name = lower // the file system ignores case
	}
	sum := sha256.Sum256(fmt.Append(nil, dir, name))
	return int64(binary.LittleEndian.Uint64(sum[:]) % uint64(nameBytes)), nil
}

// isCalled reports whether a name in the file's directory leads to the file.
func (c *Container) isCalled(name string) bool { return c.isAt(filepath.Join(c.dir(), name)) }

// isAt reports whether a path leads to the file.
func (c *Container) isAt(path string) bool {
	at, err := os.Lstat(path)
	open, openErr := c.Stat()
	return err == nil && openErr == nil && os.SameFile(at, open)
}

package container

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
)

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

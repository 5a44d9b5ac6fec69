package container

import (
	"cmp"
	"errors"
	"os"
)

// newFileMode is the permissions of a new database file, before the umask.
const newFileMode = 0o600

// Begin allows changes to the file. Call it once the file is known to be good. It keeps or erases a commit that the
// previous writer left unfinished, cleans up the auxiliary files, rewrites a damaged superblock slot, stores this
// process in the control records, and upgrades a file of version 1. Open calls Begin unless Options.DeferWrites is set.
func (c *Container) Begin() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		return ErrClosed
	case c.readOnly:
		return ErrReadOnly
	case c.changesAllowed.Load():
		return nil
	}
	if err := cmp.Or(c.CheckStillAtPath(), c.checkSameIdentity(), c.checkNoNewLockFile()); err != nil {
		return err
	}
	last, err := c.reconcileInheritedWAL()
	if err != nil {
		return err
	}
	if err := c.setAsideUnusableWAL(); err != nil {
		return err
	}
	if c.hadDamagedSlot {
		c.logger.Warn("rewriting damaged copy of the superblock", "path", c.path)
		if err := c.writeSuperblock(c.superblock.extents, c.superblock.tail); err != nil {
			return err
		}
	}
	if err := c.writeInitialControlRecords(last); err != nil {
		return err
	}
	if err := c.checkNoNewLockFile(); err != nil { // a machine that creates a lock file after this check sees our control record
		return err
	}
	if err := c.createWAL(); err != nil {
		return err
	}
	if c.aux.walStatus == walOurs {
		if err := c.truncateWALToFrames(last.frames); err != nil {
			return err
		}
	}
	if size, err := c.disk.size(); err != nil {
		return err
	} else if c.tail < size || size < c.extendToSize {
		if err := c.truncateTo(c.tail); err != nil {
			return err
		}
	}
	if err := c.upgrade(); err != nil {
		return err
	}
	if err := c.finishKeySlotChange(); err != nil {
		return err
	}
	c.findBackedPages()
	c.extendToSize = 0
	c.changesAllowed.Store(true)
	return c.locks.Set(writerReadyByte, true)
}

// writeInitialControlRecords writes both control records for a new writer, with this process as the holder and last
// as the WAL position.
func (c *Container) writeInitialControlRecords(last walPosition) error {
	c.controlMu.Lock()
	defer c.controlMu.Unlock()
	c.control.wal, c.control.holder, c.control.hasLockFile = last, thisProcess(), c.disk.lockFile.isHeld()
	if c.keys != nil {
		c.control.holder.Host = "" // don't reveal the host to anyone without the key
	}
	err := c.writeControlAt(headControlOff)
	if err == nil {
		// Enables the check that keeps later writes out of a file that was copied over this one.
		c.disk.expectedPID.Store(c.control.holder.PID)
	}
	if err == nil && !c.aux.hasNoWAL {
		err = c.disk.sync(SyncRewoundControlRecord) // the WAL position may have decreased; see writeControlRecordsInOrder
	}
	if err != nil {
		return err
	}
	return c.writeTrailerControl()
}

// createWAL creates an empty WAL file if there is none. Its presence tells readers that there is a writer.
func (c *Container) createWAL() error {
	f, err := c.openWAL(os.O_RDWR | os.O_CREATE)
	if err != nil {
		return err
	}
	return f.Close()
}

// moveTrailer writes a new trailer at the offset at, syncs the file, and then writes a superblock that refers to
// that trailer and to the extents in list. The old trailer becomes free space. undo is called if the move fails
// before the superblock is written, so that the caller can release the new range. c.mu must be held.
func (c *Container) moveTrailer(list extents, at int64, undo func()) (err error) {
	defer func() { c.mayHaveStrayTrailer = c.mayHaveStrayTrailer || err != nil }()
	next := c.superblock
	next.trailerOffset = at
	next.version = max(next.version, paddedVersion)
	next.extents, next.tail = list, c.tail
	c.controlMu.Lock()
	defer c.controlMu.Unlock()
	copied := next
	copied.generation++
	c.control.sequence++
	err = c.disk.write(at, c.encodeSuperblock(&copied), padToPage(c.encodeControlRecord(&c.control)))
	if err == nil {
		err = c.disk.sync(SyncExtent)
	}
	if err != nil {
		undo()
		return err
	}
	c.slotIsDurable = true
	// From here on the new range stays allocated even after an error, because a superblock slot that refers to the
	// range may have reached the disk.
	err = c.replaceSuperblock(next)
	if c.superblock.trailerOffset != at { // otherwise the new superblock is in effect, even if writing its second slot failed
		return err
	}
	c.trailerWALPosition = c.control.wal
	old := c.trailerControlOff.Swap(next.trailerControlOffset())
	if old == 0 {
		c.onUpgrade(oldestVersion, paddedVersion)
		return err
	}
	// Flag the old trailer's control record as moved. A program that is copying the file has read the old
	// superblock, and the flag shows that the rest of its copy is newer.
	gone := c.control
	gone.trailerMoved = true
	if c.keys != nil { // also zero the old superblock copy, so that no key slots are left in free space
		return errors.Join(err, c.disk.write(old-PageSize, make([]byte, PageSize), c.encodeControlRecord(&gone)))
	}
	return errors.Join(err, c.disk.write(old, c.encodeControlRecord(&gone)))
}

// padToPage pads an encoded control record with zeros to the size of a page.
func padToPage(n []byte) []byte { return append(n, make([]byte, PageSize-controlSize)...) }

// AcceptedLoss returns an error that describes what is missing, if Options.AcceptMissingLog allowed an incomplete file
// to be opened. Otherwise it returns nil. The pages of an incomplete file may date from different times.
func (c *Container) AcceptedLoss() error { return c.aux.acceptedLossErr }

// HasRecoveredWAL reports whether Open found a leftover WAL that belongs to the file. It is false if that WAL is
// truncated or older than the file, which Options.AcceptMissingLog tolerates.
func (c *Container) HasRecoveredWAL() bool {
	return c.aux.walStatus == walOurs && !errors.Is(c.aux.acceptedLossErr, ErrLogMissing)
}

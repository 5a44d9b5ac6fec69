package container

import (
	"cmp"
	"errors"
	"os"
)

// newMode is what a new file's permissions are before the umask.
const newMode = 0o600

// Begin allows changes to the file, once the caller knows that it is good: it
// settles the fate of a commit that was under way, tidies the files beside it, heals a
// damaged slot, and notes who has the file. Without Options.Tentative, Open does this.
func (c *Container) Begin() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		return ErrClosed
	case c.readOnly:
		return ErrReadOnly
	case c.begun.Load():
		return nil
	}
	if err := cmp.Or(c.CheckAtPath(), c.sameSuperblock(), c.checkClaimedSince()); err != nil {
		return err
	}
	last, err := c.inherit()
	if err != nil {
		return err
	}
	if err := c.setAside(); err != nil {
		return err
	}
	if c.damaged {
		c.log.Warn("rewriting damaged copy of the superblock", "path", c.path)
		if err := c.writeSuper(c.super.extents, c.super.tail); err != nil {
			return err
		}
	}
	if err := c.beginNotes(last); err != nil {
		return err
	}
	if err := c.checkClaimedSince(); err != nil { // whoever claims it later sees the note
		return err
	}
	if err := c.makeLog(); err != nil {
		return err
	}
	if c.side.fate == logOurs {
		if err := c.cutLog(last.frames); err != nil {
			return err
		}
	}
	if size, err := c.disk.size(); err != nil {
		return err
	} else if c.tail < size || size < c.extended {
		if err := c.cut(c.tail); err != nil {
			return err
		}
	}
	if c.side.names != usualNames { // which a note of version 1 cannot say
		if err := c.upgrade(); err != nil {
			return err
		}
	}
	if err := c.finishSlots(); err != nil {
		return err
	}
	c.extended = 0
	c.begun.Store(true)
	return c.locks.Set(readyByte, true)
}

// beginNotes writes both notes with this process's name and the last commit.
func (c *Container) beginNotes(last mark) error {
	c.notes.Lock()
	defer c.notes.Unlock()
	c.log0.log, c.log0.holder, c.log0.claimed = last, thisProcess(), c.disk.claim.isHeld()
	if c.keys != nil {
		c.log0.holder.Host = "" // don't reveal the host to anyone without the key
	}
	err := c.writeNote(holderOff)
	if err == nil && !c.isOld() {
		c.disk.holder.Store(c.log0.holder.PID) // so that the second note is not written into a file that was copied over this one
	}
	if err == nil && !c.side.closed {
		err = c.disk.sync(SyncReconciled) // the notes may go back; see writeNotesInOrder
	}
	if err != nil {
		return err
	}
	return c.writeSecondNote()
}

// makeLog makes an empty log, which tells readers that there is a writer.
func (c *Container) makeLog() error {
	f, err := c.openLog(os.O_RDWR | os.O_CREATE)
	if err != nil {
		return err
	}
	return f.Close()
}

// moveTrailer writes a new trailer at the given place, and then puts it and the
// list of extents into effect. Everything before it is on the disk by then. The
// old one is free space from then on. c.mu is held.
func (c *Container) moveTrailer(list extents, at int64, undo func()) (err error) {
	defer func() { c.strayed = c.strayed || err != nil }()
	next := c.super
	next.trailer = at
	next.version = max(next.version, paddedVersion)
	next.extents, next.tail = list, c.tail
	c.notes.Lock()
	defer c.notes.Unlock()
	copied := next
	copied.generation++
	if c.isOld() {
		err = c.upgradeNote()
	}
	if err == nil {
		c.log0.sequence++
		err = c.disk.write(at, c.encodeSuper(&copied), notePage(c.encodeNote(&c.log0)))
	}
	if err == nil {
		err = c.disk.sync(SyncExtent)
	}
	if err != nil {
		undo()
		return err
	}
	c.durable = true
	// From here on the range stays taken, whatever happens: a slot that may have
	// reached the disk refers to it.
	err = c.replaceSuper(next)
	if c.super.trailer != at { // otherwise it is in effect, even if its copy failed
		return err
	}
	c.behind = c.log0.log
	old := c.trailerNote.Swap(next.noteOffset())
	if old == 0 {
		c.upgraded(oldestVersion, paddedVersion)
		return err
	}
	// A program that is copying the file has read the old superblock, and learns
	// here that what follows is newer.
	gone := c.log0
	gone.moved = true
	if c.keys != nil { // key slots are not left in free space
		return errors.Join(err, c.disk.write(old-PageSize, make([]byte, PageSize), c.encodeNote(&gone)))
	}
	return errors.Join(err, c.disk.write(old, c.encodeNote(&gone)))
}

// notePage returns a page that begins with a note.
func notePage(n []byte) []byte { return append(n, make([]byte, PageSize-noteSize)...) }

// Accepted returns an error describing what is missing if the options allowed an
// incomplete file to be opened, and nil otherwise. Such a file's pages may date from
// different times.
func (c *Container) Accepted() error { return c.side.accepted }

// Recovered reports whether commits were found in a leftover log.
func (c *Container) Recovered() bool {
	return c.side.fate == logOurs && !errors.Is(c.side.accepted, ErrLogMissing)
}

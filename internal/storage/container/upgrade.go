package container

// A file of version 1 has no trailer, and its one note is zeros unless a log belongs to it.
// It stays so until a log is written or the trailer is needed, so that the release that made
// it still opens it after a session that commits nothing.

// isOld reports whether the file is of version 1.
func (c *Container) isOld() bool { return c.trailerNote.Load() == 0 }

// writeOldNote is writeNote for a file of version 1. c.notes is held.
func (c *Container) writeOldNote() error {
	if c.log0.log.exists() {
		return nil // the note of the writer that left the log says so
	}
	c.disk.holder.Store(0) // after an upgrade that failed
	return c.disk.write(holderOff, make([]byte, noteSize))
}

// Upgrade brings a file of version 1 to version 2, and leaves others as they are.
func (c *Container) Upgrade() error {
	if !c.isOld() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.mayChange(); err != nil {
		return err
	}
	return c.upgrade()
}

// upgrade gives a file of version 1 its trailer. c.mu is held.
func (c *Container) upgrade() error {
	if !c.isOld() {
		return nil
	}
	from := c.tail
	at := align(c.tail, PageSize)
	c.tail = at + trailerSize
	return c.moveTrailer(c.super.extents, at, func() { c.tail = from })
}

// upgradeNote writes the first note in the form of version 2. c.notes is held.
func (c *Container) upgradeNote() error {
	c.log0.sequence++
	if err := c.disk.write(holderOff, c.encodeNote(&c.log0)); err != nil {
		return err
	}
	c.disk.holder.Store(c.log0.holder.PID)
	return nil
}

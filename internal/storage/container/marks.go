package container

import (
	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/vfs"
)

// beginLog is called before SQLite writes a log's header: from here on the log with
// these salts is the file's, and all of the previous log's content is in the file. Both
// notes say so, durably, before the log can hold anything.
func (c *Container) beginLog(header []byte) error {
	salts := [8]byte(header[logSalts:])
	c.notes.Lock()
	defer c.notes.Unlock()
	if c.log0.log.exists() && c.log0.log.salts != salts {
		c.log0.spent = c.log0.log
	}
	c.log0.log = mark{salts: salts}
	c.ledger.beginLog(salts)
	return c.writeBothNotes(SyncLog)
}

// endLog is called before removing or emptying a log whose pages are all durably in the
// file.
func (c *Container) endLog() error {
	c.notes.Lock()
	defer c.notes.Unlock()
	if c.log0.log.exists() {
		c.log0.spent, c.log0.log = c.log0.log, mark{}
	} else if !c.notesOwed {
		return nil
	}
	if err := c.writeBothNotes(SyncLogEnd); err != nil {
		return err
	}
	c.logged.Store(0)
	c.unerased.Store(nil) // nothing in a log that has ended comes back
	return nil
}

// reachLog notes that commits up to m are durable, before they are acknowledged. A note
// that is lost in a power cut merely understates the log's length, which does no harm,
// so it is not synced; nor does it matter when it cannot be written.
func (c *Container) reachLog(m mark) {
	c.notes.Lock()
	defer c.notes.Unlock()
	if m.frames == c.log0.log.frames && m.sum == c.log0.log.sum {
		return
	}
	first := c.log0.log.frames == 0
	c.log0.log.frames, c.log0.log.sum = m.frames, m.sum
	err := c.writeNote(holderOff)
	if err == nil && first && c.flushesFirst.Load() {
		err = c.disk.sync(SyncLog)
	}
	if err != nil {
		c.log.Warn("cannot record last commit marker", "path", c.path, "error", err)
	}
}

// FlushFirstMarks says whether the note of each log's first commit is flushed. It is for a writer that seldom
// flushes the file. After a power cut, nothing would otherwise show that a missing log had commits.
func (c *Container) FlushFirstMarks(on bool) { c.flushesFirst.Store(on) }

// beginCheckpoint is called before pages of the file change: the trailer's note, which
// follows them, first records how much of the log they may hold.
func (c *Container) beginCheckpoint() error {
	c.notes.Lock()
	defer c.notes.Unlock()
	if c.behind == c.log0.log {
		return nil
	}
	return c.writeSecondNote()
}

// writeBothNotes writes both notes and syncs them. c.notes is held.
func (c *Container) writeBothNotes(why SyncReason) (err error) {
	defer func() { c.notesOwed = err != nil }()
	if err := c.writeNote(holderOff); err != nil {
		return err
	}
	if err := c.writeSecondNote(); err != nil {
		return err
	}
	return c.disk.sync(why)
}

// writeNotesInOrder is writeBothNotes for notes that may go back. A crash must not leave the
// second one newer, which is how a torn copy looks. c.notes is held.
func (c *Container) writeNotesInOrder() error {
	if err := c.writeNote(holderOff); err != nil {
		return err
	}
	if err := c.disk.sync(SyncReconciled); err != nil {
		return err
	}
	return c.writeSecondNote()
}

// writeSecondNote writes the trailer's note, if the file has one. c.notes is held.
func (c *Container) writeSecondNote() error {
	at := c.trailerNote.Load()
	if at == 0 {
		return nil
	}
	if err := c.writeNote(at); err != nil {
		return err
	}
	c.behind = c.log0.log
	return nil
}

// writeNote writes the note to one of its places. c.notes is held.
func (c *Container) writeNote(at int64) error {
	if c.isOld() {
		return c.writeOldNote()
	}
	c.log0.sequence++
	return c.disk.write(at, c.encodeNote(&c.log0))
}

// changeable says whether SQLite may change anything yet.
func (c *Container) changeable() error {
	if c.begun.Load() {
		return nil
	}
	return vfs.SystemError(ErrReadOnly, sqlite3.READONLY)
}

// logHidden reports whether the existing log must be hidden from SQLite. A reader that
// must not see the log reads the file at rest instead.
func (c *Container) logHidden() bool { return c.side.hidden && !c.readOnly && !c.begun.Load() }

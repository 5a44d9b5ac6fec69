package container

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/vfs"
)

// note says who has the file open and which write-ahead log belongs to it. It is kept
// twice: at the head, where every commit brings it up to date, and in the trailer,
// after all pages, where it is written before a checkpoint changes the first of them.
// In a copy of the file made during writes, the first note predates the pages and the
// second postdates them.
type note struct {
	holder   Holder
	sequence uint64 // grows with every note that is written
	log      mark   // the log in use, up to the last commit that was acknowledged
	spent    mark   // the log before it, whose pages are all in the file
	names    logNames
	draft    bool // somebody is still filling the file, or was
	claimed  bool // the holder has a claim
	moved    bool // the trailer has a new place; this one is out of date
}

// hasSpent reports whether the log with these salts has ended, and no later one has a commit.
func (n *note) hasSpent(salts [8]byte) bool { return n.log.frames == 0 && n.spent.salts == salts }

// mark is a position in a write-ahead log. Without salts there is no log.
type mark struct {
	salts  [8]byte // of the log's header, as they are there
	frames uint64  // minimum number of frames, all intact
	sum    [8]byte // the checksum of the last of them, which covers all before
}

func (m mark) exists() bool { return m.salts != [8]byte{} }

// further returns which of two marks in the same log is further along.
func further(a, b mark) mark {
	if b.frames > a.frames {
		return b
	}
	return a
}

// A note's fields. The first four are those of format version 1, which had no others.
const (
	noteChecksum = 0
	notePID      = 4
	noteHostSize = 12
	noteHost     = 16
	noteMagic    = 384
	noteSequence = 392
	noteNames    = 400
	noteMoved    = 401
	noteDraft    = 402
	noteClaimed  = 403
	noteLog      = 408
	noteSpent    = 432
	noteSum      = 456 // of an encrypted file
	noteSize     = 512

	markSize     = 24
	noteMagicIs  = "SDnote\x00\x02"
	longestHost  = noteMagic - noteHost
	longestHost1 = noteSize - noteHost
)

func (n *note) encode() []byte {
	p := make([]byte, noteSize)
	binary.LittleEndian.PutUint64(p[notePID:], uint64(n.holder.PID))
	size := copy(p[noteHost:noteMagic], n.holder.Host)
	binary.LittleEndian.PutUint32(p[noteHostSize:], uint32(size))
	copy(p[noteMagic:], noteMagicIs)
	binary.LittleEndian.PutUint64(p[noteSequence:], n.sequence)
	p[noteNames] = byte(n.names)
	if n.moved {
		p[noteMoved] = 1
	}
	if n.claimed {
		p[noteClaimed] = 1
	}
	if n.draft {
		p[noteDraft] = 1
	}
	n.log.encode(p[noteLog:])
	n.spent.encode(p[noteSpent:])
	binary.LittleEndian.PutUint32(p[noteChecksum:], crc32.Checksum(p[notePID:], castagnoli()))
	return p
}

func (m *mark) encode(p []byte) {
	copy(p, m.salts[:])
	binary.LittleEndian.PutUint64(p[8:], m.frames)
	copy(p[16:markSize], m.sum[:])
}

func decodeMark(p []byte) mark {
	return mark{
		salts:  [8]byte(p),
		frames: binary.LittleEndian.Uint64(p[8:]),
		sum:    [8]byte(p[16:]),
	}
}

// noteKind classifies the bytes found at a note's position.
type noteKind int

const (
	noteDamaged noteKind = iota
	noteGone             // something else, or what is left of a note that was out of date
	noteZero             // of version 1, at rest
	noteOld              // of version 1, somebody has or had the file open
	noteWhole
)

// decodeNote reads a note of either version. Of an old one only the holder is
// known.
func decodeNote(p []byte) (note, noteKind) {
	if len(p) != noteSize {
		return note{}, noteDamaged
	}
	if len(bytes.Trim(p, "\x00")) == 0 {
		return note{}, noteZero
	}
	if crc32.Checksum(p[notePID:], castagnoli()) != binary.LittleEndian.Uint32(p) {
		if string(p[noteMagic:noteMagic+len(noteMagicIs)]) != noteMagicIs || p[noteMoved] != 0 {
			return note{}, noteGone
		}
		return note{}, noteDamaged
	}
	size := binary.LittleEndian.Uint32(p[noteHostSize:])
	if size > longestHost1 {
		return note{}, noteDamaged
	}
	n := note{holder: Holder{
		PID:  int64(binary.LittleEndian.Uint64(p[notePID:])),
		Host: string(bytes.ToValidUTF8(p[noteHost:noteHost+int(size)], []byte("?"))),
	}}
	if string(p[noteMagic:noteMagic+len(noteMagicIs)]) != noteMagicIs {
		return n, noteOld
	}
	if size > longestHost || p[noteNames] >= byte(endOfNames) {
		return note{}, noteDamaged
	}
	n.sequence = binary.LittleEndian.Uint64(p[noteSequence:])
	n.names, n.moved = logNames(p[noteNames]), p[noteMoved] != 0
	n.draft, n.claimed = p[noteDraft] != 0, p[noteClaimed] != 0
	n.log, n.spent = decodeMark(p[noteLog:]), decodeMark(p[noteSpent:])
	return n, noteWhole
}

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

// FlushFirstLogPosition says whether the note of each log's first commit is flushed. It is for a writer that seldom
// flushes the file. After a power cut, nothing would otherwise show that a missing log had commits.
func (c *Container) FlushFirstLogPosition(on bool) { c.flushesFirst.Store(on) }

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

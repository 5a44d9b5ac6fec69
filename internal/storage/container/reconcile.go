package container

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/ncruces/go-sqlite3"
)

// A commit has one fate.
//
// The problem: a commit takes four steps. Its frames are written to the log, the log is flushed, the
// first note marks it, and the log's index in shared memory counts it. A writer may die or fail after
// any of them. The log then has a commit that the index lacks. Connections go by the index for as long
// as one of them is open, and the next one after that rebuilds the index from the log
// (https://sqlite.org/walformat.html). So the commit would be absent now, and present later.
//
// Who may believe what:
//
//   - The index says which commits exist. Every connection believes it.
//   - The log is believed only by SQLite's recovery, when there is no index. The log is flushed first,
//     so that nobody reads a commit that a power cut could take back.
//   - The notes say which log is the file's, and how far it must reach. They prove that commits are
//     missing. They never prove that one exists.
//
// Invariant: while the log has a commit that the index lacks, no free space is written, punched or cut
// off, nothing is added to the log, and nobody is told that the commit has failed.
//
// A writer takes these steps before its first change, and the last three after a commit has failed:
//
//  1. It flushes what it has inherited. A predecessor's writes may be only in the kernel's cache.
//  2. It asks SQLite how many frames the index has. If there was no index, recovery has just adopted
//     every whole commit of the log.
//  3. It marks that frame in the notes.
//  4. It cuts the log there, and flushes it. This erases a commit that the index lacks.

// indexedFrames returns how many frames of the log its index has. The connection must have read the
// database, and be in no transaction.
func indexedFrames(conn *sqlite3.Conn) (uint64, error) {
	frames, _, err := conn.WALCheckpoint("main", sqlite3.CHECKPOINT_NOOP)
	if err == nil && frames < 0 {
		err = errors.New("the connection has no log")
	}
	return uint64(frames), err
}

// errOtherIndex says that the index was not made from the log as it is now.
var errOtherIndex = fmt.Errorf("%w: another process opened it before its log was replaced or damaged; stop that process first", ErrLocked)

// inherit takes the first two steps for a new writer, and returns the mark of the last commit that exists.
func (c *Container) inherit() (mark, error) {
	if c.side.named || !c.side.closed { // a compaction ends the log, and then changes the superblock
		if err := c.disk.sync(SyncInherited); err != nil {
			return mark{}, err
		}
	}
	if c.side.closed {
		return c.log0.log, nil
	}
	conn, err := c.connect()
	if err != nil {
		return mark{}, err
	}
	indexed, err := indexedFrames(conn)
	if err := errors.Join(err, conn.Close()); err != nil {
		return mark{}, err
	}
	// An index that is ahead, or further behind, does not mean a death, and must not cost commits.
	logged := c.log0.log.frames
	restarted := indexed == 0 && c.side.checkpointed == logged // SQLite was about to begin the next log
	if indexed != logged && indexed != c.side.beforeLast && !restarted {
		return mark{}, &atOnceError{fmt.Errorf("%s: %w", c.path, errOtherIndex)}
	}
	if c.side.fate != logOurs {
		return c.log0.log, nil
	}
	f, err := c.openLog(os.O_RDWR)
	if err != nil {
		return mark{}, err
	}
	defer f.Close()
	if err := c.flushAgain(f, c.side.acknowledged, indexed); err != nil {
		return mark{}, err
	}
	return c.markAt(f, indexed)
}

// flushAgain makes the frames in [from, to) durable. It writes them once more, since the kernel takes
// them for written after a flush that has failed.
func (c *Container) flushAgain(log *os.File, from, to uint64) error {
	piece := make([]byte, mostPending)
	for at, end := c.logSize(from), c.logSize(to); at < end; at += mostPending {
		p := piece[:min(mostPending, end-at)]
		if _, err := log.ReadAt(p, at); err != nil {
			return fmt.Errorf("read the log: %w", err)
		}
		if err := c.writeLog(log, p, at); err != nil {
			return err
		}
	}
	return c.syncLog(log)
}

// markAt returns the mark after so many frames of the log in use.
func (c *Container) markAt(log *os.File, frames uint64) (mark, error) {
	m := mark{salts: c.log0.log.salts, frames: frames}
	if frames == 0 {
		return m, nil
	}
	if _, err := c.plainLog(log).ReadAt(m.sum[:], checksumBefore(int64(frames))); err != nil {
		return m, fmt.Errorf("read the log: %w", err)
	}
	m.sum = markSum(m.sum, c.keys)
	return m, nil
}

// cutLog takes the last step. The notes must not ask for more than so many frames.
func (c *Container) cutLog(frames uint64) error {
	f, err := c.openLog(os.O_RDWR)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if size := c.logSize(frames); size < info.Size() {
		if err := c.truncateLog(f, size); err != nil {
			return err
		}
	}
	if err := c.syncLog(f); err != nil {
		return err
	}
	c.logged.Store(frames)
	return nil
}

// EraseFailed erases what a transaction that has failed left in the log. Call it with the connection
// that wrote it, once that is in no transaction, and before anything that the transaction named is freed.
//
// An error wraps [ErrUnerased]. Each later change then tries again first, and is refused if that fails.
func (c *Container) EraseFailed(conn *sqlite3.Conn) error {
	if !c.begun.Load() {
		return nil
	}
	indexed, err := indexedFrames(conn)
	erase := func() error { return err }
	if err == nil {
		erase = func() error { return c.eraseAfter(indexed) }
	}
	c.unerased.Store(&erase)
	return c.reconciled()
}

// reconciled upholds the invariant: it returns nil once the log has no commit that has failed.
func (c *Container) reconciled() error {
	if c.unerased.Load() == nil {
		return nil
	}
	c.notes.Lock()
	defer c.notes.Unlock()
	erase := c.unerased.Load()
	if erase == nil {
		return nil
	}
	if err := (*erase)(); err != nil {
		return fmt.Errorf("%w: %w", ErrUnerased, err)
	}
	c.unerased.Store(nil)
	return nil
}

// eraseAfter takes the last two steps. c.notes is held.
func (c *Container) eraseAfter(indexed uint64) error {
	err := c.lowerNotes(indexed)
	if err == nil {
		err = c.cutLog(indexed)
	}
	if c.logged.Load() <= indexed {
		return nil // frames without a commit only take room
	}
	return err
}

// lowerNotes makes sure that the notes on the disk ask for no more than so many frames. c.notes is held.
func (c *Container) lowerNotes(frames uint64) error {
	if c.log0.log.frames > frames {
		f, err := c.openLog(os.O_RDONLY)
		if err != nil {
			return err
		}
		lower, err := c.markAt(f, frames)
		if err := cmp.Or(err, f.Close()); err != nil {
			return err
		}
		c.log0.log, c.notesOwed = lower, true
	}
	if !c.notesOwed {
		return nil
	}
	return c.writeNotesInOrder()
}

// beforeRecovery is told what SQLite has read of the log, and acts if that is a part of its recovery.
// Nothing else reads the header, or a frame as a whole.
func (f *logFile) beforeRecovery(p []byte, off int64) {
	c := f.c
	frame, isFrame := framePage(off + frameHeader)
	switch {
	case off == 0 && len(p) == logHeader && c.readOnly:
		// A writer may have ended the log, and died before it was gone.
		n, kind, _ := c.readNote(holderOff) // the open has read it once
		if kind == noteWhole && n.hasSpent([8]byte(p[logSalts:])) {
			clear(p)
		}
	case isFrame && len(p) == frameSize:
		if frame == 0 {
			_ = c.syncLog(f.file) // a reader may lack the right, and a writer does it again
		}
		if uint64(frame)+1 == c.side.void.frames && markSum([8]byte(p[frameChecksum:]), c.keys) == c.side.void.sum {
			clear(p)
		}
	}
}

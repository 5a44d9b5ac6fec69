package container

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/vfs/readervfs"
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

// Unacknowledged reports whether the leftover log has commits after the last one that the
// file's first note records. A crash leaves at most a few. In a copy that was made while
// somebody wrote they may be many, and only their records can be missing from the file.
func (c *Container) Unacknowledged() bool {
	return c.Recovered() && c.log0.log.frames > c.side.acknowledged
}

// LastCommitInherited reports whether the notes may have the log's last commit only from a writer that found
// it there. Writers up to release 39de5140 note such a commit although the index lacks it, and cut off its records.
func (c *Container) LastCommitInherited() bool { return c.side.inherited }

// WithoutLastCommit reports whether the option of that name has taken effect.
func (c *Container) WithoutLastCommit() bool { return c.side.void.frames > 0 }

// Acknowledged calls fn with the URI of a read-only SQLite database that has the tables as
// they were at the last commit that the first note records. Reading a page fails where a
// checkpoint may have replaced it with a later one. Nothing may be written meanwhile.
func (c *Container) Acknowledged(fn func(dsn string) error) error {
	f, err := c.openLog(os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	image := acknowledgedImage{pageImage: c.newPageImage(f)}
	if image.frames, err = image.newestFrames(0, c.side.acknowledged); err != nil {
		return err
	}
	if image.later, err = image.newestFrames(c.side.acknowledged, c.side.checkpointed); err != nil {
		return err
	}
	name := c.vfsName + "-acknowledged"
	readervfs.Create(name, &image)
	defer readervfs.Delete(name)
	return fn("file:" + name + "?vfs=reader")
}

// pageImage is SQLite's database, read without SQLite: the file's pages, and over them
// some frames of the log.
type pageImage struct {
	c      *Container
	log    io.ReaderAt     // as SQLite sees it
	frames map[int64]int64 // by page, from 0
}

func (c *Container) newPageImage(log *os.File) pageImage {
	return pageImage{c: c, log: c.plainLog(log)}
}

// newestFrames returns the newest frame of each page among the frames in [from, to).
func (m *pageImage) newestFrames(from, to uint64) (map[int64]int64, error) {
	frames := make(map[int64]int64)
	var number [4]byte
	for n := int64(from); n < int64(to); n++ {
		if _, err := m.log.ReadAt(number[:], logHeader+n*frameSize); err != nil {
			return nil, fmt.Errorf("read the log: %w", err)
		}
		frames[int64(binary.BigEndian.Uint32(number[:]))] = n
	}
	return frames, nil
}

// Pages returns how many pages the file and its log may have.
func (m *pageImage) Pages() int64 {
	n := m.c.super.extents.capacity() / PageSize
	for page := range m.frames {
		n = max(n, page)
	}
	return n
}

// Page fills p with a page of SQLite's database, counted from 1, and reports whether it
// is intact.
func (m *pageImage) Page(number int64, p []byte) (bool, error) {
	if frame, ok := m.frames[number]; ok {
		_, err := m.log.ReadAt(p[:PageSize], logHeader+frame*frameSize+frameHeader)
		return err == nil, err
	}
	off := (number - 1) * PageSize
	at, ok := m.c.super.extents.locate(off)
	if !ok {
		return false, nil
	}
	n, err := m.c.disk.readAt(p[:PageSize], at)
	if n < PageSize {
		if isEOF(err) {
			err = nil
		}
		return false, err
	}
	return m.c.sums.check(p, off), nil
}

// acknowledgedImage is the file that Acknowledged gives to SQLite.
type acknowledgedImage struct {
	pageImage
	later map[int64]int64 // pages of later commits that a checkpoint may have written
}

// Size implements ioutil.SizeReaderAt.
func (m *acknowledgedImage) Size() (int64, error) { return m.Pages() * PageSize, nil }

// ReadAt implements io.ReaderAt for a part of one page, as SQLite reads.
func (m *acknowledgedImage) ReadAt(p []byte, off int64) (int, error) {
	number := off/PageSize + 1
	_, logged := m.frames[number]
	if _, replaced := m.later[number]; replaced && !logged {
		return 0, fmt.Errorf("%w: page %d may be of a later commit", ErrPage, number)
	}
	var page [PageSize]byte
	if intact, err := m.Page(number, page[:]); !intact {
		return 0, errors.Join(ErrPage, err)
	}
	return copy(p, page[off%PageSize:]), nil
}

// logFate says what to do with the log found next to a file.
type logFate int

const (
	logAbsent  logFate = iota // there is none, or one that never began
	logOurs                   // it is the file's own and complete
	logSpent                  // it was the file's own, and all of it is in the file
	logForeign                // it belongs to another file, or to another state of this one
)

// evidence is what is known of a file's log when nobody writes.
type evidence struct {
	head, trailer         note
	headKind, trailerKind noteKind
	log                   *scannedLog
	oneNote               bool // the file is of version 1, and has no trailer
}

// judge classifies the log beside a file. It never guesses: the file's notes say which
// log belongs to it and how far that must reach, and an error that wraps ErrLogMissing,
// ErrLogDamaged or ErrTornCopy says that something is missing.
func (e *evidence) judge() (logFate, error) {
	head, unsure := e.head, false
	// A trailer that moved leaves free space, which may hold a record by the time
	// that somebody who copies the file reaches it.
	if !e.oneNote && e.trailerKind != noteWhole && e.trailerKind != noteDamaged {
		fate := logForeign
		if e.headKind == noteWhole && e.log.header && e.log.salts == head.log.salts {
			fate = logOurs // for salvage, and for those who accept the file
		}
		return fate, fmt.Errorf("%w: its second note has moved meanwhile, or is lost", ErrTornCopy)
	}
	switch e.headKind {
	case noteZero, noteOld:
		if e.trailerKind != noteWhole {
			return e.judgeOld()
		}
		head, unsure = e.trailer, true
	case noteDamaged, noteGone:
		if e.trailerKind != noteWhole {
			return logForeign, fmt.Errorf("%w: both notes that tell which log belongs to the file are damaged", ErrLogDamaged)
		}
		head, unsure = e.trailer, true
	}
	need := head.log
	if !unsure && e.trailerKind == noteWhole {
		var err error
		if need, err = e.compare(); err != nil {
			return logForeign, err
		}
	}
	return e.weigh(head, need, unsure)
}

// reached returns how many frames of the log a note records.
func (e *evidence) reached(n *note) uint64 {
	for _, m := range []mark{n.log, n.spent} {
		if m.salts == e.log.salts {
			return min(m.frames, e.log.commits)
		}
	}
	return 0
}

// inherited reports whether both notes were last written together, with a commit as their mark. A writer
// does that when it begins. After a commit of its own it writes only the first.
func (e *evidence) inherited(last mark) bool {
	return last.frames > 0 && e.head.log == last && e.trailer.log == last && e.trailer.sequence == e.head.sequence+1
}

// judgeOld is for files of version 1, whose note says only whether somebody had
// the file open.
func (e *evidence) judgeOld() (logFate, error) {
	l := e.log
	switch {
	case e.headKind == noteZero && l.header:
		return logForeign, nil
	case e.headKind == noteZero, l.exists && l.size == 0:
		return logAbsent, nil
	case !l.exists:
		return logAbsent, fmt.Errorf("%w: it was not closed, and there is no log beside it", ErrLogMissing)
	case l.broken:
		return logOurs, fmt.Errorf("%w: frame %d, with commits after it", ErrLogDamaged, l.bad)
	case !l.header:
		return logAbsent, nil
	}
	return logOurs, nil
}

// compare compares the two notes and returns the mark that the log must reach.
// They are written together, then synced, when a log begins or ends; a crash may
// leave one of them from before. In a copy that was torn they are further apart.
func (e *evidence) compare() (mark, error) {
	head, tail := &e.head, &e.trailer
	torn := func(why string) (mark, error) {
		return mark{}, fmt.Errorf("%w: %s", ErrTornCopy, why)
	}
	switch {
	case tail.moved:
		return torn("the file grew meanwhile")
	case !head.log.exists() && tail.sequence > head.sequence && tail.spent.salts != head.spent.salts:
		return torn("a log began and ended meanwhile")
	case tail.log.salts == head.log.salts && head.sequence > tail.sequence:
		return head.log, nil // the second one may mark a commit that was erased
	case tail.log.salts == head.log.salts:
		return further(head.log, tail.log), nil
	case tail.sequence > head.sequence:
		if tail.log.exists() && (tail.log.frames > 0 || e.log.header && e.log.salts == tail.log.salts) {
			return torn("a log began meanwhile")
		}
		if !head.log.exists() {
			return mark{}, nil
		}
		if tail.spent.salts != head.log.salts {
			return torn("more than one log began or ended meanwhile")
		}
		return further(head.log, tail.spent), nil
	case head.log.exists() && e.log.header && e.log.salts == head.log.salts, head.log.frames > 0:
		return torn("its end is older than its head")
	}
	return head.log, nil
}

// weigh compares the log with the mark that it must reach.
func (e *evidence) weigh(head note, need mark, unsure bool) (logFate, error) {
	l := e.log
	switch {
	case !need.exists() && !l.header:
		return logAbsent, nil
	case l.header && head.spent.exists() && l.salts == head.spent.salts && need.frames == 0:
		return logSpent, nil
	case !need.exists():
		return logForeign, nil
	case need.frames == 0 && !unsure && !l.header && !l.broken:
		return logAbsent, nil
	case need.frames == 0 && !unsure && l.header && l.salts != need.salts:
		return logForeign, nil
	case !l.exists || l.size == 0:
		return logAbsent, fmt.Errorf("%w: %s", ErrLogMissing, lacking(need.frames))
	case l.broken:
		return logOurs, fmt.Errorf("%w: frame %d, with commits after it", ErrLogDamaged, l.bad)
	case !l.header:
		return logForeign, fmt.Errorf("%w: its header", ErrLogDamaged)
	case l.salts != need.salts:
		return logForeign, fmt.Errorf("%w: the log beside it belongs to another file; %s", ErrLogMissing, lacking(need.frames))
	case l.commits < need.frames && l.size < logHeader+int64(need.frames)*frameSize:
		return logOurs, fmt.Errorf("%w: the log has %d frames of at least %d; it is truncated or older than the file", ErrLogMissing, l.commits, need.frames)
	case l.commits < need.frames:
		return logOurs, fmt.Errorf("%w: only its first %d frames of %d are intact", ErrLogDamaged, l.commits, need.frames)
	case need.frames > 0 && l.sums[need.frames] != need.sum:
		return logOurs, fmt.Errorf("%w: frame %d differs from the one the file recorded", ErrLogDamaged, need.frames)
	}
	return logOurs, nil
}

func lacking(frames uint64) string {
	if frames == 0 {
		return "what it held is not known"
	}
	return fmt.Sprintf("it held at least %d frames of commits", frames)
}

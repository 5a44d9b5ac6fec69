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

// Reconciling the write-ahead log (WAL) with its index, so that a commit is either present for good or absent for
// good.
//
// The problem: a commit takes four steps. Its frames are written to the WAL, the WAL is synced, the head control
// record stores the new WAL position, and the WAL index in shared memory publishes the frames. A writer may die or
// fail after any step. The WAL then has a commit that the index lacks. Connections trust the index while any of
// them is open, but the first connection after that rebuilds the index from the WAL
// (https://sqlite.org/walformat.html). So the commit would be absent now, and present later.
//
// What each structure is trusted for:
//
//   - The index determines which commits exist. Every connection trusts it.
//   - The WAL is trusted only by SQLite's recovery, when there is no index. The WAL is synced before recovery reads
//     it, so that nobody reads a commit that a power cut could undo.
//   - The control records determine which WAL belongs to the file, and the position that the WAL must reach. They
//     can prove that commits are missing, but never that a commit exists.
//
// Invariant: while the WAL has a commit that the index lacks, no free space is written, punched or truncated,
// nothing is appended to the WAL, and no caller is told that the commit has failed.
//
// A writer takes these steps before its first change, and the last three after a commit has failed:
//
//  1. Sync the inherited files. A previous writer's changes may be only in the kernel's cache.
//  2. Ask SQLite how many frames the index has. If there was no index, recovery has just adopted every complete
//     commit in the WAL.
//  3. Store that WAL position in the control records.
//  4. Truncate the WAL at that position, and sync it. This erases a commit that the index lacks.

// indexedFrames returns the number of WAL frames that the WAL index has. The connection must have read the
// database, and must not be in a transaction. If conn is nil, the number comes from the shared-memory file itself.
func (c *Container) indexedFrames(conn *sqlite3.Conn) (uint64, error) {
	if conn == nil {
		const lastFrame = 16 // offset of the header's mxFrame
		header, known := c.CommitStamp()
		if !known {
			return 0, fmt.Errorf("%s cannot be read", c.shmPath())
		}
		return uint64(binary.LittleEndian.Uint32(header[lastFrame:])), nil
	}
	frames, _, err := conn.WALCheckpoint("main", sqlite3.CHECKPOINT_NOOP)
	if err == nil && frames < 0 {
		err = errors.New("the connection has no log")
	}
	return uint64(frames), err
}

// errStaleWALIndex means that the WAL index in shared memory was not built from the current WAL.
var errStaleWALIndex = fmt.Errorf("%w: another process opened it before its log was replaced or damaged; stop that process first", ErrLocked)

// reconcileInheritedWAL syncs the files that the previous writer left, and asks SQLite which commits the WAL index
// has. It returns the WAL position of the last of those commits. These are steps 1 and 2 of the procedure at the
// top of this file.
func (c *Container) reconcileInheritedWAL() (walPosition, error) {
	if c.aux.hadUnclosedWriter || !c.aux.hasNoWAL { // sync even without a WAL: a compaction ends the WAL and then changes the superblock
		if err := c.disk.sync(SyncAfterCrash); err != nil {
			return walPosition{}, err
		}
	}
	if c.aux.hasNoWAL {
		return c.control.wal, nil
	}
	var indexed uint64
	err := c.withConnection(func(conn *sqlite3.Conn) (err error) {
		indexed, err = c.indexedFrames(conn)
		return err
	})
	if err != nil {
		return walPosition{}, err
	}
	// A dead writer leaves the index at most one commit behind the WAL. An index that is ahead, or further behind,
	// has another cause, so refuse the file rather than erase commits.
	logged := c.control.wal.frames
	restarted := indexed == 0 && c.aux.checkpointedFrames == logged // SQLite had reset the index and was about to begin the next WAL
	if indexed != logged && indexed != c.aux.framesBeforeLastCommit && !restarted {
		return walPosition{}, &noWaitError{fmt.Errorf("%s: %w", c.path, errStaleWALIndex)}
	}
	if c.aux.walStatus != walOurs {
		return c.control.wal, nil
	}
	f, err := c.openWAL(os.O_RDWR)
	if err != nil {
		return walPosition{}, err
	}
	defer f.Close()
	if err := c.rewriteAndSyncFrames(f, c.aux.acknowledgedFrames, indexed); err != nil {
		return walPosition{}, err
	}
	return c.positionAt(f, indexed)
}

// rewriteAndSyncFrames makes the WAL frames in [from, to) durable. It writes them again before syncing, since the
// kernel marks pages as clean even after a failed sync.
func (c *Container) rewriteAndSyncFrames(log *os.File, from, to uint64) error {
	piece := make([]byte, maxPendingBytes)
	for at, end := c.walFileSize(from), c.walFileSize(to); at < end; at += maxPendingBytes {
		p := piece[:min(maxPendingBytes, end-at)]
		if _, err := log.ReadAt(p, at); err != nil {
			return fmt.Errorf("read the log: %w", err)
		}
		if err := c.writeWAL(log, p, at); err != nil {
			return err
		}
	}
	return c.syncWAL(log)
}

// positionAt returns the position after the given number of frames in the current WAL.
func (c *Container) positionAt(log *os.File, frames uint64) (walPosition, error) {
	m := walPosition{salts: c.control.wal.salts, frames: frames}
	if frames == 0 {
		return m, nil
	}
	if _, err := c.plaintextWAL(log).ReadAt(m.checksum[:], previousChecksumOffset(int64(frames))); err != nil {
		return m, fmt.Errorf("read the log: %w", err)
	}
	m.checksum = storedFrameChecksum(m.checksum, c.keys)
	return m, nil
}

// truncateWALToFrames truncates the WAL to the given number of frames, and syncs it. The control records must not
// require more frames than that.
func (c *Container) truncateWALToFrames(frames uint64) error {
	f, err := c.openWAL(os.O_RDWR)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if size := c.walFileSize(frames); size < info.Size() {
		if err := c.truncateWAL(f, size); err != nil {
			return err
		}
	}
	if err := c.syncWAL(f); err != nil {
		return err
	}
	c.lastCommitFrames.Store(frames)
	return nil
}

// EraseFailedCommit removes a failed transaction's frames from the WAL. Call it with the connection that wrote the
// transaction, once that connection is outside any transaction, and before freeing any space that the transaction
// refers to.
//
// An error wraps [ErrFailedCommitRemains]. Each later change to the file then retries the erase first, and is refused if the
// retry fails.
func (c *Container) EraseFailedCommit(conn *sqlite3.Conn) error {
	if !c.changesAllowed.Load() {
		return nil
	}
	indexed, err := c.indexedFrames(conn)
	erase := func() error { return err }
	if err == nil {
		erase = func() error { return c.eraseFramesAfter(indexed) }
	}
	c.pendingErase.Store(&erase)
	return c.finishPendingErase()
}

// finishPendingErase removes a failed commit from the WAL, if there is one. It returns nil only once the WAL has no
// failed commit. Every change to the file calls it first.
func (c *Container) finishPendingErase() error {
	if c.pendingErase.Load() == nil {
		return nil
	}
	c.controlMu.Lock()
	defer c.controlMu.Unlock()
	erase := c.pendingErase.Load()
	if erase == nil {
		return nil
	}
	if err := (*erase)(); err != nil {
		return fmt.Errorf("%w: %w", ErrFailedCommitRemains, err)
	}
	c.pendingErase.Store(nil)
	return nil
}

// eraseFramesAfter lowers the WAL position in the control records to indexed frames, and truncates the WAL there.
// c.controlMu must be held.
func (c *Container) eraseFramesAfter(indexed uint64) error {
	err := c.rewindControlRecords(indexed)
	if err == nil {
		err = c.truncateWALToFrames(indexed)
	}
	if c.lastCommitFrames.Load() <= indexed {
		return nil // the extra frames contain no commit, so they only waste space
	}
	return err
}

// rewindControlRecords ensures that the control records on disk require no more than the given number of WAL
// frames. c.controlMu must be held.
func (c *Container) rewindControlRecords(frames uint64) error {
	if c.control.wal.frames > frames {
		f, err := c.openWAL(os.O_RDONLY)
		if err != nil {
			return err
		}
		lower, err := c.positionAt(f, frames)
		if err := cmp.Or(err, f.Close()); err != nil {
			return err
		}
		c.control.wal, c.controlNeedsWrite = lower, true
	}
	if !c.controlNeedsWrite {
		return nil
	}
	return c.writeControlRecordsInOrder()
}

// interceptRecoveryRead intercepts the WAL reads of SQLite's recovery; p has the bytes just read at off. It syncs the
// WAL before the first frame is used, and zeroes p to hide a fully checkpointed WAL or a discarded commit. Only
// recovery reads the WAL header, or a whole frame at once, which is how these reads are recognized.
func (f *walFile) interceptRecoveryRead(p []byte, off int64) {
	c := f.c
	frame, isFrame := frameOfPageOffset(off + frameHeaderSize)
	switch {
	case off == 0 && len(p) == walHeaderSize && c.readOnly:
		// A writer may have ended the WAL in the control record, and died before removing the WAL.
		n, kind, _ := c.readControlRecord(headControlOff) // ignore the error: Open has already read this record
		if kind == controlIntact && n.isCheckpointedWAL([8]byte(p[walSaltsOff:])) {
			clear(p)
		}
	case isFrame && len(p) == frameSize:
		if frame == 0 {
			_ = c.syncWAL(f.file) // ignore the error: a reader may lack permission, and a writer syncs again
		}
		if uint64(frame)+1 == c.aux.discardedCommit.frames && storedFrameChecksum([8]byte(p[frameChecksumOff:]), c.keys) == c.aux.discardedCommit.checksum {
			clear(p)
		}
	}
}

// HasUnacknowledgedCommits reports whether the leftover WAL has commits beyond the position in the head control record. A
// crash leaves at most a few such commits. A copy of the file that was made during writes may have many, and only
// their chunk records can be missing from the copy.
func (c *Container) HasUnacknowledgedCommits() bool {
	return c.HasRecoveredWAL() && c.control.wal.frames > c.aux.acknowledgedFrames
}

// IsLastCommitFromRecovery reports whether the WAL's last commit may be in the control records only because a new
// writer found it in the WAL at startup. Writers up to release 0.5 record such a commit even if the WAL index lacks
// it, and then truncate the commit's chunk records.
func (c *Container) IsLastCommitFromRecovery() bool { return c.aux.isLastCommitFromRecovery }

// HasDiscardedLastCommit reports whether [Options.DiscardLastCommit] took effect, so that the WAL's last commit is
// discarded.
func (c *Container) HasDiscardedLastCommit() bool { return c.aux.discardedCommit.frames > 0 }

// WithAcknowledgedState calls fn with the URI of a read-only SQLite database that shows the tables as of the last commit in
// the head control record. Reading a page fails if a checkpoint may have replaced the page with a later version.
// Nothing may be written meanwhile.
func (c *Container) WithAcknowledgedState(fn func(dsn string) error) error {
	f, err := c.openWAL(os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	image := acknowledgedImage{pageImage: c.newPageImage(f)}
	if image.frames, err = image.newestFrames(0, c.aux.acknowledgedFrames); err != nil {
		return err
	}
	if image.laterFrames, err = image.newestFrames(c.aux.acknowledgedFrames, c.aux.checkpointedFrames); err != nil {
		return err
	}
	name := c.vfsName + "-acknowledged"
	readervfs.Create(name, &image)
	defer readervfs.Delete(name)
	return fn("file:" + name + "?vfs=reader")
}

// pageImage reads the pages of SQLite's database without using SQLite. It overlays selected WAL frames on the pages
// in the file.
type pageImage struct {
	c      *Container
	wal    io.ReaderAt     // the WAL, decrypted if necessary
	frames map[int64]int64 // maps a page number to its frame in the WAL; frames count from 0
}

func (c *Container) newPageImage(log *os.File) pageImage {
	return pageImage{c: c, wal: c.plaintextWAL(log)}
}

// newestFrames maps each page number to the page's newest frame among the WAL frames in [from, to).
func (m *pageImage) newestFrames(from, to uint64) (map[int64]int64, error) {
	frames := make(map[int64]int64)
	var number [4]byte
	for n := int64(from); n < int64(to); n++ {
		if _, err := m.wal.ReadAt(number[:], walHeaderSize+n*frameSize); err != nil {
			return nil, fmt.Errorf("read the log: %w", err)
		}
		frames[int64(binary.BigEndian.Uint32(number[:]))] = n
	}
	return frames, nil
}

// Pages returns an upper bound on the number of pages in the file and its WAL.
func (m *pageImage) Pages() int64 {
	n := m.c.superblock.extents.capacity() / PageSize
	for page := range m.frames {
		n = max(n, page)
	}
	return n
}

// Page fills p with a page of SQLite's database, counted from 1, and reports whether it
// is intact.
func (m *pageImage) Page(number int64, p []byte) (bool, error) {
	if frame, ok := m.frames[number]; ok {
		_, err := m.wal.ReadAt(p[:PageSize], walHeaderSize+frame*frameSize+frameHeaderSize)
		return err == nil, err
	}
	off := (number - 1) * PageSize
	at, ok := m.c.superblock.extents.locate(off)
	if !ok {
		return false, nil
	}
	n, err := m.c.readStoredPage(p[:PageSize], off, at)
	if n < PageSize {
		if isEOF(err) {
			err = nil
		}
		return false, err
	}
	return m.c.pageChecksummer.check(p, off), nil
}

// acknowledgedImage is the read-only database file that WithAcknowledgedState presents to SQLite.
type acknowledgedImage struct {
	pageImage
	laterFrames map[int64]int64 // pages of later commits, which a checkpoint may have written to the file
}

// Size implements ioutil.SizeReaderAt.
func (m *acknowledgedImage) Size() (int64, error) { return m.Pages() * PageSize, nil }

// ReadAt implements io.ReaderAt. A read must not cross a page boundary; SQLite's reads never do.
func (m *acknowledgedImage) ReadAt(p []byte, off int64) (int, error) {
	number := off/PageSize + 1
	_, logged := m.frames[number]
	if _, replaced := m.laterFrames[number]; replaced && !logged {
		return 0, fmt.Errorf("%w: page %d may be of a later commit", ErrDamagedPage, number)
	}
	var page [PageSize]byte
	if intact, err := m.Page(number, page[:]); !intact {
		return 0, errors.Join(ErrDamagedPage, err)
	}
	return copy(p, page[off%PageSize:]), nil
}

// walStatus classifies the WAL found next to a database file.
type walStatus int

const (
	walAbsent       walStatus = iota // there is no WAL, or nothing was ever written to it
	walOurs                          // the WAL belongs to the file, and must be applied
	walCheckpointed                  // the WAL belonged to the file, and is fully checkpointed
	walForeign                       // the WAL belongs to another file, or to another state of this file
)

// walEvidence has the inputs for classifying a file's WAL: both control records and a scan of the WAL. They are
// read while no writer is active.
type walEvidence struct {
	head, trailer         controlRecord
	headKind, trailerKind controlKind
	wal                   *walScan
	hasNoTrailer          bool // the file has format version 1, and so only the head control record
}

// classify determines the status of the WAL next to a file. It never guesses: the control records state which WAL
// belongs to the file, and the position that the WAL must reach. If commits are missing, the error wraps
// ErrLogMissing, ErrLogDamaged or ErrTornCopy.
func (e *walEvidence) classify() (walStatus, error) {
	head, unsure := e.head, false
	// A trailer that moves leaves free space behind. A chunk record may have overwritten that space by the time a
	// program that is copying the file reaches it.
	if !e.hasNoTrailer && e.trailerKind != controlIntact && e.trailerKind != controlDamaged {
		status := walForeign
		if e.headKind == controlIntact && e.wal.hasValidHeader && e.wal.salts == head.wal.salts {
			status = walOurs // lets salvage and Options.AcceptMissingLog use the WAL
		}
		return status, fmt.Errorf("%w: its second note has moved meanwhile, or is lost", ErrTornCopy)
	}
	switch e.headKind {
	case controlV1Closed, controlV1Open:
		if e.trailerKind != controlIntact {
			return e.classifyV1()
		}
		head, unsure = e.trailer, true
	case controlDamaged, controlOverwritten:
		if e.trailerKind != controlIntact {
			return walForeign, fmt.Errorf("%w: both notes that tell which log belongs to the file are damaged", ErrLogDamaged)
		}
		head, unsure = e.trailer, true
	}
	need := head.wal
	if !unsure && e.trailerKind == controlIntact {
		var err error
		if need, err = e.requiredPosition(); err != nil {
			return walForeign, err
		}
	}
	return e.classifyAgainst(head, need, unsure)
}

// recordedFrames returns how many of the scanned WAL's committed frames the control record n covers.
func (e *walEvidence) recordedFrames(n *controlRecord) uint64 {
	for _, m := range []walPosition{n.wal, n.checkpointedWAL} {
		if m.salts == e.wal.salts {
			return min(m.frames, e.wal.committedFrames)
		}
	}
	return 0
}

// isFromRecovery reports whether both control records were last written together, with the commit last as their WAL
// position. A writer does that at startup. After its own commits it writes only the head record.
func (e *walEvidence) isFromRecovery(last walPosition) bool {
	return last.frames > 0 && e.head.wal == last && e.trailer.wal == last && e.trailer.sequence == e.head.sequence+1
}

// classifyV1 classifies the WAL of a version 1 file, whose control record shows only whether a writer had the file
// open.
func (e *walEvidence) classifyV1() (walStatus, error) {
	l := e.wal
	switch {
	case e.headKind == controlV1Closed && l.hasValidHeader:
		return walForeign, nil
	case e.headKind == controlV1Closed, l.exists && l.size == 0:
		return walAbsent, nil
	case !l.exists:
		return walAbsent, fmt.Errorf("%w: it was not closed, and there is no log beside it", ErrLogMissing)
	case l.isCorrupt:
		return walOurs, fmt.Errorf("%w: frame %d, with commits after it", ErrLogDamaged, l.corruptFrame)
	case !l.hasValidHeader:
		return walAbsent, nil
	}
	return walOurs, nil
}

// requiredPosition compares the two control records, and returns the position that the WAL must reach. When a WAL
// begins or ends, both records are written and then synced, so a crash may leave one record a single step behind.
// If they are further apart, the file is a torn copy, and the error wraps ErrTornCopy.
func (e *walEvidence) requiredPosition() (walPosition, error) {
	head, tail := &e.head, &e.trailer
	torn := func(why string) (walPosition, error) {
		return walPosition{}, fmt.Errorf("%w: %s", ErrTornCopy, why)
	}
	switch {
	case tail.trailerMoved:
		return torn("the file grew meanwhile")
	case !head.wal.exists() && tail.sequence > head.sequence && tail.checkpointedWAL.salts != head.checkpointedWAL.salts:
		return torn("a log began and ended meanwhile")
	case tail.wal.salts == head.wal.salts && head.sequence > tail.sequence:
		return head.wal, nil // the trailer record may still refer to a commit that was erased
	case tail.wal.salts == head.wal.salts:
		return laterPosition(head.wal, tail.wal), nil
	case tail.sequence > head.sequence:
		if tail.wal.exists() && (tail.wal.frames > 0 || e.wal.hasValidHeader && e.wal.salts == tail.wal.salts) {
			return torn("a log began meanwhile")
		}
		if !head.wal.exists() {
			return walPosition{}, nil
		}
		if tail.checkpointedWAL.salts != head.wal.salts {
			return torn("more than one log began or ended meanwhile")
		}
		return laterPosition(head.wal, tail.checkpointedWAL), nil
	case head.wal.exists() && e.wal.hasValidHeader && e.wal.salts == head.wal.salts, head.wal.frames > 0:
		return torn("its end is older than its head")
	}
	return head.wal, nil
}

// classifyAgainst classifies the scanned WAL, given need, the position that it must reach. unsure means that the
// head control record is unusable, so the argument head is the trailer's record, which may lag behind.
func (e *walEvidence) classifyAgainst(head controlRecord, need walPosition, unsure bool) (walStatus, error) {
	l := e.wal
	switch {
	case !need.exists() && !l.hasValidHeader:
		return walAbsent, nil
	case l.hasValidHeader && head.checkpointedWAL.exists() && l.salts == head.checkpointedWAL.salts && need.frames == 0:
		return walCheckpointed, nil
	case !need.exists():
		return walForeign, nil
	case need.frames == 0 && !unsure && !l.hasValidHeader && !l.isCorrupt:
		return walAbsent, nil
	case need.frames == 0 && !unsure && l.hasValidHeader && l.salts != need.salts:
		return walForeign, nil
	case !l.exists || l.size == 0:
		return walAbsent, fmt.Errorf("%w: %s", ErrLogMissing, describeLostFrames(need.frames))
	case l.isCorrupt:
		return walOurs, fmt.Errorf("%w: frame %d, with commits after it", ErrLogDamaged, l.corruptFrame)
	case !l.hasValidHeader:
		return walForeign, fmt.Errorf("%w: its header", ErrLogDamaged)
	case l.salts != need.salts:
		return walForeign, fmt.Errorf("%w: the log beside it belongs to another file; %s", ErrLogMissing, describeLostFrames(need.frames))
	case l.committedFrames < need.frames && l.size < walHeaderSize+int64(need.frames)*frameSize:
		return walOurs, fmt.Errorf("%w: the log has %d frames of at least %d; it is truncated or older than the file", ErrLogMissing, l.committedFrames, need.frames)
	case l.committedFrames < need.frames:
		return walOurs, fmt.Errorf("%w: only its first %d frames of %d are intact", ErrLogDamaged, l.committedFrames, need.frames)
	case need.frames > 0 && l.checksumsAt[need.frames] != need.checksum:
		return walOurs, fmt.Errorf("%w: frame %d differs from the one the file recorded", ErrLogDamaged, need.frames)
	}
	return walOurs, nil
}

// describeLostFrames describes the content of a missing WAL, for an error message.
func describeLostFrames(frames uint64) string {
	if frames == 0 {
		return "what it held is not known"
	}
	return fmt.Sprintf("it held at least %d frames of commits", frames)
}

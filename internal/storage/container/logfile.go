package container

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/vfs"
)

// logFile is SQLite's write-ahead log, as one connection has it open, which
// uses it from one goroutine at a time.
//
// SQLite checks the log's own checksums when it recovers it, and never again:
// a page damaged later would be read as it is, and a checkpoint would give it a
// good checksum in the main database. So each page is checked when it is read.
type logFile struct {
	*sideLog
	c    *Container
	hook Hook

	// Frames from loose on have checksums that are not right yet: SQLite wrote a
	// page of its transaction over an earlier version of it, and computes the
	// checksums of what follows when it commits. Only this connection reads such
	// frames.
	loose  int64
	header int64 // the frame whose header was written last

	last   mark // the last commit written and not synced, as far as it goes
	placed bool // the file was seen at its path since the last commit
	frame  [frameSize]byte
}

func newLogFile(c *Container) *logFile {
	c.ownIndex.use(1)
	if !c.readOnly {
		c.ownIndex.look(c.memoryPath())
	}
	return &logFile{sideLog: &sideLog{c: c}, c: c, hook: c.hook, loose: math.MaxInt64, header: -1}
}

// Close implements vfs.File.
func (f *logFile) Close() error {
	f.c.ownIndex.use(-1)
	return f.sideLog.Close()
}

// ReadAt implements vfs.File.
func (f *logFile) ReadAt(p []byte, off int64) (int, error) {
	n, ok := framePage(off)
	if !ok || len(p) != PageSize || n >= f.loose {
		read, err := f.sideLog.ReadAt(p, off)
		if off == 0 && isEOF(err) && f.c.readOnly && f.c.side.skipped {
			clear(p) // the next writer has emptied the spent log since SQLite asked for its size
			return len(p), nil
		}
		if read == len(p) {
			f.beforeRecovery(p, off)
		}
		return read, err
	}
	var before [8]byte
	read, err := f.sideLog.ReadAt(before[:], checksumBefore(n))
	if read < len(before) {
		return 0, err
	}
	read, err = f.sideLog.ReadAt(f.frame[:], off-frameHeader)
	if read < frameSize {
		return max(0, read-frameHeader), err
	}
	if !checkFrame(f.frame[:], before) || !f.c.ledger.acceptsFrame(f.frame[:]) {
		return 0, vfs.SystemError(fmt.Errorf("%w: frame %d of the write-ahead log does not match its checksum", ErrPage, n+1), sqlite3.IOERR_DATA)
	}
	return copy(p, f.frame[frameHeader:]), nil
}

// WriteAt implements vfs.File.
func (f *logFile) WriteAt(p []byte, off int64) (n int, err error) {
	if err := f.changing(p, off); err != nil {
		return 0, err
	}
	f.follow(p, off)
	defer func() {
		if err != nil {
			f.last = mark{}
		}
	}()
	n, err = f.sideLog.WriteAt(p, off)
	// Others read the log's header and its commits, whether or not those are synced.
	if err == nil && (off == 0 || f.last.frames > 0) {
		err = f.flush()
	}
	return n, writeError(err)
}

// changing makes the file's notes ready for a write to the log.
func (f *logFile) changing(p []byte, off int64) error {
	if err := f.c.changeable(); err != nil {
		return err
	}
	if err := f.c.reconciled(); err != nil {
		return writeError(err)
	}
	if off == 0 {
		f.c.logged.Store(0) // SQLite begins a log only when all of the last one is in the file
	}
	if !f.placed {
		f.c.ownIndex.look(f.c.memoryPath())
		if err := f.c.Placed(); err != nil {
			return writeError(err)
		}
		if err := f.c.Upgrade(); err != nil {
			return writeError(err)
		}
		f.placed = true
	}
	if off == 0 && len(p) >= logHeader {
		return writeError(f.c.beginLog(p))
	}
	return nil
}

// follow keeps loose up to date. A page without its header is loose until that is written, and so is all that follows.
// After it has overwritten a page, SQLite writes the headers once more.
func (f *logFile) follow(p []byte, off int64) {
	page, isPage := framePage(off)
	header, isHeader := framePage(off + frameHeader)
	switch {
	case off == 0:
		f.loose, f.header = math.MaxInt64, -1 // the log starts over
		f.last = mark{}
	case isHeader:
		f.header = header
		f.commit(p, header)
		if f.loose != math.MaxInt64 && header <= f.loose {
			f.loose = header + 1
		}
	case isPage && f.header != page && len(p) == PageSize:
		f.loose = min(f.loose, page)
	}
}

// commit remembers a frame's header if it ends a commit.
func (f *logFile) commit(p []byte, frame int64) {
	if len(p) >= frameHeader && binary.BigEndian.Uint32(p[4:]) != 0 {
		f.last = mark{frames: uint64(frame) + 1, sum: markSum([8]byte(p[frameChecksum:]), f.c.keys)}
		f.c.logged.Store(f.last.frames)
	}
}

// Truncate implements vfs.File. SQLite empties a log whose pages are all in the
// file.
func (f *logFile) Truncate(size int64) error {
	if err := f.c.changeable(); err != nil {
		return err
	}
	if size == 0 {
		if err := f.c.endLog(); err != nil {
			return writeError(err)
		}
	}
	return writeError(f.sideLog.Truncate(size))
}

// Sync implements vfs.File. The first one makes the log's name durable too.
func (f *logFile) Sync(flags vfs.SyncFlag) error {
	if f.c.changeable() != nil {
		return nil // nothing was written
	}
	f.placed = false
	if err := f.flush(); err != nil {
		return writeError(err)
	}
	err := f.hook.run(Op{Kind: OpSync, WAL: true}, func() error { return f.sideLog.Sync(flags) })
	if err == nil && f.last.frames > 0 {
		f.c.reachLog(f.last)
	}
	f.last = mark{}
	return syncError(err)
}

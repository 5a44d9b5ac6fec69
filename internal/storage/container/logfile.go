package container

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/vfs"

	"github.com/stardustdb/stardust/internal/storage/seal"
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
		if err := f.c.CheckAtPath(); err != nil {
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

// The write-ahead log is SQLite's; see "WAL-mode File Format" of its manual. A
// header of 32 bytes is followed by frames, each a header and a page. A frame's
// checksum continues that of the frame before it.
const (
	logHeader   = 32
	frameHeader = 24
	frameSize   = frameHeader + PageSize

	logChecksum   = 24 // within the log's header
	frameChecksum = 16 // within a frame's header
	frameCovered  = 8  // bytes of a frame's header that its checksum covers
)

// framePage returns the number, from 0, of the frame whose page begins at off.
func framePage(off int64) (int64, bool) {
	n := off - logHeader - frameHeader
	return n / frameSize, n >= 0 && n%frameSize == 0
}

// checksumBefore returns the offset of the checksum that frame n's checksum continues.
func checksumBefore(n int64) int64 {
	if n == 0 {
		return logChecksum
	}
	return logHeader + (n-1)*frameSize + frameChecksum
}

// checkFrame compares a frame with its checksum. The log is written by WebAssembly
// code, which is little endian on every host.
func checkFrame(frame []byte, before [8]byte) bool {
	s1, s2 := binary.BigEndian.Uint32(before[:]), binary.BigEndian.Uint32(before[4:])
	s1, s2 = logSum(frame[:frameCovered], s1, s2)
	s1, s2 = logSum(frame[frameHeader:], s1, s2)
	return binary.BigEndian.Uint32(frame[frameChecksum:]) == s1 &&
		binary.BigEndian.Uint32(frame[frameChecksum+4:]) == s2
}

func logSum(p []byte, s1, s2 uint32) (uint32, uint32) {
	for len(p) >= 8 {
		s1 += binary.LittleEndian.Uint32(p) + s2
		s2 += binary.LittleEndian.Uint32(p[4:]) + s1
		p = p[8:]
	}
	return s1, s2
}

// scannedLog is the result of scanning an entire write-ahead log.
type scannedLog struct {
	exists bool
	size   int64
	header bool    // its header is intact
	salts  [8]byte // of the header
	// commits is the number of frames up to the last commit with no damage before it;
	// sum is the checksum of the last of them.
	commits uint64
	sum     [8]byte
	// beforeLast is the number of frames up to the commit before that one.
	beforeLast uint64
	// sums are the checksums at the requested frame counts.
	sums map[uint64][8]byte
	// broken means that a frame before an acknowledged commit is corrupt, which no
	// crash can cause.
	broken bool
	bad    uint64 // that frame, from 1
}

// A log's header and what SQLite writes there.
const (
	logMagic = 0x377f0682 // plus one if the checksums are big endian
	logSalts = 16
)

// looksLikeLog reports whether these are the first bytes of a log of SQLite's
// or of an encrypted file, of a log that was never written, or no bytes at all.
func looksLikeLog(p []byte) bool {
	if len(p) < 4 {
		return len(p) == 0
	}
	if strings.HasPrefix(logKind, string(p)) {
		return true
	}
	first := binary.BigEndian.Uint32(p)
	return first == 0 || first&^1 == logMagic
}

// wholeHeader checks the header's own checksum, which seeds the frames' checksums.
func wholeHeader(p []byte) bool {
	if len(p) < logHeader || binary.BigEndian.Uint32(p) != logMagic || binary.BigEndian.Uint32(p[8:]) != PageSize {
		return false
	}
	s1, s2 := logSum(p[:logChecksum], 0, 0)
	return binary.BigEndian.Uint32(p[logChecksum:]) == s1 && binary.BigEndian.Uint32(p[logChecksum+4:]) == s2
}

// scanLog looks at all frames of a log. Salts are those of the log that is
// expected, in case the header is lost; asked are numbers of frames after which
// the checksum matters.
func scanLog(r io.ReaderAt, size int64, salts [8]byte, asked ...uint64) (*scannedLog, error) {
	s := &scannedLog{exists: true, size: size, salts: salts, sums: make(map[uint64][8]byte)}
	head := make([]byte, logHeader)
	if n, err := r.ReadAt(head, 0); n < logHeader && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if s.header = wholeHeader(head); s.header {
		s.salts = [8]byte(head[logSalts:])
	}
	walk := logWalk{scan: s, before: [8]byte(head[logChecksum:]), whole: s.header}
	const batch = 256
	buf := make([]byte, batch*frameSize)
	for n := uint64(0); ; {
		got, err := r.ReadAt(buf, logHeader+int64(n)*frameSize)
		if got < len(buf) && !errors.Is(err, io.EOF) {
			return nil, err
		}
		for p := buf[:got]; len(p) >= frameSize; p = p[frameSize:] {
			n++
			walk.frame(n, p[:frameSize])
			for _, a := range asked {
				if a == n && walk.whole {
					s.sums[n] = walk.before
				}
			}
		}
		if got < len(buf) {
			return s, nil
		}
	}
}

// logWalk goes from frame to frame.
type logWalk struct {
	scan     *scannedLog
	before   [8]byte // the stored checksum that seeds the next frame's
	whole    bool    // all frames so far are intact
	firstBad uint64
	// committed says that the previous frame is itself intact, comes after the first
	// bad one, and ends a commit.
	committed bool
}

// frame checks frame n. A commit is synced before the next begins. So an intact frame
// that chains from an intact commit proves that everything before that commit was once
// on the disk; the remains of a failed or torn commit do not chain from the preceding
// frame.
func (w *logWalk) frame(n uint64, p []byte) {
	s := w.scan
	good := [8]byte(p[8:]) == s.salts && binary.BigEndian.Uint32(p) != 0 && checkFrame(p, w.before)
	commit := binary.BigEndian.Uint32(p[4:]) != 0
	w.before = [8]byte(p[frameChecksum:])
	switch {
	case w.whole && good:
		if commit {
			s.beforeLast, s.commits, s.sum = s.commits, n, w.before
		}
		return
	case w.whole:
		w.whole, w.firstBad = false, n
		if n == 1 && !s.header {
			w.firstBad = 0
		}
		w.committed = false
		return
	case w.firstBad == 0 && !s.header && n == 1: // the header is lost: nothing chains from it
		w.committed = false
		return
	}
	if good && w.committed && !s.broken {
		s.broken, s.bad = true, w.firstBad
	}
	w.committed = good && commit
}

// The log of an encrypted file begins with logKind, and stores SQLite's log in
// separately encrypted units: the log's header, then each frame's header and page, as
// SQLite writes them. A unit is bound to its number.
const (
	logKind = "\x89Stardust WAL\r\n\x1a"

	sealedLogHeader = int64(len(logKind)) + logHeader + seal.Overhead
	sealedHeader    = frameHeader + seal.Overhead
	sealedFrame     = frameSize + 2*seal.Overhead
)

// logUnit is a range of a log that is encrypted as a whole.
type logUnit struct {
	number int64
	off    int64 // in the log as SQLite sees it
	size   int64
	at     int64 // in the file
}

// unitAt returns the unit that holds an offset of the log as SQLite sees it.
func unitAt(off int64) logUnit {
	if off < logHeader {
		return logUnit{0, 0, logHeader, int64(len(logKind))}
	}
	frame := (off - logHeader) / frameSize
	u := logUnit{1 + 2*frame, logHeader + frame*frameSize, frameHeader, sealedLogHeader + frame*sealedFrame}
	if off >= u.off+frameHeader {
		return logUnit{u.number + 1, u.off + frameHeader, PageSize, u.at + sealedHeader}
	}
	return u
}

// plainLogSize returns how much of a log SQLite sees, given the file's size. A partial
// unit does not count.
func plainLogSize(size int64) int64 {
	if size < sealedLogHeader {
		return 0
	}
	frames, rest := (size-sealedLogHeader)/sealedFrame, (size-sealedLogHeader)%sealedFrame
	n := logHeader + frames*frameSize
	if rest >= sealedHeader {
		n += frameHeader
	}
	return n
}

// sealedLogSize is the reverse of plainLogSize.
func sealedLogSize(size int64) int64 {
	if size == 0 {
		return 0
	}
	last := unitAt(size - 1)
	return last.at + last.size + seal.Overhead
}

// logReader reads the log of an encrypted file as if it were a plain one. A unit that
// fails to decrypt reads as zeros, which match none of SQLite's checksums: as after a
// crash, that is the log's end, and an error where a page must be. It may be used
// concurrently.
type logReader struct {
	file io.ReaderAt
	keys *seal.Keys
}

// ReadAt implements io.ReaderAt.
func (r *logReader) ReadAt(p []byte, off int64) (n int, err error) {
	var buffer [sealedFrame]byte
	for n < len(p) {
		u := unitAt(off + int64(n))
		// A frame's header and page are read at once when both are wanted.
		raw := buffer[:u.size+seal.Overhead]
		if u.size == frameHeader && int64(len(p)-n) > u.off+u.size-off-int64(n) {
			raw = buffer[:]
		}
		got, err := r.file.ReadAt(raw, u.at)
		if got < len(raw) && !errors.Is(err, io.EOF) {
			return n, err
		}
		for rest := raw[:got]; len(rest) > 0 && n < len(p); {
			sealed := u.size + seal.Overhead
			if int64(len(rest)) < sealed {
				return n, io.EOF
			}
			n += copy(p[n:], r.open(u, rest[:sealed])[off+int64(n)-u.off:])
			rest = rest[sealed:]
			u = unitAt(u.off + u.size)
		}
		if got < len(raw) && n < len(p) {
			return n, io.EOF
		}
	}
	return n, nil
}

// open decrypts a unit in place and returns its content.
func (r *logReader) open(u logUnit, sealed []byte) []byte {
	message := sealed[seal.SaltSize:]
	plain, err := r.keys.Log.At(sealed[:seal.SaltSize]).Open(message[:0], message, 0, u.context())
	if err != nil {
		clear(message)
		return message[:u.size]
	}
	return plain
}

func (u logUnit) context() []byte {
	return binary.LittleEndian.AppendUint64(nil, uint64(u.number))
}

// seal returns the encrypted bytes stored for a unit.
func (u logUnit) seal(keys *seal.Keys, plain []byte) []byte {
	s := keys.Log.New()
	p := make([]byte, 0, int64(len(logKind))+u.size+seal.Overhead)
	return s.Seal(append(p, s.Salt()...), plain, 0, u.context())
}

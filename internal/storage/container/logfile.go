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

// walFile implements vfs.File for SQLite's write-ahead log (WAL). Each connection has its own walFile, and uses it
// from one goroutine at a time.
//
// SQLite verifies the WAL's checksums during recovery, and never again. A page that is damaged later would be read
// as is, and a checkpoint would give it a valid checksum in the main database. So walFile verifies each page when
// it is read.
type walFile struct {
	*bufferedWAL
	c    *Container
	hook Hook

	// firstFrameWithoutChecksum is the first frame whose checksum is not valid yet, or math.MaxInt64 if there is none.
	// When SQLite overwrites a page that the current transaction has already written, it recomputes the checksums
	// from that frame on only at the commit. Only this connection reads such frames.
	firstFrameWithoutChecksum int64
	lastHeaderFrame           int64 // the frame whose header was written last, or -1

	unsyncedCommit walPosition // end of the last commit that was written but not synced; its salts are not set
	wasSeenAtPath  bool        // the database file was seen at its path since the last sync
	frame          [frameSize]byte
}

func newWALFile(c *Container) *walFile {
	c.shmWatcher.addConnections(1)
	if !c.readOnly {
		c.shmWatcher.check(c.shmPath())
	}
	f := &walFile{bufferedWAL: &bufferedWAL{c: c}, c: c, hook: c.hook, firstFrameWithoutChecksum: math.MaxInt64, lastHeaderFrame: -1}
	if c.base != nil && !c.readOnly {
		_, _ = f.open(!c.changesAllowed.Load()) // while it has a name; its first use reports a failure
	}
	return f
}

// Close implements vfs.File.
func (f *walFile) Close() error {
	f.c.shmWatcher.addConnections(-1)
	return f.bufferedWAL.Close()
}

// ReadAt implements vfs.File.
func (f *walFile) ReadAt(p []byte, off int64) (int, error) {
	n, ok := frameOfPageOffset(off)
	if !ok || len(p) != PageSize || n >= f.firstFrameWithoutChecksum {
		read, err := f.bufferedWAL.ReadAt(p, off)
		if off == 0 && isEOF(err) && f.c.readOnly && f.c.aux.skipsCheckpointedWAL {
			clear(p) // a new writer has emptied the checkpointed WAL since SQLite asked for its size
			return len(p), nil
		}
		if read == len(p) {
			f.interceptRecoveryRead(p, off)
		}
		return read, err
	}
	var before [8]byte
	read, err := f.bufferedWAL.ReadAt(before[:], previousChecksumOffset(n))
	if read < len(before) {
		return 0, err
	}
	read, err = f.bufferedWAL.ReadAt(f.frame[:], off-frameHeaderSize)
	if read < frameSize {
		return max(0, read-frameHeaderSize), err
	}
	if !checkFrame(f.frame[:], before) || !f.c.lostWriteDetector.verifyFrame(f.frame[:]) {
		return 0, vfs.SystemError(fmt.Errorf("%w: frame %d of the write-ahead log does not match its checksum", ErrDamagedPage, n+1), sqlite3.IOERR_DATA)
	}
	if binary.BigEndian.Uint32(f.frame[:]) == 1 { // the frame has the first page
		if err := f.c.confirmExtents(); err != nil {
			return 0, vfs.SystemError(err, sqlite3.IOERR_READ)
		}
	}
	return copy(p, f.frame[frameHeaderSize:]), nil
}

// WriteAt implements vfs.File.
func (f *walFile) WriteAt(p []byte, off int64) (n int, err error) {
	if err := f.prepareWrite(p, off); err != nil {
		return 0, err
	}
	if err := f.makeRoomForCommit(p, off); err != nil {
		return 0, writeError(err)
	}
	f.trackWrite(p, off)
	defer func() {
		if err != nil {
			f.unsyncedCommit = walPosition{}
		}
	}()
	n, err = f.bufferedWAL.WriteAt(p, off)
	// Flush the WAL header and each commit immediately: other connections read them even if they are not synced.
	if err == nil && (off == 0 || f.unsyncedCommit.frames > 0) {
		err = f.flush()
	}
	return n, writeError(err)
}

// prepareWrite runs before each write to the WAL. It checks that writing is allowed and that the file is still at
// its path, erases a failed commit, and records a new WAL in the control records.
func (f *walFile) prepareWrite(p []byte, off int64) error {
	if err := f.c.checkSQLiteMayWrite(); err != nil {
		return err
	}
	if err := f.c.finishPendingErase(); err != nil {
		return writeError(err)
	}
	if off == 0 {
		f.c.lastCommitFrames.Store(0) // SQLite restarts the WAL only after the previous one is fully checkpointed
	}
	if !f.wasSeenAtPath {
		f.c.shmWatcher.check(f.c.shmPath())
		if err := f.c.CheckStillAtPath(); err != nil {
			return writeError(err)
		}
		f.wasSeenAtPath = true
	}
	if off == 0 && len(p) >= walHeaderSize {
		return writeError(f.c.beginWAL(p))
	}
	return nil
}

// makeRoomForCommit grows the file before p is written, if p is the header of a commit's last frame. Such a header
// has the size of the database after the commit.
func (f *walFile) makeRoomForCommit(p []byte, off int64) error {
	_, isHeader := frameOfPageOffset(off + frameHeaderSize)
	if !isHeader || len(p) < frameHeaderSize {
		return nil
	}
	size := int64(binary.BigEndian.Uint32(p[4:])) * PageSize
	if size == 0 || f.c.hasRoomForPages(size) {
		return nil
	}
	// The WAL takes all its space first. If it found none afterwards, the file would have grown for nothing.
	if err := f.extendTo(off + frameSize); err != nil {
		return err
	}
	return f.c.reservePages(size)
}

// extendTo writes what is buffered, and then zeros until the WAL has size bytes.
func (f *walFile) extendTo(size int64) error {
	if err := f.flush(); err != nil {
		return err
	}
	has, err := f.Size()
	if err != nil || has >= size {
		return err
	}
	if _, err := f.bufferedWAL.WriteAt(make([]byte, size-has), has); err != nil {
		return err
	}
	return f.flush()
}

// trackWrite updates firstFrameWithoutChecksum and unsyncedCommit for a write to the WAL. A page that is written
// without its frame header has no valid checksum until that header is written, and neither do the frames after it.
// After overwriting a page, SQLite writes those headers again.
func (f *walFile) trackWrite(p []byte, off int64) {
	page, isPage := frameOfPageOffset(off)
	header, isHeader := frameOfPageOffset(off + frameHeaderSize)
	switch {
	case off == 0:
		f.firstFrameWithoutChecksum, f.lastHeaderFrame = math.MaxInt64, -1 // the WAL restarts
		f.unsyncedCommit = walPosition{}
	case isHeader:
		f.lastHeaderFrame = header
		f.trackCommit(p, header)
		if f.firstFrameWithoutChecksum != math.MaxInt64 && header <= f.firstFrameWithoutChecksum {
			f.firstFrameWithoutChecksum = header + 1
		}
	case isPage && f.lastHeaderFrame != page && len(p) == PageSize:
		f.firstFrameWithoutChecksum = min(f.firstFrameWithoutChecksum, page)
	}
}

// trackCommit records the WAL position after frame if p, the frame's header, marks the end of a commit.
func (f *walFile) trackCommit(p []byte, frame int64) {
	if len(p) >= frameHeaderSize && binary.BigEndian.Uint32(p[4:]) != 0 {
		f.unsyncedCommit = walPosition{frames: uint64(frame) + 1, checksum: storedFrameChecksum([8]byte(p[frameChecksumOff:]), f.c.keys)}
		f.c.lastCommitFrames.Store(f.unsyncedCommit.frames)
	}
}

// Truncate implements vfs.File. SQLite truncates the WAL to zero only when all of its pages are checkpointed, so
// that ends the WAL.
func (f *walFile) Truncate(size int64) error {
	if err := f.c.checkSQLiteMayWrite(); err != nil {
		return err
	}
	if size == 0 {
		if err := f.c.endWAL(); err != nil {
			return writeError(err)
		}
	}
	return writeError(f.bufferedWAL.Truncate(size))
}

// Sync implements vfs.File. After a commit is synced, it stores the commit's WAL position in the head control
// record.
func (f *walFile) Sync(flags vfs.SyncFlag) error {
	if f.c.checkSQLiteMayWrite() != nil {
		return nil // nothing was written
	}
	f.wasSeenAtPath = false
	if err := f.flush(); err != nil {
		return writeError(err)
	}
	err := f.hook.run(Op{Kind: OpSync, WAL: true}, func() error { return f.bufferedWAL.Sync(flags) })
	if err == nil && f.unsyncedCommit.frames > 0 {
		f.c.recordDurableCommit(f.unsyncedCommit)
	}
	f.unsyncedCommit = walPosition{}
	return syncError(err)
}

// The layout of SQLite's write-ahead log; see "WAL-mode File Format" in SQLite's manual. A header of 32 bytes is
// followed by frames, each a frame header and a page. A frame's checksum is seeded with the checksum of the
// previous frame.
const (
	walHeaderSize   = 32
	frameHeaderSize = 24
	frameSize       = frameHeaderSize + PageSize

	walChecksumOff        = 24 // offset within the WAL header
	frameChecksumOff      = 16 // offset within a frame header
	frameChecksummedBytes = 8  // leading bytes of a frame header that the frame's checksum covers
)

// frameOfPageOffset returns the number, from 0, of the frame whose page begins at the WAL offset off. It reports
// false if no page begins there.
func frameOfPageOffset(off int64) (int64, bool) {
	n := off - walHeaderSize - frameHeaderSize
	return n / frameSize, n >= 0 && n%frameSize == 0
}

// previousChecksumOffset returns the WAL offset of the checksum that seeds frame n's checksum: the previous frame's
// checksum, or the WAL header's for frame 0.
func previousChecksumOffset(n int64) int64 {
	if n == 0 {
		return walChecksumOff
	}
	return walHeaderSize + (n-1)*frameSize + frameChecksumOff
}

// checkFrame reports whether a frame matches its checksum, given the previous frame's checksum. The checksum always
// uses little-endian words, because SQLite runs as WebAssembly, which is little endian on every host.
func checkFrame(frame []byte, before [8]byte) bool {
	s1, s2 := binary.BigEndian.Uint32(before[:]), binary.BigEndian.Uint32(before[4:])
	s1, s2 = walChecksum(frame[:frameChecksummedBytes], s1, s2)
	s1, s2 = walChecksum(frame[frameHeaderSize:], s1, s2)
	return binary.BigEndian.Uint32(frame[frameChecksumOff:]) == s1 &&
		binary.BigEndian.Uint32(frame[frameChecksumOff+4:]) == s2
}

// walChecksum continues SQLite's WAL checksum (s1, s2) over p.
func walChecksum(p []byte, s1, s2 uint32) (uint32, uint32) {
	for len(p) >= 8 {
		s1 += binary.LittleEndian.Uint32(p) + s2
		s2 += binary.LittleEndian.Uint32(p[4:]) + s1
		p = p[8:]
	}
	return s1, s2
}

// walScan is the result of scanning an entire write-ahead log.
type walScan struct {
	exists         bool
	size           int64
	hasValidHeader bool    // the WAL header is intact
	salts          [8]byte // from the WAL header, or the expected salts if the header is not intact
	// committedFrames is the number of frames up to the last commit that has no damage before it. checksum is the
	// checksum of the last of those frames.
	committedFrames uint64
	checksum        [8]byte
	// framesBeforeLastCommit is the number of frames up to the end of the second-to-last commit.
	framesBeforeLastCommit uint64
	// checksumsAt maps each frame count that the caller asked for to the checksum of that frame.
	checksumsAt map[uint64][8]byte
	// isCorrupt means that a frame before an acknowledged commit is damaged, which no crash can cause.
	isCorrupt    bool
	corruptFrame uint64 // the damaged frame, counting from 1; valid if isCorrupt
}

// The magic number in a WAL header, and the offset of the header's salts.
const (
	walMagic    = 0x377f0682 // plus one if the checksums are big endian
	walSaltsOff = 16
)

// looksLikeWAL reports whether p could be the start of a WAL: SQLite's magic number, the magic of an encrypted WAL,
// zeros, or an empty file.
func looksLikeWAL(p []byte) bool {
	if len(p) < 4 {
		return len(p) == 0
	}
	if strings.HasPrefix(sealedWALMagic, string(p)) {
		return true
	}
	first := binary.BigEndian.Uint32(p)
	return first == 0 || first&^1 == walMagic
}

// isValidWALHeader reports whether p is a WAL header with the right magic number, page size and checksum.
func isValidWALHeader(p []byte) bool {
	if len(p) < walHeaderSize || binary.BigEndian.Uint32(p) != walMagic || binary.BigEndian.Uint32(p[8:]) != PageSize {
		return false
	}
	s1, s2 := walChecksum(p[:walChecksumOff], 0, 0)
	return binary.BigEndian.Uint32(p[walChecksumOff:]) == s1 && binary.BigEndian.Uint32(p[walChecksumOff+4:]) == s2
}

// scanWAL verifies all frames of a WAL. salts are the expected WAL's salts, which are used if the header is not
// intact. asked lists the frame counts whose checksums the result must include.
func scanWAL(r io.ReaderAt, size int64, salts [8]byte, asked ...uint64) (*walScan, error) {
	s := &walScan{exists: true, size: size, salts: salts, checksumsAt: make(map[uint64][8]byte)}
	head := make([]byte, walHeaderSize)
	if n, err := r.ReadAt(head, 0); n < walHeaderSize && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if s.hasValidHeader = isValidWALHeader(head); s.hasValidHeader {
		s.salts = [8]byte(head[walSaltsOff:])
	}
	walk := frameScanner{scan: s, previousChecksum: [8]byte(head[walChecksumOff:]), allIntact: s.hasValidHeader}
	const batch = 256
	buf := make([]byte, batch*frameSize)
	for n := uint64(0); ; {
		got, err := r.ReadAt(buf, walHeaderSize+int64(n)*frameSize)
		if got < len(buf) && !errors.Is(err, io.EOF) {
			return nil, err
		}
		for p := buf[:got]; len(p) >= frameSize; p = p[frameSize:] {
			n++
			walk.scanFrame(n, p[:frameSize])
			for _, a := range asked {
				if a == n && walk.allIntact {
					s.checksumsAt[n] = walk.previousChecksum
				}
			}
		}
		if got < len(buf) {
			return s, nil
		}
	}
}

// frameScanner is the state of scanWAL between frames.
type frameScanner struct {
	scan             *walScan
	previousChecksum [8]byte // the stored checksum that seeds the next frame's checksum
	allIntact        bool    // all frames so far are intact
	firstBadFrame    uint64
	// afterIntactCommit is set if the previous frame follows the first bad frame, is itself intact, and ends a
	// commit.
	afterIntactCommit bool
}

// scanFrame verifies frame n, counting from 1, and distinguishes corruption from the remains of a crash. Each
// commit is synced before the next begins. So an intact frame that chains from an intact commit frame proves that
// everything before that commit was once on the disk. The remains of a failed or torn commit do not chain from the
// preceding frame.
func (w *frameScanner) scanFrame(n uint64, p []byte) {
	s := w.scan
	good := [8]byte(p[8:]) == s.salts && binary.BigEndian.Uint32(p) != 0 && checkFrame(p, w.previousChecksum)
	commit := binary.BigEndian.Uint32(p[4:]) != 0
	w.previousChecksum = [8]byte(p[frameChecksumOff:])
	switch {
	case w.allIntact && good:
		if commit {
			s.framesBeforeLastCommit, s.committedFrames, s.checksum = s.committedFrames, n, w.previousChecksum
		}
		return
	case w.allIntact:
		w.allIntact, w.firstBadFrame = false, n
		if n == 1 && !s.hasValidHeader {
			w.firstBadFrame = 0
		}
		w.afterIntactCommit = false
		return
	case w.firstBadFrame == 0 && !s.hasValidHeader && n == 1: // the WAL header is damaged, so the first frame cannot be verified
		w.afterIntactCommit = false
		return
	}
	if good && w.afterIntactCommit && !s.isCorrupt {
		s.isCorrupt, s.corruptFrame = true, w.firstBadFrame
	}
	w.afterIntactCommit = good && commit
}

// The WAL of an encrypted database begins with sealedWALMagic. SQLite's WAL follows in separately encrypted units,
// which match SQLite's writes: the WAL header, and then each frame's header and page. Each unit is authenticated
// together with its number.
const (
	sealedWALMagic = "\x89Stardust WAL\r\n\x1a"

	sealedWALHeaderSize   = int64(len(sealedWALMagic)) + walHeaderSize + seal.Overhead
	sealedFrameHeaderSize = frameHeaderSize + seal.Overhead
	sealedFrameSize       = frameSize + 2*seal.Overhead
)

// walCipherBlock is a range of the WAL that is encrypted as a whole: the WAL header, a frame header or a page.
type walCipherBlock struct {
	number   int64
	plainOff int64 // offset in the WAL as SQLite sees it
	size     int64
	fileOff  int64 // offset in the encrypted WAL file
}

// walCipherBlockAt returns the unit that contains the offset off of the WAL as SQLite sees it.
func walCipherBlockAt(off int64) walCipherBlock {
	if off < walHeaderSize {
		return walCipherBlock{0, 0, walHeaderSize, int64(len(sealedWALMagic))}
	}
	frame := (off - walHeaderSize) / frameSize
	u := walCipherBlock{1 + 2*frame, walHeaderSize + frame*frameSize, frameHeaderSize, sealedWALHeaderSize + frame*sealedFrameSize}
	if off >= u.plainOff+frameHeaderSize {
		return walCipherBlock{u.number + 1, u.plainOff + frameHeaderSize, PageSize, u.fileOff + sealedFrameHeaderSize}
	}
	return u
}

// plainWALSize converts the size of an encrypted WAL file to the size that SQLite sees. A partial unit does not
// count.
func plainWALSize(size int64) int64 {
	if size < sealedWALHeaderSize {
		return 0
	}
	frames, rest := (size-sealedWALHeaderSize)/sealedFrameSize, (size-sealedWALHeaderSize)%sealedFrameSize
	n := walHeaderSize + frames*frameSize
	if rest >= sealedFrameHeaderSize {
		n += frameHeaderSize
	}
	return n
}

// sealedWALSize converts the size of a WAL as SQLite sees it to the size of the encrypted file.
func sealedWALSize(size int64) int64 {
	if size == 0 {
		return 0
	}
	last := walCipherBlockAt(size - 1)
	return last.fileOff + last.size + seal.Overhead
}

// sealedWALReader decrypts the WAL of an encrypted database. A unit that fails to decrypt reads as zeros, which
// match none of SQLite's checksums. Recovery then treats that unit as the end of the WAL, as after a crash, and a
// read of a page there fails. A sealedWALReader may be used concurrently.
type sealedWALReader struct {
	file io.ReaderAt
	keys *seal.Keys
}

// ReadAt implements io.ReaderAt.
func (r *sealedWALReader) ReadAt(p []byte, off int64) (n int, err error) {
	var buffer [sealedFrameSize]byte
	for n < len(p) {
		u := walCipherBlockAt(off + int64(n))
		// A frame's header and page are read at once when both are wanted.
		raw := buffer[:u.size+seal.Overhead]
		if u.size == frameHeaderSize && int64(len(p)-n) > u.plainOff+u.size-off-int64(n) {
			raw = buffer[:]
		}
		got, err := r.file.ReadAt(raw, u.fileOff)
		if got < len(raw) && !errors.Is(err, io.EOF) {
			return n, err
		}
		for rest := raw[:got]; len(rest) > 0 && n < len(p); {
			sealed := u.size + seal.Overhead
			if int64(len(rest)) < sealed {
				return n, io.EOF
			}
			n += copy(p[n:], r.open(u, rest[:sealed])[off+int64(n)-u.plainOff:])
			rest = rest[sealed:]
			u = walCipherBlockAt(u.plainOff + u.size)
		}
		if got < len(raw) && n < len(p) {
			return n, io.EOF
		}
	}
	return n, nil
}

// open decrypts a unit in place and returns the plaintext, or zeros if authentication fails.
func (r *sealedWALReader) open(u walCipherBlock, sealed []byte) []byte {
	message := sealed[seal.SaltSize:]
	plain, err := r.keys.Log.At(sealed[:seal.SaltSize]).Open(message[:0], message, 0, u.additionalData())
	if err != nil {
		clear(message)
		return message[:u.size]
	}
	return plain
}

// additionalData returns the additional data with which the unit is authenticated: its number.
func (u walCipherBlock) additionalData() []byte {
	return binary.LittleEndian.AppendUint64(nil, uint64(u.number))
}

// seal returns the encrypted bytes stored for a unit.
func (u walCipherBlock) seal(keys *seal.Keys, plain []byte) []byte {
	s := keys.Log.New()
	p := make([]byte, 0, int64(len(sealedWALMagic))+u.size+seal.Overhead)
	return s.Seal(append(p, s.Salt()...), plain, 0, u.additionalData())
}

package container

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/vfs"

	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
)

// auxState is what Open found out about the database's auxiliary files: the write-ahead log (WAL) and the
// shared-memory file.
type auxState struct {
	names                auxNaming
	walStatus            walStatus
	hidesWAL             bool   // SQLite must not see the existing WAL
	skipsCheckpointedWAL bool   // the WAL is fully checkpointed, so a reader treats it as empty; see interceptRecoveryRead
	hasNoWAL             bool   // according to the control records, the file has no WAL
	hadUnclosedWriter    bool   // the control record names a writer, so that writer did not close the file
	acceptedLossErr      error  // describes the missing commits, if the caller accepted the older state
	savedSHM             []byte // the shared-memory file's content at open; nil if there was no such file
	hasSavedSHM          bool   // savedSHM is valid

	// acknowledgedFrames and checkpointedFrames are the numbers of frames of the file's own WAL that the head and
	// the trailer control record store, respectively.
	acknowledgedFrames, checkpointedFrames uint64
	framesBeforeLastCommit                 uint64      // number of WAL frames that precede the last commit
	isLastCommitFromRecovery               bool        // the result of IsLastCommitFromRecovery
	discardedCommit                        walPosition // end of the commit that SQLite's recovery must not see; zero if there is none
}

func (c *Container) walPath() string { return c.path + c.aux.names.walSuffix() }
func (c *Container) shmPath() string { return c.path + c.aux.names.shmSuffix() }

// AuxiliaryPaths returns the paths of the open file's auxiliary files: the WAL, the shared-memory file, and the lock file
// if one is held.
func (c *Container) AuxiliaryPaths() []string {
	paths := []string{c.walPath(), c.shmPath()}
	if c.disk.lockFile.isHeld() {
		paths = append(paths, c.disk.lockFile.path())
	}
	return paths
}

// openAuxFile opens an auxiliary file, like system.OpenFile. A newly created file gets the database's owner and
// group, and mode regardless of the umask, because anyone who may write the database must be able to take the file
// over. An existing file keeps its owner and mode, since it may be a link to anything.
func (c *Container) openAuxFile(path string, flag int, mode os.FileMode) (*os.File, error) {
	if flag&os.O_CREATE == 0 {
		return system.OpenFile(path, flag, mode)
	}
	f, err := system.OpenFile(path, flag|os.O_EXCL, mode)
	if err != nil {
		return system.OpenFile(path, flag, mode)
	}
	if err := newfile.Accompany(f, c.disk.file); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	_ = f.Chmod(mode) // some file systems have no modes
	return f, nil
}

// chooseAuxNames picks names for the WAL and the shared-memory file that no unrelated file has. If the control
// record n has a WAL, the names stored in n are kept.
func (c *Container) chooseAuxNames(n *controlRecord, kind controlKind) error {
	if kind == controlIntact && n.wal.exists() {
		c.aux.names = n.auxNames
		return nil
	}
	for names := range auxNamingCount {
		free, err := nameIsFree(c.path+names.walSuffix(), looksLikeWAL)
		if err == nil && free {
			free, err = nameIsFree(c.path+names.shmSuffix(), looksLikeSHM)
		}
		if err != nil {
			return err
		}
		if free {
			c.aux.names = names
			return nil
		}
	}
	return fmt.Errorf("%w: %s, or %s, and %s, or %s, are unrelated files; move them away", ErrAuxNamesTaken,
		c.path+defaultAuxNames.walSuffix(), c.path+defaultAuxNames.shmSuffix(), c.path+alternateAuxNames.walSuffix(), c.path+alternateAuxNames.shmSuffix())
}

// nameIsFree reports whether path is unused, or names a file that SQLite could have left. ours decides that from
// the file's first 16 bytes.
func nameIsFree(path string, ours func([]byte) bool) (bool, error) {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	if !system.IsRegular(info) {
		return false, nil
	}
	f, err := system.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil // removed meanwhile
	}
	if errors.Is(err, fs.ErrPermission) {
		return true, nil // a process that may read the file will decide
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	p := make([]byte, 16)
	n, err := io.ReadFull(f, p)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return false, err
	}
	return ours(p[:n]), nil
}

// looksLikeSHM reports whether p could be the start of SQLite's shared-memory file: the WAL index version in
// little-endian byte order, zeros, or an empty file.
func looksLikeSHM(p []byte) bool {
	if len(p) < 4 {
		return len(p) == 0
	}
	return [4]byte(p) == [4]byte{} || [4]byte(p) == [4]byte{0x18, 0xe2, 0x2d, 0x00}
}

// examineWAL reads the control records and the WAL, classifies the WAL, and initializes c.aux and c.control. It
// returns an error if commits are missing, unless accept is set. No writer may be active meanwhile.
func (c *Container) examineWAL(accept bool) error {
	e := walEvidence{}
	var err error
	if e.head, e.headKind, err = c.readControlRecord(headControlOff); err != nil {
		return err
	}
	at := c.superblock.trailerControlOffset()
	if e.hasNoTrailer = at == 0; !e.hasNoTrailer {
		if e.trailer, e.trailerKind, err = c.readControlRecord(at); err != nil {
			return err
		}
	}
	known, kind := e.head, e.headKind
	if kind != controlIntact {
		known, kind = e.trailer, e.trailerKind
	}
	if err := c.chooseAuxNames(&known, kind); err != nil {
		return err
	}
	if e.wal, err = c.scanWALFile(&e); err != nil {
		return err
	}
	c.aux.walStatus, err = e.classify()
	if err != nil && !accept {
		return err
	}
	if c.aux.acceptedLossErr = err; err != nil && c.aux.walStatus == walForeign && !e.wal.hasValidHeader {
		c.aux.walStatus = walAbsent
	}
	c.aux.hidesWAL = c.aux.walStatus != walOurs
	c.aux.skipsCheckpointedWAL = c.aux.walStatus == walCheckpointed && e.headKind == controlIntact && e.head.isCheckpointedWAL(e.wal.salts)
	c.aux.hasNoWAL = err == nil && c.aux.walStatus == walAbsent && kind == controlIntact && !known.wal.exists()
	c.aux.hadUnclosedWriter = known.holder.PID != 0
	c.control = controlRecord{isTemporary: known.isTemporary, sequence: max(e.head.sequence, e.trailer.sequence), auxNames: c.aux.names}
	if err != nil {
		known = controlRecord{} // if the missing WAL reappears, it must not be mistaken for a fully checkpointed one
	}
	if c.aux.walStatus == walOurs {
		c.control.wal = walPosition{e.wal.salts, e.wal.committedFrames, e.wal.checksum}
		c.aux.acknowledgedFrames, c.aux.checkpointedFrames = e.recordedFrames(&e.head), e.recordedFrames(&e.trailer)
		c.aux.framesBeforeLastCommit, c.aux.isLastCommitFromRecovery = e.wal.framesBeforeLastCommit, err == nil && e.isFromRecovery(c.control.wal)
		if c.aux.isLastCommitFromRecovery && c.discardsLastCommit {
			c.aux.discardedCommit = c.control.wal
		}
	}
	if known.wal.exists() && c.aux.walStatus == walCheckpointed {
		known.wal = walPosition{} // the recorded WAL never began: nothing was written to it
	}
	for _, m := range []walPosition{known.wal, known.checkpointedWAL} {
		if m.exists() && m.salts != c.control.wal.salts {
			c.control.checkpointedWAL = m
			break
		}
	}
	return nil
}

// scanWALFile opens and scans the file's WAL. If there is no WAL, it returns an empty result.
func (c *Container) scanWALFile(e *walEvidence) (*walScan, error) {
	f, err := system.Open(c.walPath())
	if errors.Is(err, fs.ErrNotExist) {
		return &walScan{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the log: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	salts := e.head.wal.salts
	if !e.head.wal.exists() {
		salts = e.trailer.wal.salts
	}
	other, err := c.detectWALWithOtherKey(f)
	if other != nil || err != nil {
		return other, err
	}
	read, size := io.ReaderAt(f), info.Size()
	if c.keys != nil {
		read, size = &sealedWALReader{f, c.keys}, plainWALSize(size)
	}
	s, err := scanWAL(read, size, salts,
		e.head.wal.frames, e.head.checkpointedWAL.frames, e.trailer.wal.frames, e.trailer.checkpointedWAL.frames)
	if err != nil {
		return nil, err
	}
	s.checksum = storedFrameChecksum(s.checksum, c.keys)
	for n, sum := range s.checksumsAt {
		s.checksumsAt[n] = storedFrameChecksum(sum, c.keys)
	}
	return s, nil
}

// detectWALWithOtherKey detects a WAL that cannot belong to the database because it is encrypted with another key, or
// because only one of the two files is encrypted. It returns a scan result that classifies as foreign. For any
// other WAL it returns nil.
func (c *Container) detectWALWithOtherKey(f *os.File) (*walScan, error) {
	p := make([]byte, sealedWALHeaderSize)
	n, err := f.ReadAt(p, 0)
	if err != nil && !isEOF(err) {
		return nil, fmt.Errorf("read the log: %w", err)
	}
	encrypted := string(p[:len(sealedWALMagic)]) == sealedWALMagic
	switch {
	case !encrypted && (c.keys == nil || !isValidWALHeader(p[:n])), encrypted && n < len(p):
		return nil, nil
	case encrypted && c.keys != nil:
		header := make([]byte, walHeaderSize)
		if _, err := (&sealedWALReader{f, c.keys}).ReadAt(header, 0); err != nil || isValidWALHeader(header) {
			return nil, err
		}
	}
	// Use arbitrary bytes as the salts. They match no control record of this file.
	return &walScan{exists: true, size: int64(n), hasValidHeader: true, salts: [8]byte(p[len(sealedWALMagic):])}, nil
}

func (c *Container) readControlRecord(off int64) (controlRecord, controlKind, error) {
	p := make([]byte, controlSize)
	if n, err := c.disk.readAt(p, off); n < len(p) && !isEOF(err) {
		return controlRecord{}, controlDamaged, err
	}
	n, kind := decodeControlRecord(p)
	if kind == controlIntact && !isAuthenticControlRecord(p, c.keys) {
		return controlRecord{}, controlDamaged, nil
	}
	return n, kind, nil
}

// saveSHM keeps a copy of a leftover shared-memory file in memory, so that a refused open can leave that file
// unchanged. SQLite rebuilds the file when the first connection opens it.
func (c *Container) saveSHM() error {
	if system.Windows && c.exists(c.shmPath()) {
		return nil // a reader may have locked some of its bytes
	}
	p, err := os.ReadFile(c.shmPath())
	if errors.Is(err, fs.ErrNotExist) {
		p, err = nil, nil
	}
	c.aux.savedSHM, c.aux.hasSavedSHM = p, err == nil
	if errors.Is(err, fs.ErrPermission) {
		err = nil
	}
	return err
}

// restoreSHM resets the shared-memory file to the state that saveSHM saw, unless somebody else has the database
// open.
func (c *Container) restoreSHM() error {
	if !c.aux.hasSavedSHM || c.CheckStillAtPath() != nil || c.checkNoNewLockFile() != nil || c.locks.Set(fileOpenLockByte, true) != nil {
		return nil // nothing was saved, or somebody else may be using the file
	}
	if c.aux.savedSHM == nil {
		err := system.Remove(c.shmPath())
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		return err
	}
	f, err := c.openAuxFile(c.shmPath(), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, c.mode) // SQLite may have removed it
	if err != nil {
		return err
	}
	_, err = f.Write(c.aux.savedSHM)
	return errors.Join(err, f.Close())
}

// setAsideUnusableWAL deals with a WAL that a new writer cannot simply continue. It renames a foreign WAL, keeps a
// copy of the file's own WAL if that is damaged, and empties a WAL that has no needed commits.
func (c *Container) setAsideUnusableWAL() error {
	_, err := os.Lstat(c.walPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	switch {
	case err != nil:
		return err
	case c.aux.walStatus == walForeign:
		to := c.walPath() + ".foreign-" + randomHex()
		c.logger.Warn("setting aside write-ahead log that does not belong to this database", "path", c.path, "log", to)
		return c.removeWAL(func(path string) error { return newfile.Name(path, to) })
	case c.aux.walStatus == walOurs && c.aux.acceptedLossErr != nil:
		to := c.walPath() + ".damaged-" + randomHex()
		c.logger.Warn("write-ahead log is damaged; setting aside a copy", "path", c.path, "log", to)
		return copyToNewFile(c.walPath(), to)
	case c.aux.walStatus == walCheckpointed, c.aux.walStatus == walAbsent:
		f, err := c.openWAL(os.O_RDWR)
		if err != nil {
			return err
		}
		return errors.Join(c.truncateWAL(f, 0), f.Close())
	}
	return nil
}

// setAsideSuffixPattern matches the suffix, after the database's name, of files that were set aside: a WAL that
// setAsideUnusableWAL kept, or a database file that a replay, a repair or a restore replaced.
var setAsideSuffixPattern = regexp.MustCompile(`^((-stardust)?-wal\.(foreign|damaged)-\w+|\.diverged(-\d+)?|\.damaged|\.early-\w+)$`)

// SetAsidePaths returns the paths of the older database files and WALs that were set aside in the file's directory. It
// ignores errors from listing the directory.
func (c *Container) SetAsidePaths() (paths []string) {
	entries, _ := os.ReadDir(filepath.Dir(c.path))
	for _, entry := range entries {
		suffix, ours := strings.CutPrefix(entry.Name(), filepath.Base(c.path))
		if ours && setAsideSuffixPattern.MatchString(suffix) {
			paths = append(paths, c.path+suffix)
		}
	}
	return paths
}

// copyToNewFile copies the file from to the path to, which must not exist. The copy gets the same permissions, and
// is synced.
func copyToNewFile(from, to string) (err error) {
	in, err := system.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	out, err := system.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, info.Mode().Perm())
	if err != nil {
		return err
	}
	err = newfile.Accompany(out, in)
	if err == nil {
		_, err = io.Copy(out, in)
	}
	return errors.Join(err, out.Sync(), out.Close())
}

// auxNaming selects the file name suffixes of the WAL and the shared-memory file.
type auxNaming byte

// The auxiliary files have the database's name plus a suffix. The alternate suffixes are used when an unrelated
// file has one of the default names.
const (
	defaultAuxNames auxNaming = iota
	alternateAuxNames
	auxNamingCount
)

func (n auxNaming) walSuffix() string { return [...]string{"-wal", "-stardust-wal"}[n] }
func (n auxNaming) shmSuffix() string { return [...]string{"-shm", "-stardust-shm"}[n] }

// journalSuffix is the suffix of SQLite's rollback journal. Our databases never have one.
const journalSuffix = "-journal"

// socketSuffix ends every [Container.SocketPath].
const socketSuffix = "-guests.socket"

// AuxiliarySuffixes returns every suffix that the name of a database's auxiliary file may have.
func AuxiliarySuffixes() []string {
	return []string{defaultAuxNames.walSuffix(), defaultAuxNames.shmSuffix(), alternateAuxNames.walSuffix(), alternateAuxNames.shmSuffix(), journalSuffix, lockFileSuffix, socketSuffix}
}

func pathExists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && system.IsRegular(info)
}

// bufferedWAL is one connection's handle on the WAL file. It coalesces writes, and encrypts them if the database is
// encrypted. A WAL that SQLite must not see appears empty. A missing WAL is created at the first write.
type bufferedWAL struct {
	c             *Container
	file          *os.File
	isNameDurable bool // the file's directory entry has been synced

	// pending buffers adjacent writes, starting at the file offset pendingOffset. SQLite writes each frame's header and
	// page separately, so this saves system calls.
	pending       []byte
	pendingOffset int64
	// lastWrite buffers the most recent write, at the file offset lastWriteOffset. It is kept apart from pending
	// because SQLite may write a page before the frame header that precedes the page.
	lastWrite       []byte
	lastWriteOffset int64
}

// maxPendingBytes is the size at which buffered WAL writes are written to the file.
const maxPendingBytes = 256 << 10

// open returns the WAL file, opening it on first use. It returns nil if the WAL is hidden from SQLite, or is
// missing and create is false.
func (l *bufferedWAL) open(create bool) (*os.File, error) {
	if l.file != nil || l.c.isWALHidden() {
		return l.file, nil
	}
	flag := os.O_RDWR
	if l.c.readOnly {
		flag = os.O_RDONLY
	}
	if create {
		flag |= os.O_CREATE
	}
	f, err := l.c.openWAL(flag)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	l.file = f
	return f, nil
}

// ReadAt implements vfs.File.
func (l *bufferedWAL) ReadAt(p []byte, off int64) (int, error) {
	if err := l.flush(); err != nil {
		return 0, writeError(err)
	}
	f, err := l.open(false)
	if err != nil {
		return 0, vfs.SystemError(err, sqlite3.IOERR_READ)
	}
	if f == nil {
		return 0, io.EOF
	}
	return l.c.plaintextWAL(f).ReadAt(p, off)
}

// WriteAt implements vfs.File.
func (l *bufferedWAL) WriteAt(p []byte, off int64) (int, error) {
	f, err := l.open(true)
	if err != nil {
		return 0, err
	}
	if f == nil {
		return 0, ErrReadOnly
	}
	if l.c.keys != nil {
		return l.writeEncrypted(f, p, off)
	}
	return l.write(p, off)
}

// write buffers p for the file offset off. The bytes reach the file at the next flush, or earlier.
func (l *bufferedWAL) write(p []byte, off int64) (int, error) {
	precedes := len(l.lastWrite) > 0 && off+int64(len(p)) == l.lastWriteOffset
	if precedes {
		l.lastWrite, l.lastWriteOffset = slices.Insert(l.lastWrite, 0, p...), off
		return len(p), nil
	}
	if err := l.queueLastWrite(); err != nil {
		return 0, err
	}
	l.lastWrite, l.lastWriteOffset = append(l.lastWrite, p...), off
	return len(p), nil
}

// queueLastWrite moves lastWrite to the pending buffer. It first writes the pending bytes to the file if they are not
// adjacent to lastWrite, or if the buffer is full.
func (l *bufferedWAL) queueLastWrite() error {
	p := l.lastWrite
	l.lastWrite = l.lastWrite[:0]
	if l.lastWriteOffset != l.pendingOffset+int64(len(l.pending)) || len(l.pending) >= maxPendingBytes {
		if err := l.writePending(); err != nil {
			return err
		}
		l.pendingOffset = l.lastWriteOffset
	}
	l.pending = append(l.pending, p...)
	return nil
}

// flush writes all buffered bytes to the file. If that fails, the bytes are dropped, since SQLite then abandons its
// transaction.
func (l *bufferedWAL) flush() error {
	if err := l.queueLastWrite(); err != nil {
		return err
	}
	return l.writePending()
}

func (l *bufferedWAL) writePending() error {
	if len(l.pending) == 0 {
		return nil
	}
	p := l.pending
	l.pending = l.pending[:0]
	return l.c.writeWAL(l.file, p, l.pendingOffset)
}

// writeEncrypted encrypts p and writes it to the WAL of an encrypted database. SQLite writes whole units (see
// walCipherBlock), except at the end of some syncs; a partial unit is read, merged and encrypted again.
func (l *bufferedWAL) writeEncrypted(f *os.File, p []byte, off int64) (n int, err error) {
	for n < len(p) {
		u := walCipherBlockAt(off + int64(n))
		begin := off + int64(n) - u.plainOff
		plain := p[n:min(int64(len(p)), int64(n)+u.size-begin)]
		m := len(plain)
		if int64(m) < u.size {
			if err := l.flush(); err != nil {
				return n, err
			}
			whole := make([]byte, u.size)
			if _, err := (&sealedWALReader{f, l.c.keys}).ReadAt(whole, u.plainOff); err != nil && !isEOF(err) {
				return n, err
			}
			copy(whole[begin:], plain)
			plain = whole
		}
		sealed, at := u.seal(l.c.keys, plain), u.fileOff
		if u.number == 0 {
			sealed, at = append([]byte(sealedWALMagic), sealed...), 0
		}
		if _, err := l.write(sealed, at); err != nil {
			return n, err
		}
		n += m
	}
	return n, nil
}

// Truncate implements vfs.File.
func (l *bufferedWAL) Truncate(size int64) error {
	// Anything buffered belongs to a rolled-back transaction, since commits are flushed immediately.
	l.pending, l.lastWrite = l.pending[:0], l.lastWrite[:0]
	f, err := l.open(false)
	if f == nil || err != nil {
		return err
	}
	if l.c.keys != nil {
		size = sealedWALSize(size)
	}
	return l.c.truncateWAL(f, size)
}

// Sync implements vfs.File. The first call also syncs the directory, so that the WAL's name is durable.
func (l *bufferedWAL) Sync(vfs.SyncFlag) error {
	f, err := l.open(false)
	if f == nil || err != nil {
		return err
	}
	if err := syncFile(f); err != nil || l.isNameDurable || l.c.CheckStillAtPath() != nil {
		return err
	}
	if err = syncDir(l.c.dir(), nil); l.c.base != nil && errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	l.isNameDurable = err == nil
	return err
}

// Size implements vfs.File.
func (l *bufferedWAL) Size() (int64, error) {
	f, err := l.open(false)
	if f == nil || err != nil {
		return 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	if l.c.keys != nil {
		return plainWALSize(info.Size()), nil
	}
	return info.Size(), nil
}

// Close implements vfs.File.
func (l *bufferedWAL) Close() error {
	if l.file == nil {
		return nil
	}
	return l.file.Close()
}

// Lock implements vfs.File. SQLite locks the main database only.
func (l *bufferedWAL) Lock(vfs.LockLevel) error { return nil }

// Unlock implements vfs.File.
func (l *bufferedWAL) Unlock(vfs.LockLevel) error { return nil }

// CheckReservedLock implements vfs.File.
func (l *bufferedWAL) CheckReservedLock() (bool, error) { return false, nil }

// SectorSize implements vfs.File.
func (l *bufferedWAL) SectorSize() int { return PageSize }

// DeviceCharacteristics implements vfs.File.
func (l *bufferedWAL) DeviceCharacteristics() vfs.DeviceCharacteristic {
	return vfs.IOCAP_POWERSAFE_OVERWRITE
}

// plaintextWAL returns a reader of the WAL as SQLite sees it, which decrypts the WAL if necessary.
func (c *Container) plaintextWAL(log *os.File) io.ReaderAt {
	if c.keys != nil {
		return &sealedWALReader{log, c.keys}
	}
	return log
}

// walFileSize returns the size in bytes of a WAL file with the given number of frames.
func (c *Container) walFileSize(frames uint64) int64 {
	size := walHeaderSize + int64(frames)*frameSize
	if c.keys != nil {
		return sealedWALSize(size)
	}
	return size
}

func (c *Container) writeWAL(log *os.File, p []byte, at int64) error {
	return c.hook.run(Op{Kind: OpWrite, WAL: true, Offset: at, Data: [][]byte{p}}, func() error {
		_, err := log.WriteAt(p, at)
		return err
	})
}

func (c *Container) truncateWAL(log *os.File, size int64) error {
	return c.hook.run(Op{Kind: OpTruncate, WAL: true, Offset: size}, func() error { return log.Truncate(size) })
}

func (c *Container) syncWAL(log *os.File) error {
	return c.hook.run(Op{Kind: OpSync, WAL: true}, func() error { return syncFile(log) })
}

// shmWatcher detects that the shared-memory file, which has the WAL index, was removed or replaced while
// connections use it. The next process would create a new index, miss this process's later commits, and overwrite
// them.
type shmWatcher struct {
	mu          sync.Mutex
	connections int         // open connections; SQLite removes the file when the last one closes
	file        fs.FileInfo // identity of the shared-memory file; nil until check has seen it
	missingFile fs.FileInfo // equals file if the last check found the file gone, and is nil otherwise
}

// addConnections adjusts the number of open connections by change, which is 1 or -1.
func (x *shmWatcher) addConnections(change int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.connections += change
	if x.connections == 0 {
		x.file = nil
	}
}

// check records whether path still names the file that the first check saw there.
func (x *shmWatcher) check(path string) {
	if system.Windows {
		return // on Windows a mapped file cannot be removed, and os.SameFile may fail to recognize it
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.file == nil {
		x.file, _ = os.Lstat(path) // SQLite may not have created the file yet
		return
	}
	x.missingFile = nil
	if isNoLongerAt(x.file, path) {
		x.missingFile = x.file
	}
}

// isStillMissing reports whether the last check found the shared-memory file gone, and the file has not been put
// back at path.
func (x *shmWatcher) isStillMissing(path string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.missingFile != nil && isNoLongerAt(x.missingFile, path)
}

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

// side is what is known of the files beside the database's own: the log and its
// shared memory.
type side struct {
	names    logNames
	fate     logFate
	hidden   bool   // SQLite must not see the existing log
	skipped  bool   // the log is spent, and a reader's recovery takes it for empty: see beforeRecovery
	closed   bool   // according to its notes, the file has no log
	named    bool   // its notes name a writer, which did not close it
	accepted error  // what is missing, if the caller accepted the older state
	memory   []byte // the shared memory as it was, nil when there was none
	recalled bool   // memory is known

	// How many frames of the file's own log its first and its second note record.
	acknowledged, checkpointed uint64
	beforeLast                 uint64 // how many precede its last commit
	inherited                  bool   // see LastCommitInherited
	void                       mark   // the commit that SQLite's recovery must not see, if any
}

func (c *Container) logPath() string    { return c.path + c.side.names.log() }
func (c *Container) memoryPath() string { return c.path + c.side.names.memory() }

// Beside returns the paths of the open file's side files.
func (c *Container) Beside() []string {
	paths := []string{c.logPath(), c.memoryPath()}
	if c.disk.claim.isHeld() {
		paths = append(paths, c.disk.claim.path())
	}
	return paths
}

// openSide is system.OpenFile for a side file. One that it makes gets the database's owner and group,
// and the mode whatever the umask is: whoever may write the database must be able to take it over.
// One that is there keeps its own, since it may be a link to anything.
func (c *Container) openSide(path string, flag int, mode os.FileMode) (*os.File, error) {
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

// chooseNames picks names for the log and shared memory that no unrelated file has.
// Names already in use are kept.
func (c *Container) chooseNames(n *note, kind noteKind) error {
	if kind == noteWhole && n.log.exists() {
		c.side.names = n.names
		return nil
	}
	for names := range endOfNames {
		free, err := nameIsFree(c.path+names.log(), looksLikeLog)
		if err == nil && free {
			free, err = nameIsFree(c.path+names.memory(), looksLikeMemory)
		}
		if err != nil {
			return err
		}
		if free {
			c.side.names = names
			return nil
		}
	}
	return fmt.Errorf("%w: %s, or %s, and %s, or %s, are unrelated files; move them away", ErrOccupied,
		c.path+usualNames.log(), c.path+usualNames.memory(), c.path+otherNames.log(), c.path+otherNames.memory())
}

// nameIsFree reports whether path is unused or holds only a file that SQLite could have
// left.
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
		return true, nil // left to a process that may read it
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

// looksLikeMemory reports whether these are the first bytes of SQLite's shared memory:
// its version, in little-endian byte order, or nothing yet.
func looksLikeMemory(p []byte) bool {
	if len(p) < 4 {
		return len(p) == 0
	}
	return [4]byte(p) == [4]byte{} || [4]byte(p) == [4]byte{0x18, 0xe2, 0x2d, 0x00}
}

// examine finds out what the log beside the file is. Nobody writes meanwhile.
func (c *Container) examine(accept bool) error {
	e := evidence{}
	var err error
	if e.head, e.headKind, err = c.readNote(holderOff); err != nil {
		return err
	}
	at := c.super.noteOffset()
	if e.oneNote = at == 0; !e.oneNote {
		if e.trailer, e.trailerKind, err = c.readNote(at); err != nil {
			return err
		}
	}
	known, kind := e.head, e.headKind
	if kind != noteWhole {
		known, kind = e.trailer, e.trailerKind
	}
	if err := c.chooseNames(&known, kind); err != nil {
		return err
	}
	if e.log, err = c.scan(&e); err != nil {
		return err
	}
	c.side.fate, err = e.judge()
	if err != nil && !accept {
		return err
	}
	if c.side.accepted = err; err != nil && c.side.fate == logForeign && !e.log.header {
		c.side.fate = logAbsent
	}
	c.side.hidden = c.side.fate != logOurs
	c.side.skipped = c.side.fate == logSpent && e.headKind == noteWhole && e.head.hasSpent(e.log.salts)
	c.side.closed = err == nil && c.side.fate == logAbsent && kind == noteWhole && !known.log.exists()
	c.side.named = known.holder.PID != 0
	c.log0 = note{draft: known.draft, sequence: max(e.head.sequence, e.trailer.sequence), names: c.side.names}
	if err != nil {
		known = note{} // if its log comes back, it must not pass for one that is spent
	}
	if c.side.fate == logOurs {
		c.log0.log = mark{e.log.salts, e.log.commits, e.log.sum}
		c.side.acknowledged, c.side.checkpointed = e.reached(&e.head), e.reached(&e.trailer)
		c.side.beforeLast, c.side.inherited = e.log.beforeLast, err == nil && e.inherited(c.log0.log)
		if c.side.inherited && c.voidsLast {
			c.side.void = c.log0.log
		}
	}
	if known.log.exists() && c.side.fate == logSpent {
		known.log = mark{} // it never began: nothing was ever written to it
	}
	for _, m := range []mark{known.log, known.spent} {
		if m.exists() && m.salts != c.log0.log.salts {
			c.log0.spent = m
			break
		}
	}
	return nil
}

// scan reads the log, if there is one.
func (c *Container) scan(e *evidence) (*scannedLog, error) {
	f, err := system.Open(c.logPath())
	if errors.Is(err, fs.ErrNotExist) {
		return &scannedLog{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the log: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	salts := e.head.log.salts
	if !e.head.log.exists() {
		salts = e.trailer.log.salts
	}
	other, err := c.othersLog(f)
	if other != nil || err != nil {
		return other, err
	}
	read, size := io.ReaderAt(f), info.Size()
	if c.keys != nil {
		read, size = &logReader{f, c.keys}, plainLogSize(size)
	}
	s, err := scanLog(read, size, salts,
		e.head.log.frames, e.head.spent.frames, e.trailer.log.frames, e.trailer.spent.frames)
	if err != nil {
		return nil, err
	}
	s.sum = markSum(s.sum, c.keys)
	for n, sum := range s.sums {
		s.sums[n] = markSum(sum, c.keys)
	}
	return s, nil
}

// othersLog recognizes a log that cannot be the file's own, since it is
// encrypted with another key, or only one of the two is encrypted. It returns
// nil for any other.
func (c *Container) othersLog(f *os.File) (*scannedLog, error) {
	p := make([]byte, sealedLogHeader)
	n, err := f.ReadAt(p, 0)
	if err != nil && !isEOF(err) {
		return nil, fmt.Errorf("read the log: %w", err)
	}
	encrypted := string(p[:len(logKind)]) == logKind
	switch {
	case !encrypted && (c.keys == nil || !wholeHeader(p[:n])), encrypted && n < len(p):
		return nil, nil
	case encrypted && c.keys != nil:
		header := make([]byte, logHeader)
		if _, err := (&logReader{f, c.keys}).ReadAt(header, 0); err != nil || wholeHeader(header) {
			return nil, err
		}
	}
	// These salts are in no note of this file.
	return &scannedLog{exists: true, size: int64(n), header: true, salts: [8]byte(p[len(logKind):])}, nil
}

func (c *Container) readNote(off int64) (note, noteKind, error) {
	p := make([]byte, noteSize)
	if n, err := c.disk.readAt(p, off); n < len(p) && !isEOF(err) {
		return note{}, noteDamaged, err
	}
	n, kind := decodeNote(p)
	if kind == noteWhole && !checkNote(p, c.keys) {
		return note{}, noteDamaged, nil
	}
	return n, kind, nil
}

// recall saves the leftover shared memory, so that a refused open leaves it as it was.
// Whoever opens it first rebuilds it.
func (c *Container) recall() error {
	if system.Windows && c.lies(c.memoryPath()) {
		return nil // a reader may have locked some of its bytes
	}
	p, err := os.ReadFile(c.memoryPath())
	if errors.Is(err, fs.ErrNotExist) {
		p, err = nil, nil
	}
	c.side.memory, c.side.recalled = p, err == nil
	if errors.Is(err, fs.ErrPermission) {
		err = nil
	}
	return err
}

// restore undoes what SQLite did to the shared memory.
func (c *Container) restore() error {
	if !c.side.recalled || c.CheckAtPath() != nil || c.checkClaimedSince() != nil || c.locks.Set(presentByte, true) != nil {
		return nil // somebody uses it
	}
	if c.side.memory == nil {
		err := system.Remove(c.memoryPath())
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		return err
	}
	f, err := c.openSide(c.memoryPath(), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, c.mode) // SQLite may have removed it
	if err != nil {
		return err
	}
	_, err = f.Write(c.side.memory)
	return errors.Join(err, f.Close())
}

// setAside renames a foreign log to mark it as such, and keeps a copy of the file's own
// log if that is damaged.
func (c *Container) setAside() error {
	_, err := os.Lstat(c.logPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	switch {
	case err != nil:
		return err
	case c.side.fate == logForeign:
		to := c.logPath() + ".foreign-" + randomHex()
		c.log.Warn("setting aside write-ahead log that does not belong to this database", "path", c.path, "log", to)
		return c.removeLog(func(path string) error { return newfile.Name(path, to) })
	case c.side.fate == logOurs && c.side.accepted != nil:
		to := c.logPath() + ".damaged-" + randomHex()
		c.log.Warn("write-ahead log is damaged; setting aside a copy", "path", c.path, "log", to)
		return copyNew(c.logPath(), to)
	case c.side.fate == logSpent, c.side.fate == logAbsent:
		f, err := c.openLog(os.O_RDWR)
		if err != nil {
			return err
		}
		return errors.Join(c.truncateLog(f, 0), f.Close())
	}
	return nil
}

// asideSuffix matches what follows a database's name in that of a log that setAside keeps, and of a file that
// a replay, a repair or a restore has replaced.
var asideSuffix = regexp.MustCompile(`^((-stardust)?-wal\.(foreign|damaged)-\w+|\.diverged(-\d+)?|\.damaged|\.early-\w+)$`)

// SetAside returns the paths of the earlier files and logs that lie beside the file, as far as its directory can be listed.
func (c *Container) SetAside() (paths []string) {
	entries, _ := os.ReadDir(filepath.Dir(c.path))
	for _, entry := range entries {
		suffix, ours := strings.CutPrefix(entry.Name(), filepath.Base(c.path))
		if ours && asideSuffix.MatchString(suffix) {
			paths = append(paths, c.path+suffix)
		}
	}
	return paths
}

// copyNew copies a file to a new one with the same permissions.
func copyNew(from, to string) (err error) {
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

// logNames says what the log and the shared memory are called.
type logNames byte

// The names are the file's with these suffixes. The second kind is used when an
// unrelated file has a name of the first.
const (
	usualNames logNames = iota
	otherNames
	endOfNames
)

func (n logNames) log() string    { return [...]string{"-wal", "-stardust-wal"}[n] }
func (n logNames) memory() string { return [...]string{"-shm", "-stardust-shm"}[n] }

// journal is what SQLite calls a rollback journal, which no database here has.
const journal = "-journal"

// socketSuffix ends every [Container.SocketPath].
const socketSuffix = "-guests.socket"

// AuxiliarySuffixes returns every suffix that a database's side files may have.
func AuxiliarySuffixes() []string {
	return []string{usualNames.log(), usualNames.memory(), otherNames.log(), otherNames.memory(), journal, claimSuffix, socketSuffix}
}

func isThere(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && system.IsRegular(info)
}

// sideLog is the file of a write-ahead log, as one connection has it open. A
// log that SQLite must not see looks empty, and one that is missing is made when
// it is first written.
type sideLog struct {
	c     *Container
	file  *os.File
	named bool // its name is known to be durable

	// SQLite writes each frame in two pieces. Adjacent ones wait here, to be written together.
	pending   []byte
	pendingAt int64
	// last is the latest piece. It waits apart, since a page may come before the header that precedes it.
	last   []byte
	lastAt int64
}

// mostPending bounds those, in bytes.
const mostPending = 256 << 10

// open returns the file, or nil when there is none to see.
func (l *sideLog) open(create bool) (*os.File, error) {
	if l.file != nil || l.c.logHidden() {
		return l.file, nil
	}
	flag := os.O_RDWR
	if l.c.readOnly {
		flag = os.O_RDONLY
	}
	if create {
		flag |= os.O_CREATE
	}
	f, err := l.c.openLog(flag)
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
func (l *sideLog) ReadAt(p []byte, off int64) (int, error) {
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
	return l.c.plainLog(f).ReadAt(p, off)
}

// WriteAt implements vfs.File.
func (l *sideLog) WriteAt(p []byte, off int64) (int, error) {
	f, err := l.open(true)
	if err != nil {
		return 0, err
	}
	if f == nil {
		return 0, ErrReadOnly
	}
	if l.c.keys != nil {
		return l.writeSealed(f, p, off)
	}
	return l.write(p, off)
}

// write writes bytes of the file, at the latest with the next flush.
func (l *sideLog) write(p []byte, off int64) (int, error) {
	precedes := len(l.last) > 0 && off+int64(len(p)) == l.lastAt
	if precedes {
		l.last, l.lastAt = slices.Insert(l.last, 0, p...), off
		return len(p), nil
	}
	if err := l.queueLast(); err != nil {
		return 0, err
	}
	l.last, l.lastAt = append(l.last, p...), off
	return len(p), nil
}

// queueLast adds the latest piece to the pending ones, which it writes first unless they are adjacent.
func (l *sideLog) queueLast() error {
	p := l.last
	l.last = l.last[:0]
	if l.lastAt != l.pendingAt+int64(len(l.pending)) || len(l.pending) >= mostPending {
		if err := l.writePending(); err != nil {
			return err
		}
		l.pendingAt = l.lastAt
	}
	l.pending = append(l.pending, p...)
	return nil
}

// flush writes all that waits, or drops it if that fails: SQLite then gives up its transaction.
func (l *sideLog) flush() error {
	if err := l.queueLast(); err != nil {
		return err
	}
	return l.writePending()
}

func (l *sideLog) writePending() error {
	if len(l.pending) == 0 {
		return nil
	}
	p := l.pending
	l.pending = l.pending[:0]
	return l.c.writeLog(l.file, p, l.pendingAt)
}

// writeSealed writes to the log of an encrypted file. SQLite writes whole
// units, except at the end of some syncs.
func (l *sideLog) writeSealed(f *os.File, p []byte, off int64) (n int, err error) {
	for n < len(p) {
		u := unitAt(off + int64(n))
		begin := off + int64(n) - u.off
		plain := p[n:min(int64(len(p)), int64(n)+u.size-begin)]
		m := len(plain)
		if int64(m) < u.size {
			if err := l.flush(); err != nil {
				return n, err
			}
			whole := make([]byte, u.size)
			if _, err := (&logReader{f, l.c.keys}).ReadAt(whole, u.off); err != nil && !isEOF(err) {
				return n, err
			}
			copy(whole[begin:], plain)
			plain = whole
		}
		sealed, at := u.seal(l.c.keys, plain), u.at
		if u.number == 0 {
			sealed, at = append([]byte(logKind), sealed...), 0
		}
		if _, err := l.write(sealed, at); err != nil {
			return n, err
		}
		n += m
	}
	return n, nil
}

// Truncate implements vfs.File.
func (l *sideLog) Truncate(size int64) error {
	l.pending, l.last = l.pending[:0], l.last[:0] // of a transaction that was rolled back, if anything: a commit is written at once
	f, err := l.open(false)
	if f == nil || err != nil {
		return err
	}
	if l.c.keys != nil {
		size = sealedLogSize(size)
	}
	return l.c.truncateLog(f, size)
}

// Sync implements vfs.File. The first one makes the log's name durable too.
func (l *sideLog) Sync(vfs.SyncFlag) error {
	f, err := l.open(false)
	if f == nil || err != nil {
		return err
	}
	if err := syncFile(f); err != nil || l.named || l.c.CheckAtPath() != nil {
		return err
	}
	err = syncDir(l.c.dir(), nil)
	l.named = err == nil
	return err
}

// Size implements vfs.File.
func (l *sideLog) Size() (int64, error) {
	f, err := l.open(false)
	if f == nil || err != nil {
		return 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	if l.c.keys != nil {
		return plainLogSize(info.Size()), nil
	}
	return info.Size(), nil
}

// Close implements vfs.File.
func (l *sideLog) Close() error {
	if l.file == nil {
		return nil
	}
	return l.file.Close()
}

// Lock implements vfs.File. SQLite locks the main database only.
func (l *sideLog) Lock(vfs.LockLevel) error { return nil }

// Unlock implements vfs.File.
func (l *sideLog) Unlock(vfs.LockLevel) error { return nil }

// CheckReservedLock implements vfs.File.
func (l *sideLog) CheckReservedLock() (bool, error) { return false, nil }

// SectorSize implements vfs.File.
func (l *sideLog) SectorSize() int { return PageSize }

// DeviceCharacteristics implements vfs.File.
func (l *sideLog) DeviceCharacteristics() vfs.DeviceCharacteristic {
	return vfs.IOCAP_POWERSAFE_OVERWRITE
}

// plainLog returns the log as SQLite sees it.
func (c *Container) plainLog(log *os.File) io.ReaderAt {
	if c.keys != nil {
		return &logReader{log, c.keys}
	}
	return log
}

// logSize returns the size in bytes of a log file with so many frames.
func (c *Container) logSize(frames uint64) int64 {
	size := logHeader + int64(frames)*frameSize
	if c.keys != nil {
		return sealedLogSize(size)
	}
	return size
}

func (c *Container) writeLog(log *os.File, p []byte, at int64) error {
	return c.hook.run(Op{Kind: OpWrite, WAL: true, Offset: at, Data: [][]byte{p}}, func() error {
		_, err := log.WriteAt(p, at)
		return err
	})
}

func (c *Container) truncateLog(log *os.File, size int64) error {
	return c.hook.run(Op{Kind: OpTruncate, WAL: true, Offset: size}, func() error { return log.Truncate(size) })
}

func (c *Container) syncLog(log *os.File) error {
	return c.hook.run(Op{Kind: OpSync, WAL: true}, func() error { return syncFile(log) })
}

// ownIndex notices when the shared memory, which has the log's index, is removed while connections use
// it. The next process would make another, learn nothing of later commits, and write over them.
type ownIndex struct {
	mu    sync.Mutex
	users int         // connections; SQLite itself removes the file with the last
	file  fs.FileInfo // nil until it was seen
	lost  fs.FileInfo // that file, if the last look missed it
}

// use counts a connection in, or out if change is -1.
func (x *ownIndex) use(change int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.users += change
	if x.users == 0 {
		x.file = nil
	}
}

// look sets lost unless path leads to the same file as at the first look.
func (x *ownIndex) look(path string) {
	if system.Windows {
		return // a mapped file cannot be removed there, and os.SameFile may fail to recognize it
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.file == nil {
		x.file, _ = os.Lstat(path) // SQLite may not have made it yet
		return
	}
	x.lost = nil
	if isGone(x.file, path) {
		x.lost = x.file
	}
}

// stillLost reports whether the last look missed the file, and it has not been put back.
func (x *ownIndex) stillLost(path string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.lost != nil && isGone(x.lost, path)
}

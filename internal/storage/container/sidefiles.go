package container

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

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
	if !c.side.recalled || c.Placed() != nil || c.checkClaimedSince() != nil || c.locks.Set(presentByte, true) != nil {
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

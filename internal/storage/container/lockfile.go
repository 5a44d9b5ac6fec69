package container

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
)

// On a network share such as sshfs, each machine sees only its own byte locks and has its own caches. Two writers
// would overwrite each other, and even a reader would rebuild or remove a writer's auxiliary files. So only one
// machine at a time may use the database. That machine claims the database by exclusively creating a lock file next
// to it.
//
//   - The lock file belongs to a mount. The processes of that mount coordinate by byte locks, as on a local disk,
//     and each holds a shared lock on lockFileUsersByte. The first process creates the lock file and the last
//     removes it, both while holding lockFileMutexByte.
//   - The lock file is acquired before the database is opened, and removed after the database is closed, because
//     shares guarantee only close-to-open consistency.
//   - Another mount's lock file is taken over only if that mount's processes are known to be dead. No timeout
//     decides that, since a machine may be asleep. Otherwise a person must remove the lock file, or must have
//     promised through system.MachineVariable that only one machine of a given name runs at a time.
//   - On a local disk no lock file is created, but an existing one is honored, because the disk may be exported as
//     a share.
//   - Some readers proceed without the lock file; see lockFile.allowLocklessRead.

const lockFileSuffix = "-stardust-claim"

// lockFileCheckInterval is the minimum time between two checks, on the file server, of whether this mount's lock
// file was removed.
const lockFileCheckInterval = 100 * time.Millisecond

// lockFile is one Container's reference to its mount's lock file, which keeps other machines from using a database
// on a network share. A nil *lockFile means that the database needs no lock file.
type lockFile struct {
	self             lockFileOwner
	isOnNetworkShare bool
	locks            *locks
	held             bool

	// readsWithoutLock is set for a reader that proceeds without holding the lock file.
	readsWithoutLock bool
	ownerMayWrite    bool   // the lock file that this lockless reader ignores may belong to a live writer
	seenSequence     uint64 // control record sequence at the first attempt; later, when lockless reading began
	hasSeenSequence  bool   // seenSequence is set
	timedOut         bool   // the lock timeout has expired

	lastCheckTick atomic.Int64 // time of the last check, in units of lockFileCheckInterval
	wasRemoved    atomic.Bool
}

// acquireLockFile waits until this mount may use the database at path. It returns nil if the database needs no lock
// file. After o.LockTimeout, the error is a *LockedError.
func acquireLockFile(path string, o Options) (*lockFile, error) {
	k := &lockFile{isOnNetworkShare: system.IsShare(path)}
	_, statErr := os.Lstat(path + lockFileSuffix)
	if !k.isOnNetworkShare && statErr != nil || !isRegular(path) {
		return nil, nil
	}
	site, err := system.SiteOf(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	k.self = lockFileOwner{Site: site, Holder: thisProcess(), Path: path, Writes: !o.ReadOnly}
	k.self.Holder.Host = cmp.Or(system.MachineName(), k.self.Holder.Host)
	_ = retryWhileLocked(o.LockTimeout, nil, func() error {
		err = k.tryAcquire(o.ReadOnly)
		if errors.Is(err, ErrLocked) {
			return errLockTaken
		}
		return nil
	})
	if o.ReadOnly && errors.Is(err, ErrLocked) {
		k.timedOut = true
		err = k.tryAcquire(true)
	}
	if err != nil {
		return nil, err
	}
	return k, nil
}

func (k *lockFile) path() string { return k.self.Path + lockFileSuffix }

// tryAcquire makes one attempt to acquire the lock file. If that fails, a reader may proceed without it.
func (k *lockFile) tryAcquire(readOnly bool) (err error) {
	k.locks, err = lockMountMutex(k.self.Path)
	if err != nil {
		return err
	}
	err = k.joinOrCreate()
	k.held = err == nil
	if err != nil && readOnly {
		err = k.allowLocklessRead(err)
	}
	if err == nil && k.held {
		err = k.locks.Set(lockFileUsersByte, false)
	}
	if system.IsReadOnly(err) {
		err = fmt.Errorf("%w: open it read-only: %w", ErrReadOnly, err)
	}
	if err != nil {
		_ = k.locks.Close() // nothing was written through this descriptor
		return err
	}
	k.locks.Release(lockFileMutexByte)
	return nil
}

// lockMountMutex opens a lock descriptor for the database at path, and takes lockFileMutexByte. Until that byte is
// released, no other process of this mount changes the lock file.
func lockMountMutex(path string) (*locks, error) {
	l, err := openLocks(path)
	if err != nil {
		return nil, err
	}
	err = l.acquire(lockFileMutexByte, true, time.Minute, nil)
	if errors.Is(err, syscall.EBADF) { // the database is read-only, which allows only a shared lock
		err = l.acquire(lockFileMutexByte, false, time.Minute, nil)
	}
	if err != nil {
		return nil, errors.Join(wrapUnsupported(err), l.Close())
	}
	return l, nil
}

// joinOrCreate joins this mount's existing lock file, creates a lock file, or takes over one whose owner is dead.
func (k *lockFile) joinOrCreate() error {
	other, err := awaitLockFileOwner(k.path())
	if err == nil && other.Mount == k.self.Mount && k.locks.checkUnlocked(lockFileUsersByte, 1) != nil {
		return nil
	}
	switch {
	case err == nil:
		err = k.takeOver(other)
	case errors.Is(err, fs.ErrNotExist):
		err = k.create()
	}
	if err != nil {
		return err
	}
	for _, suffix := range append(AuxiliarySuffixes(), "") {
		system.Refresh(k.self.Path + suffix)
	}
	if err := k.checkWriterWithoutLockFile(); err != nil { // such a writer may have started meanwhile
		return errors.Join(err, removeIfExists(k.path()))
	}
	return nil
}

func (k *lockFile) create() error {
	if err := k.checkWriterWithoutLockFile(); err != nil {
		return err
	}
	err := k.write()
	// SFTP has no error code for an existing file, so sshfs returns EPERM.
	if errors.Is(err, fs.ErrExist) || errors.Is(err, syscall.EPERM) {
		return &LockedError{Path: k.self.Path, LockFile: k.path()}
	}
	return err
}

// takeOver replaces an existing lock file with this mount's, if the processes of its owner, other, are known to be
// dead. Otherwise it returns a *LockedError.
func (k *lockFile) takeOver(other lockFileOwner) error {
	refusal := &LockedError{Path: k.self.Path, Holder: other.Holder, LockFile: k.path()}
	switch {
	case other == lockFileOwner{}: // the creator died before it wrote anything
	case other.Mount == k.self.Mount: // this mount's own lock file, and joinOrCreate saw no live user
	case other.Machine == k.self.Machine && other.Boot != k.self.Boot: // this machine has restarted
	case other.Paths != k.self.Paths:
		if !k.hasSameMachineNameAs(other) {
			return refusal
		}
		defer time.Sleep(2 * lockFileCheckInterval) //nolint:forbidigo // should it live after all, it notices meanwhile
	// A second mount on this machine, whose byte locks show whether it is in use.
	case other.Path != k.self.Path && isRegular(other.Path):
		theirs, err := openLocks(other.Path)
		if err != nil {
			return refusal
		}
		defer theirs.Close()
		if theirs.Set(lockFileMutexByte, true) != nil || theirs.checkUnlocked(lockFileUsersByte, 1) != nil {
			return refusal
		}
		now, err := readLockFileOwner(k.path())
		if err != nil || now != other {
			return refusal
		}
	}
	if err := removeIfExists(k.path()); err != nil {
		return err
	}
	return k.create()
}

// hasSameMachineNameAs reports whether this machine was configured with the same name as the machine that created the
// lock file, and sees no byte lock of that machine's processes.
func (k *lockFile) hasSameMachineNameAs(other lockFileOwner) bool {
	name := system.MachineName()
	return name != "" && other.Name == k.self.Name && k.locks.checkUnlocked(lockFileUsersByte, 1) == nil
}

// write creates the lock file, which must not exist, and writes this process's identity to it.
func (k *lockFile) write() error {
	main := k.locks.File()
	info, err := main.Stat()
	if err != nil {
		return err
	}
	own := k.self
	s, _, _, err := readSuperblock(main.ReadAt, nil)
	if err != nil || len(s.keySlots) > 0 {
		own.Holder.Host = "" // an encrypted database must not reveal the host name, as in its control record
	}
	f, err := system.OpenFile(k.path(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, info.Mode().Perm()|0o200)
	if err != nil {
		return err
	}
	err = errors.Join(own.writeTo(f), newfile.Accompany(f, main), f.Close())
	if err != nil {
		return errors.Join(err, removeIfExists(k.path()))
	}
	return nil
}

// readControlRecordUncached reads the head control record from the file server, bypassing this machine's cache. It
// returns the zero value if the record cannot be read.
func (k *lockFile) readControlRecordUncached() controlRecord {
	system.Refresh(k.self.Path)
	return peekControlRecord(k.locks.File())
}

// peekControlRecord reads f's head control record without authenticating it. It returns the zero value if the
// record cannot be read.
func peekControlRecord(f *os.File) controlRecord {
	p := make([]byte, controlSize)
	_, _ = f.ReadAt(p, headControlOff) // after a read error, decoding yields the zero value
	n, _ := decodeControlRecord(p)
	return n
}

// checkWriterWithoutLockFile returns a *LockedError if the database has a writer that uses no lock file, such as a
// process on the file server itself. That writer's shared-memory file is treated as its lock file.
func (k *lockFile) checkWriterWithoutLockFile() error {
	n := k.readControlRecordUncached()
	if !k.isOnNetworkShare || n.holder.PID == 0 || n.hasLockFile {
		return nil
	}
	memory := k.self.Path + n.auxNames.shmSuffix()
	system.Refresh(memory)
	seen, err := k.locks.isHeldExclusively(writerByte)
	dead := n.holder.Host == thisProcess().Host && !system.Runs(int(n.holder.PID))
	if err != nil || seen || dead || !pathExists(memory) {
		return err
	}
	return &LockedError{Path: k.self.Path, Holder: n.holder, LockFile: memory, writerHasNoLockFile: true}
}

func (k *lockFile) isHeld() bool { return k != nil && k.held }

// check returns ErrMoved once this mount's lock file is known to have been removed or taken over.
func (k *lockFile) check() error {
	if !k.isHeld() {
		return nil
	}
	now := time.Now().UnixNano() / int64(lockFileCheckInterval) //nolint:forbidigo // the wall clock, which runs while a machine sleeps
	if k.lastCheckTick.Load() != now {
		other, err := readLockFileOwner(k.path())
		if errors.Is(err, fs.ErrNotExist) || err == nil && other.Mount != k.self.Mount {
			k.wasRemoved.Store(true)
		}
		k.lastCheckTick.Store(now)
	}
	if k.wasRemoved.Load() {
		return fmt.Errorf("%w: this machine's lock file %s was removed; close the database and open it again", ErrMoved, k.path())
	}
	return nil
}

// release drops this Container's reference to the lock file, and removes the lock file if no other process of this
// mount uses it.
func (k *lockFile) release() error {
	if k == nil {
		return nil
	}
	if err := k.locks.Close(); err != nil || !k.held {
		return err
	}
	l, err := lockMountMutex(k.self.Path) // by now the path may name another file, or none
	if err == nil {
		defer l.Close()
		if l.checkUnlocked(lockFileUsersByte, 1) != nil {
			return nil
		}
	}
	other, err := readLockFileOwner(k.path())
	if err != nil || other.Mount != k.self.Mount {
		return nil
	}
	if err := removeIfExists(k.path()); !system.IsReadOnly(err) {
		return err
	}
	return nil // leave the removal to a process with write permission
}

// checkNoNewLockFile returns a *LockedError if another machine has created a lock file since this Container opened
// the database on a local disk.
func (c *Container) checkNoNewLockFile() error {
	if c.disk.lockFile != nil {
		return nil
	}
	other, err := readLockFileOwner(c.path + lockFileSuffix)
	if err != nil || c.locks.checkUnlocked(lockFileUsersByte, 1) != nil {
		return nil
	}
	return &LockedError{Path: c.path, Holder: other.Holder, LockFile: c.path + lockFileSuffix}
}

// lockFileOwner is the content of a lock file, which is stored as JSON.
type lockFileOwner struct {
	system.Site
	Holder Holder `json:"holder"` // the process that created the lock file, for error messages
	Path   string `json:"path"`   // the database's path as the creating process sees it
	Writes bool   `json:"writes"` // the creating process is a writer
}

// lockFileSize is the size of every lock file, in bytes. It is fixed so that a machine with a stale cached size
// still reads the whole content.
const lockFileSize = 8 << 10

// emptyLockFileTimeout is how long a lock file must stay without valid content before its creator counts as dead.
const emptyLockFileTimeout = 5 * time.Second

func (c *lockFileOwner) writeTo(w io.Writer) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	padded := bytes.Repeat([]byte{' '}, lockFileSize)
	copy(padded, text)
	_, err = w.Write(padded)
	return err
}

// readLockFileOwner reads a lock file. It returns the zero value if the file has no valid content yet.
func readLockFileOwner(path string) (c lockFileOwner, err error) {
	info, err := os.Lstat(path)
	if err != nil {
		return c, err
	}
	if !system.IsRegular(info) || info.Size() > lockFileSize {
		return c, fmt.Errorf("%w: %s is an unrelated file; move it away", ErrAuxNamesTaken, path)
	}
	f, err := system.Open(path)
	if err != nil {
		return c, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, lockFileSize))
	if err != nil || json.Unmarshal(text, &c) != nil {
		return lockFileOwner{}, err
	}
	return c, nil
}

// awaitLockFileOwner is like readLockFileOwner, but waits up to emptyLockFileTimeout for the lock file's creator to
// write the content.
func awaitLockFileOwner(path string) (c lockFileOwner, err error) {
	_ = retryWhileLocked(emptyLockFileTimeout, nil, func() error {
		c, err = readLockFileOwner(path)
		if err == nil && c == (lockFileOwner{}) {
			return errLockTaken
		}
		return nil
	})
	return c, err
}

// allowLocklessRead decides whether a reader that failed to get the lock file may proceed without it. If so, it
// sets k.readsWithoutLock and returns nil. Otherwise it returns cause, the error of the failed attempt.
//
// A lockless reader reads the database and its WAL as they are, changes no auxiliary file, and fails once it
// detects a write. So it can harm nobody, and the only reason to refuse it is that it would probably fail.
//
// A lock file gets copied along with its database, and the copied lock file then names a writer that will never
// appear. So a reader proceeds:
//
//   - immediately, if only readers hold the lock file, or if no lock file can be created on this medium;
//   - immediately, if the database is known to be a copy;
//   - after its timeout, if nothing was written meanwhile and the database is plausibly a copy: it is on a local
//     disk, or in a directory where the lock file could not be removed, such as a file system snapshot.
func (k *lockFile) allowLocklessRead(cause error) error {
	refused := errors.Is(cause, ErrLocked)
	if !refused && !system.IsReadOnly(cause) && !system.IsFull(cause) {
		return cause
	}
	n := k.readControlRecordUncached()
	if !k.hasSeenSequence {
		k.hasSeenSequence = true
		k.seenSequence = n.sequence
	}
	other, err := readLockFileOwner(k.path())
	known := err == nil && other != lockFileOwner{}
	ofReaders := known && !other.Writes && n.holder.PID == 0
	if refused && !ofReaders && (!known || !k.isForAnotherDatabase(other)) && !k.isIdleAfterTimeout(n) {
		return cause
	}
	k.readsWithoutLock = true
	k.ownerMayWrite = refused && !ofReaders
	k.seenSequence = n.sequence
	return nil
}

// isIdleAfterTimeout reports whether a reader may proceed without the lock file because the database is probably an
// idle copy. The timeout must have expired with no change to the control record n, and the database must be on a
// local disk or in a read-only directory.
func (k *lockFile) isIdleAfterTimeout(n controlRecord) bool {
	return k.timedOut && n.sequence == k.seenSequence && (!k.isOnNetworkShare || !isWritableDir(filepath.Dir(k.self.Path)))
}

// isForAnotherDatabase reports whether the lock file was created for a different database file: one with another name,
// or another file on the same disk or mount.
func (k *lockFile) isForAnotherDatabase(other lockFileOwner) bool {
	if !strings.EqualFold(other.Path[strings.LastIndexAny(other.Path, `/\`)+1:], filepath.Base(k.self.Path)) {
		return true
	}
	theirs, err := system.FileID(other.Path)
	if err != nil {
		return false
	}
	ours, err := system.FileID(k.self.Path)
	return err == nil && theirs[0] == ours[0] && theirs[1] != ours[1]
}

// isLocklessReader reports whether this Container reads without holding the lock file. k may be nil.
func (k *lockFile) isLocklessReader() bool { return k != nil && k.readsWithoutLock }

// mayHaveForeignWriter reports whether this Container reads despite a lock file that may belong to a live writer on
// another machine. k may be nil.
func (k *lockFile) mayHaveForeignWriter() bool { return k != nil && k.ownerMayWrite }

// checkNoForeignWrite returns an error if this is a lockless reader and the database has been written since the
// reader opened it.
func (k *lockFile) checkNoForeignWrite() error {
	if !k.isLocklessReader() || peekControlRecord(k.locks.File()).sequence == k.seenSequence {
		return nil
	}
	return errForeignWrite(k.self.Path)
}

func errForeignWrite(path string) error {
	return fmt.Errorf("%w: another machine wrote %s while this one read it; open it again", ErrLocked, path)
}

package container

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
)

// On a share such as sshfs, each machine sees only its own locks and has its own caches. Two writers
// would overwrite each other, and even a reader would rebuild or remove a writer's side files. So one
// machine at a time has the file. It says so with a claim: a side file that is created exclusively.
//
//   - The claim belongs to a mount, whose processes keep apart by locks as on a local disk. Each shares
//     claimedByte. The first makes the claim and the last removes it, both while holding claimingByte.
//   - It is taken before the file is opened, and removed after the file is closed. Shares promise fresh
//     bytes only from a close to an open.
//   - Another's claim is taken over only if its processes are known to be dead. No clock decides
//     that, since a machine may be asleep. Otherwise a person lifts it, by removing it, or has
//     promised by system.MachineVariable that only one machine of a name runs at a time.
//   - On a local disk no claim is made, but one that is there counts: the disk may be a share's.
//   - Some readers go on without the claim: see bystander.go.

const claimSuffix = "-stardust-claim"

// claimCheckEvery bounds how often a process asks the server whether its claim was lifted.
const claimCheckEvery = 100 * time.Millisecond

// claim is one Container's part in its mount's claim. A nil *claim stands for a file that needs none.
type claim struct {
	own     claimant
	onShare bool
	locks   *locks
	held    bool

	bystander bool
	byWriter  bool   // the claim that it stands by may be a living writer's
	sequence  uint64 // of the note that a bystander found; before that, of the first that was seen
	looked    bool   // sequence is set
	waited    bool   // the timeout is over

	checked atomic.Int64 // when, in units of claimCheckEvery
	lifted  atomic.Bool
}

// takeClaim waits until this mount may use the file at path. After the timeout, the error is a *LockedError.
func takeClaim(path string, o Options) (*claim, error) {
	k := &claim{onShare: system.IsShare(path)}
	_, unclaimed := os.Lstat(path + claimSuffix)
	if !k.onShare && unclaimed != nil || !isRegular(path) {
		return nil, nil
	}
	site, err := system.SiteOf(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	k.own = claimant{Site: site, Holder: thisProcess(), Path: path, Writes: !o.ReadOnly}
	k.own.Holder.Host = cmp.Or(system.MachineName(), k.own.Holder.Host)
	_ = retry(o.LockTimeout, nil, func() error {
		err = k.try(o.ReadOnly)
		if errors.Is(err, ErrLocked) {
			return errLockTaken
		}
		return nil
	})
	if o.ReadOnly && errors.Is(err, ErrLocked) {
		k.waited = true
		err = k.try(true)
	}
	if err != nil {
		return nil, err
	}
	return k, nil
}

func (k *claim) path() string { return k.own.Path + claimSuffix }

// try is one attempt of takeClaim.
func (k *claim) try(readOnly bool) (err error) {
	k.locks, err = lockClaim(k.own.Path)
	if err != nil {
		return err
	}
	err = k.acquire()
	k.held = err == nil
	if err != nil && readOnly {
		err = k.readWithout(err)
	}
	if err == nil && k.held {
		err = k.locks.Set(claimedByte, false)
	}
	if system.IsReadOnly(err) {
		err = fmt.Errorf("%w: open it read-only: %w", ErrReadOnly, err)
	}
	if err != nil {
		_ = k.locks.Close() // nothing was written through it
		return err
	}
	k.locks.Release(claimingByte)
	return nil
}

// lockClaim returns locks of a file with which no other process of that mount changes the claim.
func lockClaim(path string) (*locks, error) {
	l, err := openLocks(path)
	if err != nil {
		return nil, err
	}
	err = l.wait(claimingByte, true, time.Minute, nil)
	if errors.Is(err, syscall.EBADF) { // the file may only be read
		err = l.wait(claimingByte, false, time.Minute, nil)
	}
	if err != nil {
		return nil, errors.Join(unsupported(err), l.Close())
	}
	return l, nil
}

// acquire joins the claim, makes it or takes it over.
func (k *claim) acquire() error {
	other, err := awaitClaimant(k.path())
	if err == nil && other.Mount == k.own.Mount && k.locks.free(claimedByte, 1) != nil {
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
	for _, suffix := range append(AllSideSuffixes(), "") {
		system.Refresh(k.own.Path + suffix)
	}
	if err := k.checkUnclaimedWriter(); err != nil { // one may have come meanwhile
		return errors.Join(err, removeAny(k.path()))
	}
	return nil
}

func (k *claim) create() error {
	if err := k.checkUnclaimedWriter(); err != nil {
		return err
	}
	err := k.write()
	// SFTP has no error for a name that is taken: sshfs says EPERM.
	if errors.Is(err, fs.ErrExist) || errors.Is(err, syscall.EPERM) {
		return &LockedError{Path: k.own.Path, Claim: k.path()}
	}
	return err
}

// takeOver makes a claim this mount's if its processes are dead.
func (k *claim) takeOver(other claimant) error {
	refusal := &LockedError{Path: k.own.Path, Holder: other.Holder, Claim: k.path()}
	switch {
	case other == claimant{}: // its maker died before it wrote anything
	case other.Mount == k.own.Mount: // acquire saw no lock
	case other.Machine == k.own.Machine && other.Boot != k.own.Boot: // this machine has restarted
	case other.Paths != k.own.Paths:
		if !k.succeeds(other) {
			return refusal
		}
		defer time.Sleep(2 * claimCheckEvery) //nolint:forbidigo // should it live after all, it notices meanwhile
	case other.Path != k.own.Path && isRegular(other.Path): // a second mount here, whose locks tell
		theirs, err := openLocks(other.Path)
		if err != nil {
			return refusal
		}
		defer theirs.Close()
		if theirs.Set(claimingByte, true) != nil || theirs.free(claimedByte, 1) != nil {
			return refusal
		}
		now, err := readClaimant(k.path())
		if err != nil || now != other {
			return refusal
		}
	}
	if err := removeAny(k.path()); err != nil {
		return err
	}
	return k.create()
}

// succeeds reports whether this machine was given the name of the one that made a claim, and sees no sign of it.
func (k *claim) succeeds(other claimant) bool {
	name := system.MachineName()
	same := other.Name == k.own.Name || other.Name == "" && other.Holder.Host == name // release 39de5140 records no Name
	return name != "" && same && k.locks.free(claimedByte, 1) == nil
}

// write makes the claim's file, which must be new.
func (k *claim) write() error {
	main := k.locks.File()
	info, err := main.Stat()
	if err != nil {
		return err
	}
	own := k.own
	s, _, _, err := readSuperblock(main.ReadAt, nil)
	if err != nil || len(s.slots) > 0 {
		own.Holder.Host = "" // as in the note of an encrypted file
	}
	f, err := system.OpenFile(k.path(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, info.Mode().Perm()|0o200)
	if err != nil {
		return err
	}
	err = errors.Join(own.writeTo(f), newfile.Accompany(f, main), f.Close())
	if err != nil {
		return errors.Join(err, removeAny(k.path()))
	}
	return nil
}

// note returns the file's first note as the server has it, or an empty one.
func (k *claim) note() note {
	system.Refresh(k.own.Path)
	return peekNote(k.locks.File())
}

func peekNote(f *os.File) note {
	p := make([]byte, noteSize)
	_, _ = f.ReadAt(p, holderOff) // what cannot be read does not decode
	n, _ := decodeNote(p)
	return n
}

// checkUnclaimedWriter refuses a file whose writer makes no claim, as on the share's server. The
// shared memory stands for that writer's claim.
func (k *claim) checkUnclaimedWriter() error {
	n := k.note()
	if !k.onShare || n.holder.PID == 0 || n.claimed {
		return nil
	}
	memory := k.own.Path + n.names.memory()
	system.Refresh(memory)
	seen, err := k.locks.taken(writerByte)
	dead := n.holder.Host == thisProcess().Host && !system.Runs(int(n.holder.PID))
	if err != nil || seen || dead || !isThere(memory) {
		return err
	}
	return &LockedError{Path: k.own.Path, Holder: n.holder, Claim: memory, unclaimed: true}
}

func (k *claim) isHeld() bool { return k != nil && k.held }

// check returns ErrMoved once the claim is known to be lifted.
func (k *claim) check() error {
	if !k.isHeld() {
		return nil
	}
	now := time.Now().UnixNano() / int64(claimCheckEvery) //nolint:forbidigo // the wall clock, which runs while a machine sleeps
	if k.checked.Load() != now {
		other, err := readClaimant(k.path())
		if errors.Is(err, fs.ErrNotExist) || err == nil && other.Mount != k.own.Mount {
			k.lifted.Store(true)
		}
		k.checked.Store(now)
	}
	if k.lifted.Load() {
		return fmt.Errorf("%w: this machine's lock file %s was removed; close the database and open it again", ErrMoved, k.path())
	}
	return nil
}

// release ends this part in the claim, and removes the claim if it was the last.
func (k *claim) release() error {
	if k == nil {
		return nil
	}
	if err := k.locks.Close(); err != nil || !k.held {
		return err
	}
	l, err := lockClaim(k.own.Path) // another file may have the name by now, or none
	if err == nil {
		defer l.Close()
		if l.free(claimedByte, 1) != nil {
			return nil
		}
	}
	other, err := readClaimant(k.path())
	if err != nil || other.Mount != k.own.Mount {
		return nil
	}
	if err := removeAny(k.path()); !system.IsReadOnly(err) {
		return err
	}
	return nil // left to a process that may
}

// checkClaimedSince refuses a file on a local disk that another machine has claimed since it was opened.
func (c *Container) checkClaimedSince() error {
	if c.disk.claim != nil {
		return nil
	}
	other, err := readClaimant(c.path + claimSuffix)
	if err != nil || c.locks.free(claimedByte, 1) != nil {
		return nil
	}
	return &LockedError{Path: c.path, Holder: other.Holder, Claim: c.path + claimSuffix}
}

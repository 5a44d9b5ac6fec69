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
//   - Some readers go on without the claim: see claim.go.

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
	for _, suffix := range append(AuxiliarySuffixes(), "") {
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

// claimant is what a claim's file holds, as JSON.
type claimant struct {
	system.Site
	Holder Holder `json:"holder"` // who made the claim, for messages
	Path   string `json:"path"`   // of the database, as that process has it
	Writes bool   `json:"writes"` // that process is a writer
}

// claimSize is the length of every claim, so that a size that a machine has cached cuts none short.
const claimSize = 8 << 10

// unwrittenTimeout is how long a claim must stay unreadable for its maker to count as dead.
const unwrittenTimeout = 5 * time.Second

func (c *claimant) writeTo(w io.Writer) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	padded := bytes.Repeat([]byte{' '}, claimSize)
	copy(padded, text)
	_, err = w.Write(padded)
	return err
}

// readClaimant reads a claim. It returns the zero value for one that is not written yet.
func readClaimant(path string) (c claimant, err error) {
	info, err := os.Lstat(path)
	if err != nil {
		return c, err
	}
	if !system.IsRegular(info) || info.Size() > claimSize {
		return c, fmt.Errorf("%w: %s is an unrelated file; move it away", ErrOccupied, path)
	}
	f, err := system.Open(path)
	if err != nil {
		return c, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, claimSize))
	if err != nil || json.Unmarshal(text, &c) != nil {
		return claimant{}, err
	}
	return c, nil
}

// awaitClaimant is readClaimant, and gives a claim's maker the time to write it.
func awaitClaimant(path string) (c claimant, err error) {
	_ = retry(unwrittenTimeout, nil, func() error {
		c, err = readClaimant(path)
		if err == nil && c == (claimant{}) {
			return errLockTaken
		}
		return nil
	})
	return c, err
}

// A bystander is a reader without the claim. It reads the file and its log as they lie, changes
// nothing beside them, and fails once it sees that somebody wrote. So it can harm nobody, and the
// only reason to refuse it is that it would probably fail.
//
// A claim is copied with its database, and the copy's then names a writer that will never come. A
// reader stands by:
//
//   - at once, if the claim is that of readers, or if no claim can be made on this medium;
//   - at once, if the file is known to be a copy;
//   - after its timeout, if nothing was written meanwhile, and the file may well be a copy: it is on a
//     local disk, or in a directory where the claim could not be lifted, as in a snapshot.

// readWithout decides whether a reader goes on at once that did not get the claim.
func (k *claim) readWithout(cause error) error {
	refused := errors.Is(cause, ErrLocked)
	if !refused && !system.IsReadOnly(cause) && !system.IsFull(cause) {
		return cause
	}
	n := k.note()
	if !k.looked {
		k.looked = true
		k.sequence = n.sequence
	}
	other, err := readClaimant(k.path())
	known := err == nil && other != claimant{}
	ofReaders := known && !other.Writes && n.holder.PID == 0
	if refused && !ofReaders && (!known || !k.isCopy(other)) && !k.restsAfterWait(n) {
		return cause
	}
	k.bystander = true
	k.byWriter = refused && !ofReaders
	k.sequence = n.sequence
	return nil
}

// restsAfterWait reports whether the last rule above holds, given the file's note as it is now.
func (k *claim) restsAfterWait(n note) bool {
	return k.waited && n.sequence == k.sequence && (!k.onShare || !writableDir(filepath.Dir(k.own.Path)))
}

// isCopy reports whether a claim was made for another file than this one: one of another name, or
// one that lies elsewhere on the same disk or mount.
func (k *claim) isCopy(other claimant) bool {
	if !strings.EqualFold(other.Path[strings.LastIndexAny(other.Path, `/\`)+1:], filepath.Base(k.own.Path)) {
		return true
	}
	theirs, err := system.FileID(other.Path)
	if err != nil {
		return false
	}
	ours, err := system.FileID(k.own.Path)
	return err == nil && theirs[0] == ours[0] && theirs[1] != ours[1]
}

func (k *claim) standsBy() bool { return k != nil && k.bystander }

func (k *claim) standsByWriter() bool { return k != nil && k.byWriter }

// overtaken returns an error once a bystander sees that the file was written.
func (k *claim) overtaken() error {
	if !k.standsBy() || peekNote(k.locks.File()).sequence == k.sequence {
		return nil
	}
	return errOvertaken(k.own.Path)
}

func errOvertaken(path string) error {
	return fmt.Errorf("%w: another machine wrote %s while this one read it; open it again", ErrLocked, path)
}

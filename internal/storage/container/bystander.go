package container

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/internal/base/system"
)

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

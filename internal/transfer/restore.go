package transfer

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"time"

	"github.com/stardustdb/stardust/internal/attributes"
	"github.com/stardustdb/stardust/internal/localname"
)

// restorer restores stored file metadata other than the time.
type restorer struct{ owners }

// restore sets an open file's owner and extended attributes and then, if chmod is set,
// its permissions to mode plus the stored special bits. The error lists what could not
// be set; the rest is still applied. A program runs with its owner's rights only if it
// has the stored owner, and only for those whom the stored permissions allow.
func (r *restorer) restore(file *os.File, chmod bool, mode fs.FileMode, kept *attributes.File) error {
	owned, lost := r.chown(file.Chown, kept.Owner)
	if special := kept.FileMode() & (fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky); special != 0 {
		if !owned && special != fs.ModeSticky {
			lost = errors.Join(lost, errors.New("its setuid and setgid bits were dropped because its owner was not restored"))
			special &= fs.ModeSticky
		}
		if special&^fs.ModeSticky != 0 {
			mode &= kept.FileMode()
		}
		mode |= special
	}
	// Before the permissions, which may forbid it.
	if err := setXattrs(file, kept.Xattrs); err != nil {
		if lost = errors.Join(lost, err); readACL(file) == nil {
			mode = withoutACL(mode, kept)
		}
	}
	if chmod {
		lost = errors.Join(lost, file.Chmod(mode))
	}
	return lost
}

// chown sets a file's stored owner, if any, and reports whether the file now has that
// owner.
func (r *restorer) chown(chown func(uid, gid int) error, to *attributes.Owner) (owned bool, err error) {
	if to == nil {
		return false, nil
	}
	uid, gid := r.numbers(to)
	err = chown(uid, gid)
	if err == nil {
		return true, nil
	}
	// The group alone may be allowed.
	_ = chown(-1, gid)
	return false, fmt.Errorf("its owner, user %d and group %d: %w", uid, gid, bare(err))
}

// bare removes the path from an error: it is a temporary one.
func bare(err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err
	}
	return err
}

// LostAttributesError says which attributes of a file could not be restored.
// The file itself is in its place.
type LostAttributesError struct{ Err error }

func (e *LostAttributesError) Error() string {
	return "was written, but some attributes were not restored: " + e.Err.Error()
}

// Unwrap returns what was lost.
func (e *LostAttributesError) Unwrap() error { return e.Err }

// lostAttributes returns err as a *LostAttributesError, nil for nil.
func lostAttributes(err error) error {
	if err == nil {
		return nil
	}
	return &LostAttributesError{err}
}

// setTime sets the modification time of a file or directory, unless it is not known.
func setTime(root *os.Root, name string, when time.Time) error {
	switch {
	case when.IsZero():
		return nil
	case when.Equal(time.Unix(0, when.UnixNano())):
		return root.Chtimes(name, when, when)
	}
	return setLinkTime(root, name, when) // Chtimes wraps around outside 1678 to 2262
}

// hasOwner reports whether a local file may keep its owner.
func (ex *exporter) hasOwner(info fs.FileInfo, kept *attributes.File) bool {
	return !ex.refreshes() || kept.Owner == nil || ex.owns(info, kept.Owner)
}

// refreshes reports whether what exists gets the owner and the extended attributes that are restored.
func (ex *exporter) refreshes() bool { return ex.replace || ex.replaceMetadata }

// keepsOtherOwner reports whether a local file is left with another owner than the one to restore.
func (ex *exporter) keepsOtherOwner(info fs.FileInfo, kept *attributes.File) bool {
	return !ex.refreshes() && kept.Owner != nil && !ex.owns(info, kept.Owner)
}

// refresh gives a file whose content is right the owner and the extended attributes that are
// kept, if the export refreshes. Its permissions stay. It returns errOtherNames instead of
// changing a file that has several names: the others may lie outside the export.
func (ex *exporter) refresh(root *os.Root, name string, info fs.FileInfo, kept *attributes.File) (Outcome, error) {
	owned := ex.hasOwner(info, kept)
	if owned && (!ex.refreshes() || kept.Xattrs == nil) {
		return Unchanged, nil
	}
	file, err := openRegular(root, name, info)
	if err != nil {
		return Failed, err
	}
	defer func() { _ = file.Close() }() // nothing was written through it
	has, _ := readXattrs(file, func(name string) bool {
		_, stored := kept.Xattrs[localname.Escape(name)]
		return stored
	})
	switch {
	case owned && maps.EqualFunc(has, kept.Xattrs, bytes.Equal):
		return Unchanged, nil
	case HasOtherNames(info):
		return Failed, errOtherNames
	case ex.options.DryRun:
		return Updated, nil
	case owned:
		return Updated, lostAttributes(setXattrs(file, kept.Xattrs))
	}
	// A change of owner clears the setuid and setgid bits.
	return Updated, lostAttributes(ex.restore(file, kept.RunsAsOwner(), info.Mode().Perm(), kept))
}

var errOtherNames = errors.New("has other names")

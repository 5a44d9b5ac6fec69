package localfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/attributes"
)

// Restorer restores stored file metadata other than the time.
type Restorer struct{ Owners }

// Restore sets an open file's owner and extended attributes and then, if chmod is set,
// its permissions to mode plus the stored special bits. The error lists what could not
// be set; the rest is still applied. A program runs with its owner's rights only if it
// has the stored owner, and only for those whom the stored permissions allow.
func (r *Restorer) Restore(file *os.File, chmod bool, mode fs.FileMode, kept *attributes.File) error {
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
	// Set the extended attributes before the permissions, which may forbid that.
	if err := SetXattrs(file, kept.Xattrs); err != nil {
		lost = errors.Join(lost, err)
		if ReadACL(file) == nil {
			mode = WithoutACL(mode, kept)
		}
	}
	if chmod {
		lost = errors.Join(lost, file.Chmod(mode))
	}
	return lost
}

// chown sets a file's stored owner, if any, and reports whether the file now has that
// owner.
func (r *Restorer) chown(chown func(uid, gid int) error, to *attributes.Owner) (owned bool, err error) {
	if to == nil {
		return false, nil
	}
	uid, gid := r.Numbers(to)
	err = chown(uid, gid)
	if err == nil {
		return true, nil
	}
	// The group alone may be allowed.
	_ = chown(-1, gid)
	return false, fmt.Errorf("its owner, user %d and group %d: %w", uid, gid, withoutPath(err))
}

// withoutPath removes the path from an error, since it names only a temporary file.
func withoutPath(err error) error {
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

// LostAttributes returns err as a *LostAttributesError, nil for nil.
func LostAttributes(err error) error {
	if err == nil {
		return nil
	}
	return &LostAttributesError{err}
}

// SetTime sets the modification time of a file or directory, unless it is not known.
func SetTime(root *os.Root, name string, when time.Time) error {
	switch {
	case when.IsZero():
		return nil
	case when.Equal(time.Unix(0, when.UnixNano())):
		return root.Chtimes(name, when, when)
	}
	return SetLinkTime(root, name, when) // Chtimes wraps around outside 1678 to 2262
}

// WithoutACL returns permissions that are safe while a file lacks its stored access list.
func WithoutACL(mode fs.FileMode, kept *attributes.File) fs.FileMode {
	return attributes.FileMode(attributes.ModeWithoutACL(attributes.ModeBits(mode), kept.Xattrs[attributes.XattrACL]))
}

// IsStorageHint reports whether an extended attribute only tells one kind of file system how to store a file, as
// btrfs.compression does. A file is whole without it.
func IsStorageHint(name string) bool {
	return slices.ContainsFunc([]string{"btrfs.", "bcachefs.", "bcachefs_effective.", "lustre."}, func(prefix string) bool {
		return strings.HasPrefix(name, prefix)
	})
}

// MaxXattrs bounds the extended attributes that are kept of a file, names and
// values together, in bytes.
const MaxXattrs = 512 << 10

package local

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/mirror/vfs"
)

// dirFormat is the format version of a mirror's directory. It must be raised for any change that an older release
// would misread.
const dirFormat = 1

// lockDocument is the JSON content of the LOCK file.
type lockDocument struct {
	Format   int    `json:"format"`
	Identity string `json:"identity"`
}

// Lock acquires the lock file called name, and checks that the directory mirrors the remote called identity. It
// refuses a directory in which the mirror would replace a user's file, and one that holds copies from an unknown
// remote, unless adopt is set. The only change to a refused directory is that an empty LOCK file may be created.
func Lock(fs vfs.FS, name, identity string, adopt bool) (vfs.Lock, error) {
	return acquire(fs, name, identity, func() error { return checkUnclaimed(fs, name, identity, adopt) })
}

// Relock is [Lock] for an open mirror whose LOCK file has vanished. It does not look at the other files: they are the
// mirror's own, and a [GuardedFS] refuses to list them until it has the new lock.
func Relock(fs vfs.FS, name, identity string) (vfs.Lock, error) {
	return acquire(fs, name, identity, func() error { return nil })
}

// acquire locks the file called name. mayClaim decides about a directory whose LOCK file is empty.
func acquire(fs vfs.FS, name, identity string, mayClaim func() error) (vfs.Lock, error) {
	lock, err := fs.Lock(name)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return nil, &RefusedError{Message: fmt.Sprintf("another mirror uses the directory of %s; close it first, or choose another directory", name), Source: err}
	case err != nil:
		return nil, WrapError("lock the directory", "", err)
	}
	if err := checkLock(lock, name, identity, mayClaim); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// checkLock validates the format and identity stored in the LOCK file. If the file is empty, as in a new directory,
// checkLock writes them.
func checkLock(lock vfs.Lock, name, identity string, mayClaim func() error) error {
	data, err := lock.Contents()
	if err != nil {
		return WrapError("read "+name, "", err)
	}
	err = checkOwner(data, name, identity, mayClaim)
	if err == nil && isBlank(data) {
		return WrapError("write "+name, "", writeLock(lock, identity))
	}
	return err
}

func isBlank(data []byte) bool { return len(bytes.TrimSpace(data)) == 0 }

// maxLockSize is how many bytes of a LOCK file FindRefusal reads.
const maxLockSize = 64 << 10

// FindRefusal returns the error with which [Lock] would refuse the directory for its contents, or nil if it sees no
// such reason. It only reads, so it also works on a disk that is full, read-only or frozen.
func FindRefusal(fs vfs.FS, name, identity string, adopt bool) *RefusedError {
	file, err := fs.Open(name)
	var data []byte
	if err == nil {
		data, err = readAllLimited(file, maxLockSize)
		_ = file.Close() // the file was only read
	}
	if err == nil || errors.Is(err, os.ErrNotExist) {
		err = checkOwner(data, name, identity, func() error { return checkUnclaimed(fs, name, identity, adopt) })
	}
	refused, _ := errors.AsType[*RefusedError](err)
	return refused
}

// checkOwner returns a RefusedError unless a directory whose LOCK file contains data may mirror the remote called
// identity.
func checkOwner(data []byte, name, identity string, mayClaim func() error) error {
	if isBlank(data) {
		return mayClaim()
	}
	var doc lockDocument
	switch err := json.Unmarshal(data, &doc); {
	case err != nil || doc.Format < 1:
		return &RefusedError{Message: name + " is not the lock file of a mirror; choose another directory", Source: err}
	case doc.Format > dirFormat:
		return &RefusedError{Message: fmt.Sprintf("%s has format %d, this version knows up to %d; upgrade, or choose another directory", name, doc.Format, dirFormat)}
	// LOCK may contain credentials that the store redacts.
	case !sameRemote(doc.Identity, identity) && !sameRemote(redact.URL(doc.Identity), identity):
		return &RefusedError{Message: fmt.Sprintf("%s says that the directory mirrors %q, not %q; choose another directory, or give that identity if it is the same remote at another address", name, redact.URL(doc.Identity), identity)}
	}
	return nil
}

// checkUnclaimed checks a directory whose LOCK file is empty. If it has copies, their remote is unknown, so it is
// refused unless adopt is set. If it has none, it is refused if the mirror would replace a file of the user's.
func checkUnclaimed(fs vfs.FS, name, identity string, adopt bool) error {
	dir := filepath.Dir(name)
	var foreign string
	for file, err := range fs.List(dir) {
		if err != nil {
			return WrapError("list the directory", "", err)
		}
		switch kind, _, _ := Classify(file.Name); {
		case !file.Regular:
		case kind == ObjectFile && adopt:
			return nil
		case kind == ObjectFile:
			return &RefusedError{Message: fmt.Sprintf("%s does not say which remote the directory's copies come from; choose another directory, or give the identity %q if they come from this one", name, identity)}
		case file.Size > 0 && isInTheWay(fs, dir, file.Name):
			foreign = filepath.Join(dir, file.Name)
		}
	}
	if foreign != "" {
		return &RefusedError{Message: foreign + " is not a mirror's file, and a mirror would replace it; choose another directory, or move the file away"}
	}
	return nil
}

// ownFiles maps the fixed names in a mirror's directory to the text with which each file begins. Package control
// writes CONTROL.
var ownFiles = map[string]string{indexName: indexMagic, indexTempName: indexMagic, "CONTROL": `{"address":`}

// isInTheWay reports whether a file that is not empty has a name that the mirror uses, but other content.
func isInTheWay(fs vfs.FS, dir, name string) bool {
	for own, start := range ownFiles {
		if !strings.EqualFold(name, own) {
			continue
		}
		file, err := fs.Open(filepath.Join(dir, own)) // finds another spelling only if the file system ignores case
		if err != nil {
			return !errors.Is(err, os.ErrNotExist)
		}
		found := make([]byte, len(start))
		_, _ = file.ReadAt(found, 0) // what cannot be read does not match
		_ = file.Close()
		return string(found) != start
	}
	return strings.HasPrefix(name, markerPrefix) // a marker is empty
}

// sameRemote reports whether two identities name the same remote. It ignores trailing slashes.
func sameRemote(a, b string) bool { return strings.TrimRight(a, "/") == strings.TrimRight(b, "/") }

func writeLock(lock vfs.Lock, identity string) error {
	data, err := json.Marshal(lockDocument{dirFormat, identity})
	if err != nil {
		return err
	}
	return lock.SetContents(append(data, '\n'))
}

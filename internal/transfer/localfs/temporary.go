package localfs

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/stardustdb/stardust/internal/base/system"
)

// temporaryPrefix begins the names of files that are being written.
const temporaryPrefix = ".stardust-export-"

// TemporaryName returns a new name for a temporary file. It is short, since the final one may be as long as a name
// can be.
func TemporaryName() string {
	var unique [8]byte
	_, _ = rand.Read(unique[:]) // never fails
	return fmt.Sprintf("%s%x", temporaryPrefix, unique)
}

// namesPerRead is how many names of a directory are read at a time.
const namesPerRead = 1024

// IsTemporary reports whether a name is one that exports and gets write under,
// or that earlier versions did.
func IsTemporary(name string) bool {
	// The prefix keeps most names from the slow regular expression.
	return strings.HasPrefix(name, ".stardust-") && regexp.MustCompile(
		`^\.stardust-(export-([0-9a-f]{16}|\d+-\d+)|get-\d+)$`).MatchString(name)
}

// RemoveTemporaries removes the temporary files that killed exports and gets left in a
// directory, but not those still being written.
func RemoveTemporaries(root *os.Root) error {
	dir, err := root.Open(".")
	if err != nil {
		return nil // write-only directories exist; nothing is known to lie there
	}
	defer func() { _ = dir.Close() }() // only read from
	var errs []error
	for {
		names, err := dir.Readdirnames(namesPerRead)
		for _, name := range names {
			if IsTemporary(name) {
				errs = append(errs, removeLeftover(root, name))
			}
		}
		if err != nil || len(names) == 0 {
			if err != nil && err != io.EOF {
				errs = append(errs, err)
			}
			return errors.Join(errs...)
		}
	}
}

// removeLeftover removes a temporary file that nobody holds.
func removeLeftover(root *os.Root, name string) error {
	info, err := root.Lstat(name)
	if err == nil && info.Mode().Type() == fs.ModeSymlink {
		return removeIfOurs(root, name) // a link cannot be locked; an export that was about to rename it makes another
	}
	if err != nil || !system.IsRegular(info) {
		return nil // gone meanwhile, or not ours
	}
	file, err := OpenRegular(root, name, info)
	if err != nil {
		return nil // the file is gone, or is another user's to remove
	}
	defer func() { _ = file.Close() }() // nothing was written
	if system.TryLock(file) != nil {
		return nil
	}
	return removeIfOurs(root, name)
}

func removeIfOurs(root *os.Root, name string) error {
	if err := root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return nil
}

// TemporaryOf returns the name of the file behind a writer that Save has handed out.
func TemporaryOf(w io.Writer) string {
	holes, ok := w.(*sparseWriter)
	if ok {
		w = holes.file
	}
	return filepath.Base(w.(*os.File).Name())
}

// SocketSuffix ends the name of the socket that lies beside a shared database.
const SocketSuffix = "-guests.socket"

package accounts

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
)

// lockSuffix ends the name of an empty file beside the accounts. A change holds
// a lock on it from reading the accounts until they are replaced; not on the
// accounts' own file, which every change replaces. The file stays: removing it
// would separate those who wait for the lock from newcomers.
const lockSuffix = ".lock"

// change rewrites the file atomically. No other process can change it between edit's
// read and the write.
func (f *File) change(edit func(*fileContent) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	lock, err := f.openLock()
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // closing releases the lock
	if err := system.Lock(lock); err != nil {
		return fmt.Errorf("%s: %w", lock.Name(), err)
	}
	if err := f.read(); err != nil && !f.isYetToBeMade(err) { // a change must not bring deleted accounts back
		return err
	}
	// Others may be reading the current accounts, which stay in force if this
	// fails.
	old := f.content
	next := &fileContent{
		slices.Clone(old.Users), slices.Clone(old.Tokens), slices.Clone(old.Links), slices.Clone(old.Databases),
		slices.Clone(old.LinkKey), slices.Clone(old.Revoked),
	}
	if err := edit(next); err != nil {
		return err
	}
	if err := f.replace(next); err != nil {
		return err
	}
	f.content = next
	f.reread() // from now on, a missing file counts as deleted
	return nil
}

// openLock opens the file of the lock, and makes it if it is missing.
func (f *File) openLock() (*os.File, error) {
	lock, err := os.OpenFile(f.path+lockSuffix, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return os.OpenFile(f.path+lockSuffix, os.O_RDWR|os.O_CREATE, 0o600)
	}
	if err == nil {
		f.copyOwnerTo(lock)
	}
	return lock, err
}

// replace replaces the accounts file with a new file that has the given content.
func (f *File) replace(next *fileContent) error {
	text, err := json.MarshalIndent(next, "", "  ")
	if err != nil {
		return err
	}
	temp, err := system.CreateTemp(filepath.Dir(f.path), ".accounts-")
	if err != nil {
		return err
	}
	f.copyOwnerTo(temp)
	_, err = temp.Write(append(text, '\n'))
	if err = errors.Join(err, temp.Sync(), temp.Close()); err == nil {
		err = system.Rename(temp.Name(), f.path)
	}
	if err != nil {
		_ = os.Remove(temp.Name())
		return err
	}
	_ = system.SyncDir(filepath.Dir(f.path)) // the change is in force, even in a directory that cannot be read
	return nil
}

// copyOwnerTo gives a new file the same owner as the accounts file. Otherwise a server that
// runs as root would lock that owner out.
func (f *File) copyOwnerTo(file *os.File) {
	if f.info != nil {
		newfile.OwnLike(file, f.info)
	}
}

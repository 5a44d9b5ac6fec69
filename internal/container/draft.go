package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// ErrNotDraft means that the file is in use, not an abandoned draft.
var ErrNotDraft = errors.New("it is not an abandoned draft")

// Finish marks a draft as complete. This takes effect when the Container is closed.
func (c *Container) Finish() error {
	if err := c.Begin(); err != nil {
		return err
	}
	c.notes.Lock()
	defer c.notes.Unlock()
	c.log0.draft = false
	return c.writeBothNotes(SyncLogEnd)
}

// RemoveDraft removes a draft left by a killed process, and its side files. A missing
// draft is not an error. The error is a *LockedError when somebody is still filling it,
// and wraps ErrNotDraft, or says what the file is, when it is not a draft.
func RemoveDraft(path string) error { return removeDraft(path, false) }

// RemoveOwnDraft is RemoveDraft for the caller who made the draft, and may have finished it.
func RemoveOwnDraft(path string) error { return removeDraft(path, true) }

func removeDraft(path string, own bool) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s: %w", path, ErrNotDraft)
	}
	f, _, err := openFile(path, false)
	if err != nil {
		return err
	}
	c := &Container{path: path, disk: &disk{file: f}}
	defer f.Close()
	if _, _, err := c.load(); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if c.locks, err = openLocks(path); err != nil {
		return err
	}
	defer c.locks.close()
	if err := c.locks.set(writerByte, true); err != nil {
		return c.lockError(err)
	}
	n, kind, err := c.readNote(holderOff)
	switch {
	case err != nil:
		return err
	case kind != noteWhole || !n.draft && !own:
		return fmt.Errorf("%s: %w", path, ErrNotDraft)
	}
	c.side.names = n.names
	return errors.Join(removeAny(path), removeAny(c.logPath()), removeAny(c.memoryPath()))
}

// removeAny removes a file that may be missing.
func removeAny(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

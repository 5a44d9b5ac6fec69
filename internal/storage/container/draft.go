package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
)

// ErrNotDraft means that the file is in use, not an abandoned draft.
var ErrNotDraft = errors.New("it is not an abandoned draft")

// CloseAs closes a draft that is complete, and gives it a name in its directory. The error
// is fs.ErrExist when that is taken; after any error, the file does not have the name.
//
// The file ends being a draft only once it has the name, and stays locked until then: so
// whatever a kill leaves under the old name is a draft, which RemoveDraft removes.
func (c *Container) CloseAs(path string) error {
	return c.closeDraft(func() error { return c.finish(path) })
}

// closeDraft is Close, and calls name when the draft is at rest and still locked.
func (c *Container) closeDraft(name func() error) error {
	err := ErrClosed
	c.closing.Do(func() { err = c.close(name) })
	return err
}

// endDraft notes that the file is complete.
func (c *Container) endDraft() error {
	c.notes.Lock()
	defer c.notes.Unlock()
	c.log0.draft = false
	return c.writeBothNotes(SyncFinished)
}

// finish names a draft that is at rest.
func (c *Container) finish(path string) error {
	if err := c.disk.sync(SyncNew); err != nil {
		return err
	}
	if err := c.hook.run(Op{Kind: OpCreate}, func() error { return newfile.Name(c.path, path) }); err != nil {
		return err
	}
	err := syncDir(c.dir(), c.hook)
	if err == nil {
		err = c.endDraft()
	}
	if err != nil {
		return errors.Join(err, system.Remove(path))
	}
	return nil
}

// RemoveDraft removes a draft left by a killed process, and its side files. A missing
// draft is not an error. The error is a *LockedError when somebody is still filling it,
// and wraps ErrNotDraft, or says what the file is, when it is not a draft.
func RemoveDraft(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !system.IsRegular(info):
		return fmt.Errorf("%s: %w", path, ErrNotDraft)
	}
	claim, err := takeClaim(path, Options{})
	if err != nil {
		return &atOnceError{err}
	}
	return errors.Join(removeClaimedDraft(path), claim.release())
}

func removeClaimedDraft(path string) error {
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
	defer c.locks.Close()
	if err := c.locks.Set(writerByte, true); err != nil {
		return &atOnceError{c.lockError(err)}
	}
	n, kind, err := c.readNote(holderOff)
	switch {
	case err != nil:
		return err
	case c.super.version == oldestVersion && kind == noteOld:
		// That version did not mark drafts, but one that it left was never closed.
	case kind != noteWhole || !n.draft:
		return fmt.Errorf("%s: %w", path, ErrNotDraft)
	}
	c.side.names = n.names
	return errors.Join(removeAny(path), removeAny(c.logPath()), removeAny(c.memoryPath()))
}

// removeAny removes a file that may be missing.
func removeAny(path string) error {
	if err := system.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

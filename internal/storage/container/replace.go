package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
)

// CheckAside returns an error that wraps fs.ErrExist when CloseOver could not keep the
// wreck at aside. What a killed CloseOver left there is no obstacle.
func (w *Wreck) CheckAside(aside string) error {
	if w.c.isAt(aside) {
		return nil
	}
	for _, path := range []string{aside, aside + w.c.side.names.log(), aside + w.c.side.names.memory()} {
		if isThere(path) {
			return &fs.PathError{Op: "keep the damaged file", Path: path, Err: fs.ErrExist}
		}
	}
	return nil
}

// CloseOver closes a draft that is complete, and puts it in the place of a wreck in the same
// directory, with its owner and permissions. The wreck and its log are kept at aside.
//
// The name leads to one of the two at every moment, and both stay locked against writers
// until the side files are in order.
func (c *Container) CloseOver(w *Wreck, aside string) error {
	return c.closeDraft(func() error {
		if err := c.takeAccess(w.c.path); err != nil {
			return err
		}
		if err := c.disk.sync(SyncNew); err != nil {
			return err
		}
		if err := w.keepAt(aside, c.hook); err != nil {
			return err
		}
		err := c.hook.run(Op{Kind: OpCreate}, func() error {
			if err := w.c.Placed(); err != nil {
				return err
			}
			return system.Displace(c.path, w.c.path)
		})
		if err != nil {
			return err
		}
		if err := syncDir(c.dir(), c.hook); err != nil {
			return err
		}
		// What a kill leaves of these is foreign to the new file, which sets it aside.
		err = c.hook.run(Op{Kind: OpRemove, WAL: true}, func() error {
			return errors.Join(removeSide(w.c.logPath(), looksLikeLog), removeSide(w.c.memoryPath(), looksLikeMemory))
		})
		return errors.Join(err, c.endDraft())
	})
}

// keepAt gives the wreck and its log a second name each, durably.
func (w *Wreck) keepAt(aside string, hook Hook) error {
	if err := w.CheckAside(aside); err != nil {
		return err
	}
	if !w.c.isAt(aside) {
		if err := hook.run(Op{Kind: OpCreate}, func() error { return linkOrCopy(w.c.path, aside) }); err != nil {
			return err
		}
	}
	log := aside + w.c.side.names.log()
	err := hook.run(Op{Kind: OpCreate, WAL: true}, func() error {
		if err := removeSide(log, looksLikeLog); err != nil || !isThere(w.c.logPath()) {
			return err
		}
		return linkOrCopy(w.c.logPath(), log)
	})
	if err != nil {
		return err
	}
	return syncDir(w.c.dir(), hook)
}

// linkOrCopy makes a hard link, or a copy where the file system has none.
func linkOrCopy(from, to string) error {
	err := os.Link(from, to)
	if err == nil || errors.Is(err, fs.ErrExist) {
		return err
	}
	if err = copyNew(from, to); err != nil && !errors.Is(err, fs.ErrExist) {
		return errors.Join(fmt.Errorf("copy %s, as it cannot be linked: %w", from, err), removeAny(to))
	}
	return err
}

// removeSide removes a side file, but no unrelated file of its name.
func removeSide(path string, ours func([]byte) bool) error {
	if free, err := nameIsFree(path, ours); err != nil || !free {
		return err
	}
	return removeAny(path)
}

// takeAccess gives the file the owner, permissions and access list of the one that it will
// replace, so that a repair by root does not lock a service out.
func (c *Container) takeAccess(old string) error {
	root, err := os.OpenRoot(filepath.Dir(old)) // no link may lead the new owner elsewhere
	if err != nil {
		return err
	}
	defer root.Close()
	name := filepath.Base(old)
	info, err := root.Stat(name)
	if err != nil {
		return err
	}
	mode, err := newfile.TakeOver(c.disk.file, root, name, info)
	if err == nil {
		_ = c.disk.file.Chmod(mode) // some file systems refuse; the file then stays private
		err = c.disk.file.Sync()
	}
	return err
}

package container

import (
	"errors"

	"github.com/stardustdb/stardust/internal/base/system"
)

// Supersede is CloseOver for a database that is closed already: it takes the place of an old one
// on the same file system. Neither need be damaged; opened as wrecks, they have no writer.
func (w *Wreck) Supersede(old *Wreck, aside string) error {
	file, _, err := openFile(w.c.path, false)
	if err != nil {
		return err
	}
	writable := &Container{disk: &disk{file: file}}
	if err := errors.Join(writable.takeAccess(old.c.path), file.Close()); err != nil {
		return err
	}
	if err := old.keepAt(aside, nil); err != nil {
		return err
	}
	if err := old.c.Placed(); err != nil {
		return err
	}
	if err := system.Displace(w.c.path, old.c.path); err != nil {
		return err
	}
	if err := syncDir(old.c.dir(), nil); err != nil {
		return err
	}
	return errors.Join(removeSide(old.c.logPath(), looksLikeLog), removeSide(old.c.memoryPath(), looksLikeMemory))
}

// HasReaders reports whether others have the wreck open. They keep it when another file takes its place.
func (w *Wreck) HasReaders() bool {
	return errors.Is(w.c.locks.free(presentByte, 1), errLockTaken)
}

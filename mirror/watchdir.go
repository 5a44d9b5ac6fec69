package mirror

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
)

// dirCheckInterval is how often a mirror looks whether its directory is still there.
const dirCheckInterval = time.Second

// watchDir makes the directory again whenever its LOCK is gone or is another file
// (Options.RecreateDir), until ctx ends.
func (m *Mirror) watchDir(ctx context.Context) {
	lost, logged := false, false
	for m.options.Clock.Sleep(ctx, dirCheckInterval) == nil {
		if !lost {
			// It is made at the next check, so that whoever is removing it can finish.
			lost = m.lockIsGone()
			continue
		}
		err := m.recreateDir()
		switch {
		case err == nil:
			m.logger.Warn("the directory was removed and has been made again", "directory", m.local.Dir)
		case !logged:
			m.logger.Error("the directory was removed and cannot be made again", "directory", m.local.Dir, "error", err)
		}
		lost, logged = err != nil, err != nil
	}
}

func (m *Mirror) lockIsGone() bool {
	file, err := m.local.FS.Open(m.local.Join(local.LockName))
	if err == nil {
		_ = file.Close() // it was not read
	}
	return errors.Is(err, fs.ErrNotExist)
}

// recreateDir replaces m.lock, which Close reads only after the background work has ended.
func (m *Mirror) recreateDir() error {
	m.local.Tally.Errors.Add(1)
	m.local.ForgetVanished() // first: with the lock, another mirror's files would pass for these
	if err := m.local.FS.MkdirAll(m.local.Dir); err != nil {
		return local.Fail("make the directory", "", err)
	}
	lock, err := local.Lock(m.local.FS, m.local.Join(local.LockName), m.options.Identity, true)
	if err != nil {
		return err
	}
	_ = m.lock.Close() // of a file that is gone
	m.lock = lock
	m.guard.Hold(lock)
	return nil
}

package mirror

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/vfs"
)

// A mirror takes its directory in two steps. loadDir locks and reads the directory, and changes nothing that a call
// of the mirror can see. useDir then shows the copies, and starts the work that needs the directory.

// loadedDir is a directory that is locked and read, but not in use yet.
type loadedDir struct {
	lock     vfs.Lock
	recovery *local.Recovery
}

// openDir takes the directory for Open. ctx bounds the wait, and background ends when the mirror is closed. adopt
// accepts copies of an unknown remote.
func (m *Mirror) openDir(ctx, background context.Context, adopt bool) error {
	if m.options.OpenOnBadDisk {
		return m.openDirNowOrLater(ctx, background, adopt)
	}
	loaded, err := m.loadDir(ctx, m.options.VFS, adopt)
	if err == nil {
		m.useDir(background, loaded)
	}
	return err
}

// loadDir creates, locks and reads the directory. files has no timeouts, since a slow start is better than a failed
// one.
func (m *Mirror) loadDir(ctx context.Context, files vfs.FS, adopt bool) (*loadedDir, error) {
	err := files.MkdirAll(m.local.Dir)
	if err != nil {
		return nil, local.WrapError("make the directory", "", err)
	}
	lock, err := local.Lock(files, m.local.Join(local.LockName), m.options.Identity, adopt)
	refused, isRefused := errors.AsType[*local.RefusedError](err)
	switch {
	case isRefused:
		return nil, refusalError(refused)
	case err != nil:
		return nil, err
	}
	guarded := &local.GuardedFS{FS: files}
	guarded.SetLock(lock)
	recovery, err := m.local.Recover(ctx, guarded)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return &loadedDir{lock, recovery}, nil
}

func refusalError(refused *local.RefusedError) error {
	return &InvalidConfig{Message: refused.Message, Source: refused.Source}
}

// useDir shows the copies of a loaded directory, and starts the directory's background work, which runs until ctx
// ends.
func (m *Mirror) useDir(ctx context.Context, loaded *loadedDir) {
	r := loaded.recovery
	m.lock = loaded.lock
	m.guardedFS.SetLock(m.lock)
	if r.Result.FromIndex == r.Result.Recovered && r.Result.Invalid+r.Result.Unreadable == 0 {
		// The startup index on disk covers all copies, so it need not be rewritten until something changes.
		_, _, changes := r.Found().Totals()
		m.changeCountAtLastSave.Store(changes)
	}
	m.distrustRecovered(r)
	m.startup.Store(new(r.Result))
	m.publishRecovered(r)
	m.logger.Info("mirror is open", "directory", m.local.Dir, "remote", m.options.Identity,
		"recovered", r.Result.Recovered, "from_index", r.Result.FromIndex,
		"invalid", r.Result.Invalid, "unreadable", r.Result.Unreadable, "temporary", r.Result.Temporary)
	r.ReportRecovered()
	m.startDirWork(ctx, r)
}

// distrustRecovered applies Options.ConfirmRecovered to the copies that r has found.
func (m *Mirror) distrustRecovered(r *local.Recovery) {
	if !m.options.ConfirmRecovered {
		return
	}
	found, isMarked := r.Found(), local.MarkedBy(r.Markers)
	for _, x := range found.All() {
		switch {
		case m.isImmutable(x.Path):
		case isMarked(x.Path):
			found.SetTrust(x.Entry, local.Suspect)
		default:
			found.SetTrust(x.Entry, local.Unconfirmed)
		}
	}
}

// startDirWork starts the goroutines that need the directory, such as the remote scan. They run until ctx ends.
func (m *Mirror) startDirWork(ctx context.Context, rest *local.Recovery) {
	if rest.HasTempFilesLeft() {
		m.backgroundJobs.Go(func() { rest.Finish(ctx) })
	}
	if !m.options.WithoutRemoteScan {
		m.backgroundJobs.Go(func() { m.scanner.loop(ctx, m.options.RemoteScanInterval) })
	}
	if m.retention != nil {
		m.backgroundJobs.Go(func() { m.retention.run(ctx) })
	}
	if m.options.ConfirmRecovered && len(rest.Markers) > 0 {
		m.backgroundJobs.Go(func() { m.clearOldStaleMarkers(ctx, rest.Markers) })
	}
	if m.options.ConfirmRecovered && m.local.Disk.IsAsync() {
		m.backgroundJobs.Go(func() { m.staleMarkerLoop(ctx) })
	}
	if m.options.RecreateDir {
		m.backgroundJobs.Go(func() { m.watchDir(ctx) })
	}
	m.backgroundJobs.Go(func() { m.indexLoop(ctx) })
}

// dirCheckInterval is how often a mirror checks whether its directory still exists, or can be taken.
const dirCheckInterval = time.Second

// watchDir recreates the directory whenever its LOCK file is missing or has been replaced (Options.RecreateDir). It
// runs until ctx ends.
func (m *Mirror) watchDir(ctx context.Context) {
	lost, logged := false, false
	for m.options.Clock.Sleep(ctx, dirCheckInterval) == nil {
		if !lost {
			// Recreate the directory only at the next check, so that the process that is removing it can finish.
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
		_ = file.Close() // the file was never read
	}
	return errors.Is(err, fs.ErrNotExist)
}

// recreateDir creates and locks the directory again. It replaces m.lock without synchronization, which is safe
// because Close reads m.lock only after the background work has ended.
func (m *Mirror) recreateDir() error {
	m.local.ErrorCounts.IOErrors.Add(1)
	// Drop the entries before locking. Once the lock is held, files that another mirror left would be mistaken for
	// this mirror's copies.
	m.local.DropVanishedEntries()
	err := m.local.FS.MkdirAll(m.local.Dir)
	if err != nil {
		return local.WrapError("make the directory", "", err)
	}
	lock, err := local.Relock(m.local.FS, m.local.Join(local.LockName), m.options.Identity)
	if err != nil {
		return err
	}
	_ = m.lock.Close() // the old lock file has been deleted
	m.lock = lock
	m.guardedFS.SetLock(lock)
	return nil
}

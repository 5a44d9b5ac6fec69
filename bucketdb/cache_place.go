package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
)

// This file says where a Cache has its replicas, and locks that directory. Replicas need locks and shared memory that only
// the processes of one machine have in common, so they never lie where another machine may reach them.

const (
	// lockPollInterval is the pause between attempts to get the cache's lock.
	lockPollInterval = 50 * time.Millisecond
	// lockPatience is how long an open waits for the holder of the cache's lock, if that makes no progress.
	lockPatience = 5 * time.Second
)

// root returns the directory that has the replicas of all URLs.
func (c *Cache) root() string {
	switch {
	case c.fallbackRoot != "":
		return c.fallbackRoot
	case c.Dir == "" || system.IsLocalDisk(c.Dir):
		return c.Dir
	}
	return temporaryRoot()
}

// temporaryRoot returns the user's directory for replicas in the temporary directory. If that cannot be trusted, it
// returns a path beneath which nothing can be read or made.
func temporaryRoot() string {
	dir, err := system.MakeUserTempDir()
	if err != nil {
		return os.DevNull
	}
	return filepath.Join(dir, "replicas")
}

// dir returns this cache's directory, which is named after its URL and its endpoint.
//
// Releases up to 0.12 name a directory after the URL alone, and may note its endpoint there. Such a directory stays in
// use, since it may have lost commits, and names that a purge must reach. If it notes no endpoint, all share it, which
// only costs time.
func (c *Cache) dir() string {
	root := c.root()
	own, inherited := filepath.Join(root, hashToFileName(c.URL+"\x00"+c.Endpoint)), filepath.Join(root, hashToFileName(c.URL))
	if exists(own) || !exists(inherited) {
		return own
	}
	endpoint, err := os.ReadFile(filepath.Join(inherited, "endpoint"))
	if err == nil && string(endpoint) != hashToFileName(c.Endpoint) {
		return own
	}
	return inherited
}

// makeDir creates the cache's directory, accessible only to the user, and reports whether it succeeded.
func (c *Cache) makeDir() bool {
	return c.root() != "" && os.MkdirAll(c.dir(), 0o700) == nil && os.Chmod(c.dir(), 0o700) == nil
}

// makeDirAnywhere is like makeDir, but falls back on the temporary directory. If isDisposable, no later process will find
// c.root, so the caller removes it.
func (c *Cache) makeDirAnywhere() (isDisposable bool, err error) {
	if c.makeDir() {
		return false, nil
	}
	if c.Dir != "" {
		if c.fallbackRoot = temporaryRoot(); c.makeDir() {
			return false, nil
		}
	}
	if c.fallbackRoot, err = system.MkdirTemp("stardust-"); err != nil {
		return false, fmt.Errorf("no cache directory can be written (that is taken from XDG_CACHE_HOME or HOME), and %w", err)
	}
	return true, os.Mkdir(c.dir(), 0o700)
}

// errLockStalled means that the holder of the cache's lock has made no progress for lockPatience. It may be suspended.
var errLockStalled = errors.New("another process has locked the cache, and makes no progress")

// lockUnlessStalled is like lock, but waits only while a clone grows. Otherwise it returns errLockStalled.
func (c *Cache) lockUnlessStalled(ctx context.Context) (io.Closer, error) {
	limited := silence.WithLimit(ctx, lockPatience)
	defer limited.Stop()
	var before int64
	lock, err := c.lockCalling(limited, func() {
		if now := c.bytesBeingCloned(); now != before {
			before = now
			limited.Reset()
		}
	})
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return nil, errLockStalled
	}
	return lock, err
}

// bytesBeingCloned returns the size of the clones that are under way.
func (c *Cache) bytesBeingCloned() (total int64) {
	for _, dir := range c.dirsWithPrefix(cloneDirPrefix) {
		for _, path := range pathsWithPrefix(dir, "") {
			if info, err := os.Stat(path); err == nil {
				total += info.Size()
			}
		}
	}
	return total
}

// lock waits for the cache's lock, which guards archived replicas, and keeps processes from cloning at the same time. The
// caller releases it by closing the result. The lock is the write lock of an empty database file, so it works wherever
// databases do.
func (c *Cache) lock(ctx context.Context) (io.Closer, error) { return c.lockCalling(ctx, func() {}) }

// lockCalling is like lock, and calls whileWaiting each time that it finds the lock taken.
func (c *Cache) lockCalling(ctx context.Context, whileWaiting func()) (io.Closer, error) {
	path := filepath.Join(c.dir(), "lock")
	const maxRaces = 20 // bounded, so that a cache directory that was deleted meanwhile gives an error
	races := 0
	for replaced := false; ; {
		db, err := stardust.Open(path, nil)
		switch {
		case err == nil:
			return db, nil
		case status.HasCode(err, stardust.CodeInUse):
			whileWaiting()
			if err := clock.Sleep(ctx, lockPollInterval); err != nil {
				return nil, err
			}
		case errors.Is(err, fs.ErrNotExist) && races < maxRaces: // another command is creating the lock file too
			races++
			if err := clock.Sleep(ctx, lockPollInterval); err != nil {
				return nil, err
			}
		case replaced || isDiskFull(err):
			return nil, err
		default: // the lock file is damaged, so no process can be holding it
			replaced = true
			if os.Remove(path) != nil {
				return nil, err
			}
		}
	}
}

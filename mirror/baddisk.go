package mirror

import (
	"context"
	"errors"
	"hash/crc32"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// With Options.OpenOnBadDisk, a mirror whose disk is full, read-only, failing or frozen opens without its directory:
//
//  1. Open tries to load the directory on another goroutine, and waits as long as the disk keeps answering.
//  2. If the disk is bad, Open suspends the directory and returns. The mirror then has no copies and makes none.
//  3. The mirror records which paths are changed through it, since the directory may hold their old copies.
//  4. It repeats the attempt until one succeeds. It then shows the copies, except those of the changed paths.

// errDiskSilent is why the directory is suspended while an attempt hangs. Unlike ErrDiskStalled, it does not promise
// that the mirror has only paused its downloads.
var errDiskSilent = errors.New(ErrDiskStalled.Error())

// loadAttempt is one call of loadDir on its own goroutine. Nothing waits for that goroutine, since a disk call may
// hang.
type loadAttempt struct {
	diskCalls atomic.Int64                       // rises while the disk answers
	refusal   atomic.Pointer[local.RefusedError] // what reading alone has shown to forbid the directory
	done      chan struct{}                      // the receiver of its one value owns loaded
	loaded    *loadedDir
	err       error
}

// beginLoad starts an attempt. If ctx ends before the result is received, the attempt unlocks the directory again.
func (m *Mirror) beginLoad(ctx context.Context, adopt bool) *loadAttempt {
	a := &loadAttempt{done: make(chan struct{})}
	files := countDiskCalls(m.options.VFS, &a.diskCalls)
	go func() {
		a.refusal.Store(local.FindRefusal(files, m.local.Join(local.LockName), m.options.Identity, adopt))
		a.loaded, a.err = m.loadDir(ctx, files, adopt)
		select {
		case a.done <- struct{}{}:
		case <-ctx.Done():
			if a.err == nil {
				_ = a.loaded.lock.Close() // no caller is left to tell
			}
		}
	}()
	return a
}

// await reports whether the attempt has ended. It gives up if ctx ends, or if the disk has answered no call for a
// whole timeout.
func (a *loadAttempt) await(ctx context.Context, timeout time.Duration) bool {
	for {
		before := a.diskCalls.Load()
		select {
		case <-a.done:
			return true
		case <-ctx.Done():
			return false
		case <-time.After(timeout):
		}
		if a.diskCalls.Load() == before {
			return false
		}
	}
}

// openDirNowOrLater is openDir for Options.OpenOnBadDisk.
func (m *Mirror) openDirNowOrLater(ctx, background context.Context, adopt bool) error {
	attempt := m.beginLoad(background, adopt)
	hasEnded := attempt.await(ctx, m.options.DiskTimeout)
	switch {
	case hasEnded && attempt.err == nil:
		m.useDir(background, attempt.loaded)
		return nil
	case hasEnded && !isBadDisk(attempt.err):
		return attempt.err
	case ctx.Err() != nil:
		return local.WrapError("take the directory", "", ctx.Err())
	case attempt.refusal.Load() != nil:
		return refusalError(attempt.refusal.Load())
	case hasEnded:
		m.suspendDir(attempt.err)
		attempt = nil
	default:
		m.suspendDir(errDiskSilent)
	}
	m.logger.Error("the directory cannot be used; going on without it", "directory", m.local.Dir, "error", m.local.CheckInUse(""))
	m.backgroundJobs.Go(func() { m.takeDirLater(background, attempt, adopt) })
	return nil
}

// isBadDisk reports whether err comes from a state of the disk, and not from a wrong path or wrong permissions.
func isBadDisk(err error) bool {
	return system.IsFull(err) || system.Is(err, syscall.EROFS) || system.Is(err, syscall.EIO) || system.Is(err, syscall.ESTALE)
}

// suspendDir records why the directory is not in use. It keeps only the text of cause, so that a policy does not
// react to a full disk on which it has no copies.
func (m *Mirror) suspendDir(cause error) {
	m.local.ErrorCounts.IOErrors.Add(1)
	m.local.Suspend(errors.New(strings.TrimPrefix(cause.Error(), "local disk: ")))
}

// takeDirLater makes attempts until one succeeds or ctx ends. running is an attempt that has not ended, or nil.
func (m *Mirror) takeDirLater(ctx context.Context, running *loadAttempt, adopt bool) {
	for ; ; running = nil {
		if running == nil {
			if m.options.Clock.Sleep(ctx, dirCheckInterval) != nil {
				return
			}
			running = m.beginLoad(ctx, adopt)
		}
		select {
		case <-running.done:
		case <-ctx.Done():
			return
		}
		if running.err == nil {
			m.useDir(ctx, running.loaded)
			return
		}
		m.suspendDir(running.err)
	}
}

// countDiskCalls returns a file system that adds one to count for each call, and for each entry of a listing.
func countDiskCalls(files vfs.FS, count *atomic.Int64) vfs.FS {
	return listCountingFS{count: count, FS: faultfs.New(files, func(faultfs.Op, string) error {
		count.Add(1)
		return nil
	})}
}

type listCountingFS struct {
	vfs.FS
	count *atomic.Int64
}

// List implements vfs.FS.
func (f listCountingFS) List(dir string) iter.Seq2[vfs.DirEntry, error] {
	return func(yield func(vfs.DirEntry, error) bool) {
		for entry, err := range f.FS.List(dir) {
			f.count.Add(1)
			if !yield(entry, err) {
				return
			}
		}
	}
}

// earlyChangeBits is the size of the set of early changes. It takes 1 MiB.
const earlyChangeBits = 1 << 23

// earlyChanges is the set of paths that were changed while the directory was suspended. A suspension can last for
// any number of writes, so the set has only one bit for each hash value. A collision costs a good copy.
type earlyChanges struct {
	mu   sync.Mutex
	bits []byte // nil while the set is empty
}

func earlyChangeBit(path objectstore.Path) (index uint32, mask byte) {
	hash := crc32.ChecksumIEEE([]byte(path)) % earlyChangeBits
	return hash / 8, 1 << (hash % 8)
}

func (c *earlyChanges) isEmpty() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bits == nil
}

// contains reports whether path may have been changed. c.mu is held.
func (c *earlyChanges) contains(path objectstore.Path) bool {
	if c.bits == nil {
		return false
	}
	index, mask := earlyChangeBit(path)
	return c.bits[index]&mask != 0
}

// recordChange is called when a call changes the object at path. It keeps the files of the old copy from being served
// later: by this mirror once it takes its directory, or by the next mirror after a crash.
func (m *Mirror) recordChange(path objectstore.Path) {
	if !m.recordEarlyChange(path) {
		m.ensureStaleMarker(path)
	}
}

// recordEarlyChange adds path to the early changes and returns true, if the directory is suspended.
func (m *Mirror) recordEarlyChange(path objectstore.Path) bool {
	c := &m.earlyChanges
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.local.CheckInUse(path) == nil {
		return false
	}
	if c.bits == nil {
		c.bits = make([]byte, earlyChangeBits/8)
	}
	index, mask := earlyChangeBit(path)
	c.bits[index] |= mask
	return true
}

// publishRecovered shows the recovered copies, and removes those of the early changes. Each change is either in that
// set, or finds the copy like any later change.
func (m *Mirror) publishRecovered(r *local.Recovery) {
	c := &m.earlyChanges
	c.mu.Lock()
	outdated := r.Publish(c.contains)
	c.bits = nil
	c.mu.Unlock()
	for _, path := range outdated {
		m.evictions.enqueue(path, &queuedEviction{isUncancelable: true, skipsIfIndexed: true})
		m.ensureStaleMarker(path)
	}
}

// Package cachedir names, locks and stamps the files that a machine keeps for a bucket's URL. It opens no database.
// docs/design/decisions/cache-slots.md explains the design.
//
//	ROOT/.purged-IDENTITY                  the mark of purges
//	ROOT/LOCATION/size                     the limit that was last given
//	ROOT/LOCATION/content-IDENTITY/        the chunks that were read or written
//	ROOT/LOCATION/KIND-IDENTITY-PURGE-X/   a [Replica], where X is random
//
// Any number of processes may use these files at once, and anybody may delete them at any time.
package cachedir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/system"
)

const (
	contentPrefix = "content-"
	// lockPollInterval is the pause between attempts to get a location's lock.
	lockPollInterval = 20 * time.Millisecond
	// lockPatience is how long TryLock waits for a holder that makes no progress.
	lockPatience = 5 * time.Second
	// deletionRetries is far more than one "rm -r" can cause.
	deletionRetries = 20
)

// Location is the directory of one URL.
type Location string

// LocationsIn returns the locations beneath a root.
func LocationsIn(root string) (all []Location) {
	for _, name := range namesIn(root) {
		if !strings.HasPrefix(name, ".") {
			all = append(all, Location(filepath.Join(root, name)))
		}
	}
	return all
}

func namesIn(dir string) (names []string) {
	entries, _ := os.ReadDir(dir) // a missing directory has no entries
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// DespiteDeletion calls create, and again while that fails as it does if somebody deletes the directories that it is making.
func DespiteDeletion(create func() error) (err error) {
	for range deletionRetries {
		// MkdirAll returns ErrExist for a directory that another process has made, and that is gone at the second look.
		if err = create(); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	return err
}

// Join returns the path of a file in the location.
func (l Location) Join(name string) string { return filepath.Join(string(l), name) }

// Content returns the directory with the content of the database that has an identity.
func (l Location) Content(identity string) string { return l.Join(contentPrefix + identity) }

// RemoveOtherContent deletes the content of all databases but one.
func (l Location) RemoveOtherContent(identity string) {
	for _, name := range namesIn(string(l)) {
		if other, isContent := strings.CutPrefix(name, contentPrefix); isContent && other != identity {
			_ = os.RemoveAll(l.Join(name)) // it only takes space
		}
	}
}

// SizeLimit returns the limit in bytes that was last given, or zero if none ever was. It then stores given, if that is
// positive, so that a command does not evict what a program has cached.
func (l Location) SizeLimit(given int64) int64 {
	text, _ := os.ReadFile(l.Join("size"))
	last, _ := strconv.ParseInt(string(text), 10, 64)
	if given > 0 && given != last {
		_ = os.WriteFile(l.Join("size"), strconv.AppendInt(nil, given, 10), 0o600) // others then use the default
	}
	return last
}

// Lock waits for the location's lock, which guards the replicas that were set aside, and keeps processes from making the
// same base at once.
func (l Location) Lock(ctx context.Context) (unlock func(), _ error) {
	return l.lockWhile(ctx, func() bool { return true })
}

// TryLock is like Lock, but waits only while an unfinished replica grows, since the holder may be suspended. If it does not
// get the lock, for whatever reason, unlock does nothing.
func (l Location) TryLock(ctx context.Context) (unlock func(), isLocked bool) {
	var lastWrite time.Time
	var idle time.Duration
	unlock, err := l.lockWhile(ctx, func() bool {
		if at := l.lastUnfinishedWrite(); at.After(lastWrite) {
			lastWrite, idle = at, 0
		}
		idle += lockPollInterval
		return idle < lockPatience
	})
	if err != nil {
		return func() {}, false
	}
	return unlock, true
}

func (l Location) lockWhile(ctx context.Context, waits func() bool) (unlock func(), _ error) {
	for {
		unlock, err := tryLockFile(l.Join("location.lock"))
		if !errors.Is(err, system.ErrLocked) || !waits() {
			return unlock, err
		}
		if err := clock.Sleep(ctx, lockPollInterval); err != nil {
			return nil, err
		}
	}
}

func (l Location) lastUnfinishedWrite() (last time.Time) {
	for _, r := range l.Replicas(Unfinished) {
		for _, name := range namesIn(r.Dir) {
			if info, err := os.Stat(filepath.Join(r.Dir, name)); err == nil && info.ModTime().After(last) {
				last = info.ModTime()
			}
		}
	}
	return last
}

// tryLockFile locks a file until unlock is called or the process ends. It returns system.ErrLocked if somebody else has.
func tryLockFile(path string) (unlock func(), _ error) {
	f, err := system.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := system.TryLock(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() {
		_ = system.Unlock(f) // closing would not suffice while a forked child has the file
		_ = f.Close()
	}, nil
}

// Mark is a file that counts the purges of one database on a machine, under any URL. A process that sees the count change
// must catch up with its bucket before it stores anything more.
type Mark string

// MarkOf returns the mark of the database with an identity.
func MarkOf(root, identity string) Mark { return Mark(filepath.Join(root, ".purged-"+identity)) }

// Count returns the mark's count, which is its length.
func (m Mark) Count() int64 {
	info, err := os.Stat(string(m))
	if err != nil {
		return 0
	}
	return info.Size()
}

// Raise adds one to the count.
func (m Mark) Raise() error { return DespiteDeletion(m.raise) }

func (m Mark) raise() error {
	if err := os.MkdirAll(filepath.Dir(string(m)), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(string(m), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(".")
	return errors.Join(err, f.Close())
}

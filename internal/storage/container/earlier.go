package container

import (
	"errors"
	"time"

	"github.com/ncruces/go-sqlite3/vfs"

	"github.com/stardustdb/stardust/internal/base/system"
)

// A process checks the tables' version only when it opens the file. So a writer that raises the version must
// know whether a process of release 0.7 or earlier has the file open. Such a process does not announce its release.
//
// Its locks show it. Every open SQLite connection holds a shared lock on one range of bytes. Connections of this
// release unlock the last byte of that range, which is safe: SQLite's exclusive lock needs the whole range.
// So a lock on the last byte belongs to an earlier release.
const earlierByte = sqliteLocks + sqliteLockBytes - 1

// earlierPatience is how long to wait for that byte. A connection of this release holds it briefly while it opens.
const earlierPatience = 250 * time.Millisecond

// Lock implements vfs.File.
func (f *mainFile) Lock(level vfs.LockLevel) error {
	err := f.File.Lock(level)
	if err == nil && level == vfs.LOCK_SHARED {
		system.ReleaseByte(f.File, earlierByte)
	}
	return err
}

// ErrEarlierRelease is the error of ExcludeEarlier.
var ErrEarlierRelease = errors.New("a process that may be of release 0.7 or earlier has the database open")

// ExcludeEarlier keeps processes of release 0.7 or earlier out until AdmitEarlier. No connection can be opened
// meanwhile. On Windows, any other process counts as one of those.
func (c *Container) ExcludeEarlier() error {
	at := int64(earlierByte)
	if system.Windows {
		at = presentByte
	}
	err := c.locks.wait(at, true, earlierPatience, nil)
	if errors.Is(err, errLockTaken) {
		return ErrEarlierRelease
	}
	return err
}

// AdmitEarlier ends what ExcludeEarlier has begun, if anything.
func (c *Container) AdmitEarlier() {
	c.locks.Release(earlierByte)
	_ = c.locks.Set(presentByte, false) // it has that lock already
}

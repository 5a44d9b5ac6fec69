package container

import (
	"errors"
	"time"

	"github.com/ncruces/go-sqlite3/vfs"

	"github.com/stardustdb/stardust/internal/system"
)

// A process checks the tables' version only when it opens the file. So a writer that raises the version must
// know whether a process of an earlier release is there. Those announce nothing.
//
// But each of their connections shares all of a range of SQLite's for as long as it is open. Ours give up the last
// byte of that range. The rest still keeps out the same locks, and whoever has that byte is of release 0.7 or earlier.
const earlierByte = sqliteLocks + sqliteLockBytes - 1

// earlierPatience is for our own connections, which have that byte for a moment.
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

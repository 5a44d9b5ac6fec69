//go:build linux || darwin

package localfs

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// SetLinkTime sets the time of a symbolic link itself. Lack of file system support is
// not an error.
func SetLinkTime(root *os.Root, name string, when time.Time) error {
	dir, err := root.Open(".")
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // nothing is written through it
	at, err := unix.TimeToTimespec(when)
	if err != nil {
		return err
	}
	err = unix.UtimesNanoAt(int(dir.Fd()), name, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
	if errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.ENOSYS) {
		return nil
	}
	return err
}

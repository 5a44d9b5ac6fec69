package localfs

import (
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// CreateUnnamed makes a file in a directory that has no name yet, and vanishes if it gets none.
func CreateUnnamed(dir *os.File, mode os.FileMode) (*os.File, error) {
	fd, err := unix.Openat(int(dir.Fd()), ".", unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, uint32(mode.Perm()))
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), dir.Name()), nil
}

// NameUnnamed gives a file from CreateUnnamed its time, unless that is zero, and then a name that nothing has.
func NameUnnamed(file, dir *os.File, name string, when time.Time) error {
	fd, in := int(file.Fd()), int(dir.Fd())
	if !when.IsZero() {
		at, err := unix.TimeToTimespec(when)
		if err != nil {
			return err
		}
		if err := unix.UtimesNanoAt(fd, "", []unix.Timespec{at, at}, unix.AT_EMPTY_PATH); err != nil {
			return err
		}
	}
	if unix.Linkat(fd, "", in, name, unix.AT_EMPTY_PATH) == nil {
		return nil
	}
	// Before Linux 6.10, AT_EMPTY_PATH needs a privilege.
	return unix.Linkat(unix.AT_FDCWD, "/proc/self/fd/"+strconv.Itoa(fd), in, name, unix.AT_SYMLINK_FOLLOW)
}

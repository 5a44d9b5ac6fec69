//go:build linux || darwin

package container

import (
	"errors"
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

// taken reports whether somebody else has a lock exclusively, or at all.
func (l *locks) taken(at int64) (bool, error) {
	for {
		query := unix.Flock_t{Type: unix.F_RDLCK, Start: at, Len: 1}
		err := unix.FcntlFlock(l.file.Fd(), getLock, &query)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		return query.Type != unix.F_UNLCK, err
	}
}

// free returns errLockTaken when somebody else has a lock of any kind among n bytes.
func (l *locks) free(at, n int64) error {
	if n <= 0 {
		return nil
	}
	_, _, found, err := l.anyIn(at, at+n-1)
	if found {
		return errLockTaken
	}
	return err
}

// anyIn returns the part of somebody else's lock, of any kind, that lies in a range of bytes.
func (l *locks) anyIn(from, through int64) (first, last int64, found bool, err error) {
	for {
		query := unix.Flock_t{Type: unix.F_WRLCK, Start: from, Len: through - from + 1}
		err := unix.FcntlFlock(l.file.Fd(), getLock, &query)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil || query.Type == unix.F_UNLCK:
			return 0, 0, false, err
		case query.Len == 0: // it has no end
			return max(query.Start, from), through, true, nil
		}
		return max(query.Start, from), min(query.Start+query.Len-1, through), true, nil
	}
}

// set takes a lock, or turns a shared one into an exclusive one, at once or
// not at all. The lock belongs to the open descriptor, not to the process: it
// works between Containers of one process too.
func (l *locks) set(at int64, exclusive bool) error {
	kind := int16(unix.F_RDLCK)
	if exclusive {
		kind = unix.F_WRLCK
	}
	for {
		err := unix.FcntlFlock(l.file.Fd(), setLock, &unix.Flock_t{Type: kind, Start: at, Len: 1})
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EACCES):
			return errLockTaken
		}
		return err
	}
}

// find returns where somebody else's exclusive lock of a single byte is, among n bytes.
func (l *locks) find(from, n int64) (at int64, found bool) {
	for {
		query := unix.Flock_t{Type: unix.F_RDLCK, Start: from, Len: n}
		if err := unix.FcntlFlock(l.file.Fd(), getLock, &query); !errors.Is(err, unix.EINTR) {
			return query.Start, err == nil && query.Type == unix.F_WRLCK && query.Len == 1
		}
	}
}

// release ends the lock of a byte. Should it fail, closing does the same.
func (l *locks) release(at int64) {
	_ = unix.FcntlFlock(l.file.Fd(), setLock, &unix.Flock_t{Type: unix.F_UNLCK, Start: at, Len: 1})
}

// releaseAll ends every lock of the descriptor. Should it fail, closing does the same.
func (l *locks) releaseAll() {
	_ = unix.FcntlFlock(l.file.Fd(), setLock, &unix.Flock_t{Type: unix.F_UNLCK})
}

// fileNumbers returns the device and the inode of a file.
func fileNumbers(info fs.FileInfo) [2]uint64 {
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return [2]uint64{}
	}
	return [2]uint64{uint64(s.Dev), s.Ino} //nolint:unconvert // its type depends on the platform
}

//go:build linux || darwin

package system

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

type byteLocks struct{ file *os.File }

func (l *byteLocks) set(at int64, exclusive bool) error {
	err := l.fcntl(setLock, &unix.Flock_t{Type: lockType(exclusive), Start: at, Len: 1})
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return ErrLocked
	}
	return err
}

func (l *byteLocks) conflict(in Range, exclusive bool) (Range, bool, error) {
	query := unix.Flock_t{Type: lockType(exclusive), Start: in.First, Len: in.Last - in.First + 1}
	err := l.fcntl(getLock, &query)
	if err != nil || query.Type == unix.F_UNLCK {
		return Range{}, false, err
	}
	in.First = max(in.First, query.Start)
	if query.Len != 0 { // or it has no end
		in.Last = min(in.Last, query.Start+query.Len-1)
	}
	return in, true, nil
}

func (l *byteLocks) release(at int64) {
	_ = l.fcntl(setLock, &unix.Flock_t{Type: unix.F_UNLCK, Start: at, Len: 1})
}

func (l *byteLocks) releaseAll() { _ = l.fcntl(setLock, &unix.Flock_t{Type: unix.F_UNLCK}) }

func (l *byteLocks) fcntl(command int, lock *unix.Flock_t) error {
	for {
		err := unix.FcntlFlock(l.file.Fd(), command, lock)
		// Each of these says that the file system has no such locks: the arguments are always valid.
		if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOLCK) {
			return &noLocksError{err}
		}
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// noLocksError is the refusal of a file system to lock at all.
type noLocksError struct{ cause error }

func (e *noLocksError) Error() string {
	return "this file system cannot lock files as a database needs (" + e.cause.Error() + "), which is so on SMB shares under macOS, " +
		"and on NFS without its lock service; keep the database on a local disk. A local disk lacks them only under " + OldGVisorAdvice
}

func (e *noLocksError) Unwrap() []error { return []error{e.cause, errors.ErrUnsupported} }

func lockType(exclusive bool) int16 {
	if exclusive {
		return unix.F_WRLCK
	}
	return unix.F_RDLCK
}

// ReleaseByte ends the lock of one byte on a file that a library has opened, if that shows its descriptor.
func ReleaseByte(file any, at int64) {
	open, ok := file.(interface{ Fd() uintptr })
	if ok {
		_ = unix.FcntlFlock(open.Fd(), setLock, &unix.Flock_t{Type: unix.F_UNLCK, Start: at, Len: 1}) // or it ends with the file
	}
}

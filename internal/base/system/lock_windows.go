package system

import (
	"errors"
	"math"
	"os"

	"golang.org/x/sys/windows"
)

// wholeFileByte stands for the file. No content lies there: Windows lets nobody else read a locked byte.
const wholeFileByte = math.MaxInt64 - 1

func lock(f *os.File, wait bool) error {
	if wait {
		return lockRange(f, wholeFileByte, 1, windows.LOCKFILE_EXCLUSIVE_LOCK)
	}
	return tryRange(f, wholeFileByte, 1, true)
}

func unlock(f *os.File) error { return unlockRange(f, wholeFileByte, 1) }

func tryRange(f *os.File, at, n int64, exclusive bool) error {
	flags := uint32(windows.LOCKFILE_FAIL_IMMEDIATELY)
	if exclusive {
		flags |= windows.LOCKFILE_EXCLUSIVE_LOCK
	}
	return lockRange(f, at, n, flags)
}

func lockRange(f *os.File, at, n int64, flags uint32) error {
	err := windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, uint32(n), uint32(n>>32), position(at))
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrLocked
	}
	return os.NewSyscallError("LockFileEx", err)
}

func unlockRange(f *os.File, at, n int64) error {
	err := windows.UnlockFileEx(windows.Handle(f.Fd()), 0, uint32(n), uint32(n>>32), position(at))
	return os.NewSyscallError("UnlockFileEx", err)
}

func position(at int64) *windows.Overlapped {
	return &windows.Overlapped{Offset: uint32(at), OffsetHigh: uint32(at >> 32)}
}

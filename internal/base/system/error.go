package system

import (
	"errors"
	"io/fs"
	"slices"
	"syscall"
)

// Is is errors.Is, and also takes an error of Windows for the number that POSIX has for it.
// Package syscall defines those numbers on Windows, but no call returns them there.
func Is(err, target error) bool {
	is := func(other error) bool { return errors.Is(err, other) }
	return is(target) || slices.ContainsFunc(equivalents(target), is)
}

// IsFull reports whether an error says that a disk or a quota has no room.
func IsFull(err error) bool { return Is(err, syscall.ENOSPC) || Is(err, syscall.EDQUOT) }

// IsOutOfDescriptors reports whether an error says that the process or the system has too many open files.
func IsOutOfDescriptors(err error) bool { return Is(err, syscall.EMFILE) || Is(err, syscall.ENFILE) }

// IsReadOnly reports whether an error says that permissions or the medium forbid a write.
func IsReadOnly(err error) bool { return Is(err, fs.ErrPermission) || Is(err, syscall.EROFS) }

// HasNoFilter reports whether Windows refused to open a reparse point because nothing supplies its content.
// That is so for the alias of an app and for a link of WSL, which have none.
func HasNoFilter(err error) bool { return hasNoFilter(err) }

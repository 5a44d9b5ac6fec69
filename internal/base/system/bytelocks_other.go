//go:build !linux && !darwin && !windows

package system

import (
	"errors"
	"fmt"
	"os"
	"runtime"
)

// Locks of bytes belong to the process here: closing any descriptor of the file would drop them all.
var errNoLocks = fmt.Errorf("locks that belong to an open file, on %s: %w", runtime.GOOS, errors.ErrUnsupported)

type byteLocks struct{ file *os.File }

func (*byteLocks) set(int64, bool) error { return errNoLocks }

func (*byteLocks) conflict(Range, bool) (Range, bool, error) { return Range{}, false, errNoLocks }

func (*byteLocks) release(int64) {}

func (*byteLocks) releaseAll() {}

// ReleaseByte does nothing here: a part of a lock cannot be ended.
func ReleaseByte(any, int64) {}

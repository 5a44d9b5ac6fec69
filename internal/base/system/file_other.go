//go:build !windows

package system

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"time"
)

// TimeStep is the finest difference between the times of two files.
const TimeStep = time.Nanosecond

// Now returns the time as precisely as a file can have it.
func Now() time.Time { return time.Now() } //nolint:forbidigo // a default clock

// FileID returns the numbers of a file's device and of the file on it.
func FileID(path string) ([2]uint64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return [2]uint64{}, err
	}
	s := info.Sys().(*syscall.Stat_t)
	return [2]uint64{uint64(s.Dev), s.Ino}, nil //nolint:unconvert // its type depends on the platform
}

func openFile(path string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(path, flag, perm)
}

func createNameless(dir, prefix string) (*os.File, error) {
	f, err := CreateTemp(dir, prefix)
	if err != nil {
		return nil, err
	}
	if err := remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func remove(path string) error {
	for {
		err := syscall.Unlink(path)
		if err == nil {
			return nil
		}
		if !errors.Is(err, syscall.EINTR) {
			return &fs.PathError{Op: "remove", Path: path, Err: err}
		}
	}
}

func rename(from, to string) error { return os.Rename(from, to) }

func displace(from, to string) error { return os.Rename(from, to) }

func patiently(change func() error) error { return change() }

func storedName(string) (name string, found bool) { return "", false }

func hasDirectoryAttribute(fs.FileInfo) bool { return false }

//go:build !linux

package localfs

import (
	"errors"
	"io/fs"
	"os"
)

// StatOf converts a FileInfo to a stat.
func StatOf(info fs.FileInfo) Stat {
	return Stat{Mode: info.Mode(), Size: info.Size(), MTime: info.ModTime()}
}

// StatIn is not called where readNames returns no directory.
func StatIn(*os.File, string) (Stat, error) { return Stat{}, errors.ErrUnsupported }

// ReadNames leaves directories to be read by package io/fs.
func ReadNames(fs.File, int) (dir *os.File, names []string, err error) { return nil, nil, nil }
